// ReplicaLink: the replica's side of PSYNC.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>

#include "checkpoint.h"
#include "command_list.h"
#include "server_link.h"
#include "seshat/rdb/byte_input.h"
#include "seshat/rdb/rdb_visitor.h"

namespace seshat {

// Every call throws ImportFailure. Threads: owned by its user.
class ReplicaLink {
 public:
  // `on_read` is called before each read from the socket, and at least ten times a second while it
  // waits. Its argument says whether the source has sent nothing more.
  ReplicaLink(const RedisEndpoint& endpoint, std::function<void(bool)> on_read);

  // Asks for a snapshot. Returns the error if the source forbids that.
  std::optional<std::string> AskForSnapshot(bool wants_stream);
  void ReadSnapshot(std::uint64_t block_bytes_max, RdbVisitor& visitor);
  // Instead of a snapshot. False: the source no longer has what follows `position`.
  bool Resume(const StreamPosition& position);

  // Pre: a snapshot was read, or Resume succeeded.
  CommandWords NextCommand();
  const std::string& replication_id() const { return replication_id_; }
  // After the snapshot or the last command.
  std::uint64_t offset() const { return offset_; }
  // Tells the source that the target has its stream up to `offset`. Does nothing before PSYNC has
  // succeeded. A failure shows at the next read.
  void Acknowledge(std::uint64_t offset);

 private:
  // The answer's line.
  std::string Psync(const std::string& id, const std::string& offset);
  void ReadFramedSnapshot(std::uint64_t block_bytes_max, RdbVisitor& visitor);
  std::size_t Read(std::span<char> buffer);
  std::string ReadLine();

  ServerLink link_;
  const std::function<void(bool)> on_read_;
  ByteInput input_;
  std::string replication_id_;
  std::uint64_t offset_ = 0;
  bool is_replica_ = false;
};

}  // namespace seshat
