#include "replica_link.h"

#include <algorithm>
#include <chrono>
#include <sstream>
#include <string_view>
#include <utility>

#include "import_failure.h"
#include "seshat/rdb/aof_reader.h"
#include "seshat/rdb/quoted_text.h"
#include "seshat/rdb/rdb_reader.h"

namespace seshat {

ReplicaLink::ReplicaLink(const RedisEndpoint& endpoint, std::function<void(bool)> on_read)
    : link_(endpoint),
      on_read_(std::move(on_read)),
      input_([this](std::span<char> buffer) { return Read(buffer); }) {
  // A source that lacks these refuses them, which does no harm. Valkey sends field TTLs only to a
  // replica that names a version with them.
  link_.Try({"REPLCONF", "capa", "eof", "capa", "psync2"});
  link_.Try({"REPLCONF", "version", "9.0.0"});
}

std::size_t ReplicaLink::Read(std::span<char> buffer) {
  constexpr std::chrono::milliseconds kStep(100);
  on_read_(false);
  std::size_t count = link_.Read(buffer, Duration(0));
  for (Duration waited(0); count == 0; waited += kStep) {
    if (waited > kServerSilenceMax)
      FailImport(ErrorCode::kUnavailable, "{}: timeout", link_.name());
    on_read_(true);
    count = link_.Read(buffer, kStep);
  }
  return count;
}

// While it prepares a snapshot, the source sends empty lines.
std::string ReplicaLink::ReadLine() {
  constexpr std::size_t kLineBytesMax = 4096;
  std::string line;
  while (line.size() < kLineBytesMax) {
    const char c = input_.Take(1)[0];
    if (c == '\n' && !line.empty()) break;
    if (c != '\r' && c != '\n') line.push_back(c);
  }
  return line;
}

std::string ReplicaLink::Psync(const std::string& id, const std::string& offset) {
  CommandList commands;
  commands.Add({"PSYNC", id, offset});
  link_.Send(commands.bytes());
  std::string line = ReadLine();
  if (line.starts_with('-') && IsTemporaryError(line.substr(1))) {
    FailImport(ErrorCode::kUnavailable, "{}: {}", link_.name(), EscapedText(line.substr(1)));
  }
  return line;
}

std::optional<std::string> ReplicaLink::AskForSnapshot(bool wants_stream) {
  if (!wants_stream) link_.Try({"REPLCONF", "rdb-only", "1"});
  const std::string line = Psync("?", "-1");
  std::istringstream in(line);
  std::string word;
  is_replica_ = in >> word >> replication_id_ >> offset_ && word == "+FULLRESYNC";
  if (!is_replica_) return EscapedText(line.substr(1));
  Acknowledge(0);
  return std::nullopt;
}

void ReplicaLink::ReadSnapshot(std::uint64_t block_bytes_max, RdbVisitor& visitor) {
  try {
    ReadFramedSnapshot(block_bytes_max, visitor);
  } catch (const ImportFailure& failure) {
    if (!failure.IsTemporary()) throw;
    FailImport(ErrorCode::kUnavailable,
               "{}, within the snapshot; if the source has dropped the importer, raise its "
               "client-output-buffer-limit and repl-timeout",
               failure.error.message());
  }
}

// It has its size before it, or else a random mark before and after it.
void ReplicaLink::ReadFramedSnapshot(std::uint64_t block_bytes_max, RdbVisitor& visitor) {
  const std::string where = "the snapshot of " + link_.name();
  const std::string header = ReadLine();
  if (!header.starts_with('$')) {
    FailImport(ErrorCode::kUnavailable, "{}: {}", where, EscapedText(header));
  }
  const std::uint64_t begin = input_.position();
  ValueOrFail(ReadRdb(input_, block_bytes_max, visitor), where);
  std::string found = fmt::format("${}", input_.position() - begin);
  if (header.starts_with("$EOF:")) {
    for (found = "$EOF:"; found.size() < header.size();) {
      found += input_.Take(header.size() - found.size());
    }
  }
  if (found != header) FailImport(ErrorCode::kCorruption, "{} does not end as announced", where);
}

bool ReplicaLink::Resume(const StreamPosition& position) {
  const std::string line = Psync(position.replication_id, std::to_string(position.offset + 1));
  if (line.starts_with("+FULLRESYNC")) return false;
  std::istringstream in(line);
  std::string word;
  in >> word >> replication_id_;  // a new one after a failover
  if (word != "+CONTINUE") {
    FailImport(ErrorCode::kIo, "{} refused PSYNC: {}", link_.name(), EscapedText(line.substr(1)));
  }
  if (replication_id_.empty()) replication_id_ = position.replication_id;
  offset_ = position.offset;
  is_replica_ = true;
  Acknowledge(0);
  return true;
}

CommandWords ReplicaLink::NextCommand() {
  const std::uint64_t begin = input_.position();
  CommandWords words;
  ValueOrFail(ReadAofCommand(input_, words), link_.name());
  offset_ += input_.position() - begin;
  return words;
}

// FAILOVER promotes the first replica whose acknowledged offset equals the primary's, so this says
// one byte less. WAIT still succeeds, because its GETACK follows the write. A primary's offset can
// be 0, but not 1.
void ReplicaLink::Acknowledge(std::uint64_t offset) {
  if (!is_replica_) return;
  CommandList commands;
  commands.Add({"REPLCONF", "ACK", std::to_string(std::max<std::uint64_t>(offset, 2) - 1)});
  try {
    link_.Send(commands.bytes());
  } catch (const ImportFailure&) {
    is_replica_ = false;
  }
}

}  // namespace seshat
