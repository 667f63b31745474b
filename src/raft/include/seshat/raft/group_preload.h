// The first state of a group that has not run yet, on its way to the founders' disks.
//
// A founder installs it as a snapshot in term 1, whose index is the number of the attempt. Once a
// majority has the last attempt, the group may start: no other founder can win an election, and
// the leader sends those a snapshot. Source: docs/design.md#moving-slots.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/time.h"
#include "seshat/ports/log_store.h"

namespace seshat {

class ChunkWriter;

inline constexpr Term kPreloadTerm{1};

struct PreloadId {
  GroupId group = {};
  LogIndex attempt = {};

  bool operator==(const PreloadId&) const = default;
};

// Lifetime: `chunk` lies in the decoded bytes.
struct PreloadRequest {
  PreloadId id = {};
  std::string_view chunk = {};  // empty: the request opens the attempt
};

// Tells it from the other calls of CallKind::kSnapshot.
bool IsPreloadRequest(std::string_view bytes);
std::string EncodePreloadRequest(const PreloadRequest& request);
// Errors: kCorruption.
Result<PreloadRequest> DecodePreloadRequest(std::string_view bytes);
std::string EncodePreloadReply(const Status& status);
Status DecodePreloadReply(std::string_view bytes);

// Cuts rows into requests of at most twice `chunk_bytes` before compression.
// Threads: owned by one thread at a time.
class PreloadWriter {
 public:
  PreloadWriter(const PreloadId& id, std::size_t chunk_bytes);
  ~PreloadWriter();

  // Pre: keys ascend; not HasRequest.
  void Add(std::string_view key, std::string_view value);
  // Whether the rest of a large row has to be taken first.
  bool HasRequest() const { return sent_bytes_ > 0; }
  // `is_last`: all rows have been added.
  std::string TakeRequest(bool is_last);
  bool is_done() const { return is_done_; }

 private:
  const PreloadId id_;
  const std::size_t request_bytes_max_;
  std::unique_ptr<ChunkWriter> rows_;
  std::size_t sent_bytes_ = 0;  // of `rows_`, in pieces
  std::uint64_t requests_ = 0;
  bool is_done_ = false;
};

// Threads: owned by one thread at a time; blocks on the disk.
class PreloadReader {
 public:
  PreloadReader(const PreloadId& id, std::unique_ptr<IncomingState> state)
      : id_(id), state_(std::move(state)) {}

  const PreloadId& id() const { return id_; }
  // True: that was the last chunk.
  // Errors: kCorruption, also if one was lost; those of IncomingState. All later chunks fail too.
  Result<bool> Add(std::string_view chunk);
  // The write that installs the state. Pre: the last chunk was added; the group is not open.
  // Errors: kFailedPrecondition: the group has run here, or has a later attempt; those of the
  // store.
  Result<LogWrite> Finish(LogStore& log, const std::vector<NodeId>& founders, UnixMillis now);

 private:
  const PreloadId id_;
  std::unique_ptr<IncomingState> state_;
  std::string pieces_;
  std::uint64_t chunks_ = 0;
};

}  // namespace seshat
