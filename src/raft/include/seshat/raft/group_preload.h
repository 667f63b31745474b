// The first state of a group that has not run yet, on its way to the founders' disks.
//
// A founder installs it as a snapshot in term 1, whose index is the number of the attempt. Once a
// majority has the last attempt, the group may start: no other founder can win an election, and
// the leader sends those a snapshot. An attempt that sends the same view as the one before
// continues behind the rows that the founders have. Source: docs/design.md#moving-slots.
#pragma once

#include <atomic>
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
  LogIndex view = {};  // of an opening request: the source's applied index; 0: it cannot continue
};

// Tells it from the other calls of CallKind::kSnapshot.
bool IsPreloadRequest(std::string_view bytes);
std::string EncodePreloadRequest(const PreloadRequest& request);
// Errors: kCorruption.
Result<PreloadRequest> DecodePreloadRequest(std::string_view bytes);
// The reply to an opening request has the last key that the founder has received; others are empty.
std::string EncodePreloadReply(const Result<std::string>& last_key);
Result<std::string> DecodePreloadReply(std::string_view bytes);

// Cuts rows into requests of at most twice `chunk_bytes` before compression.
// Threads: owned by one thread at a time.
class PreloadWriter {
 public:
  // `continues`: it omits rows that an earlier attempt has sent, so only a reader that has taken
  // those over accepts its chunks.
  PreloadWriter(const PreloadId& id, std::size_t chunk_bytes, bool continues = false);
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
  const bool continues_;
  std::unique_ptr<ChunkWriter> rows_;
  std::size_t sent_bytes_ = 0;  // of `rows_`, in pieces
  std::uint64_t requests_ = 0;
  bool is_done_ = false;
};

// Threads: blocks on the disk. Add, Finish and last_key belong to one thread at a time, also among
// readers that continue each other. The rest is thread-safe.
class PreloadReader {
 public:
  PreloadReader(const PreloadId& id, LogIndex view, std::unique_ptr<IncomingState> state)
      : id_(id), rows_(std::make_shared<Received>(view, std::move(state))) {}
  // Takes over what `earlier` has received. Pre: earlier.CanContinue.
  PreloadReader(const PreloadId& id, const PreloadReader& earlier)
      : id_(id), rows_(earlier.rows_), continues_(true) {}

  const PreloadId& id() const { return id_; }
  bool CanContinue(LogIndex view) const {
    return view != LogIndex() && view == rows_->view && !rows_->has_failed;
  }
  const std::string& last_key() const { return rows_->last_key; }
  // Skips the rows that an earlier attempt has brought. True: that was the last chunk.
  // Errors: kCorruption, also if one was lost; those of IncomingState. All later chunks fail too.
  Result<bool> Add(std::string_view chunk);
  // The write that installs the state. Pre: the last chunk was added; the group is not open.
  // Errors: kFailedPrecondition: the group has run here, or has a later attempt; those of the
  // store.
  Result<LogWrite> Finish(LogStore& log, const std::vector<NodeId>& founders, UnixMillis now);

 private:
  struct Received {
    const LogIndex view;
    std::unique_ptr<IncomingState> state;
    std::string last_key = {};
    std::atomic<bool> has_failed = false;
  };

  const PreloadId id_;
  const std::shared_ptr<Received> rows_;
  const bool continues_ = false;
  std::string pieces_;
  std::uint64_t chunks_ = 0;
};

}  // namespace seshat
