#include "waiting_clients.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "argument_reading.h"
#include "command_runs.h"
#include "seshat/base/big_endian.h"
#include "seshat/base/check.h"
#include "seshat/commands/command_table.h"
#include "seshat/commands/executor.h"
#include "seshat/commands/key_layout.h"
#include "transaction.h"

namespace seshat {
namespace {

// Of a command that waits: it is kept on every node.
constexpr std::size_t kCommandBytesMax = 64 << 10;

// A client's row: node, session, the term in which the node last said that it waits (8 bytes each),
// the command.
constexpr std::size_t kTermAt = 16;
constexpr std::size_t kHeadBytes = 24;
constexpr std::size_t kNumberBytes = 8;

struct Waiting {
  std::uint64_t node = 0;
  std::uint64_t session = 0;
  std::uint64_t term = 0;
  std::string_view command = {};
};

Waiting ReadWaiting(std::string_view row) {
  if (row.size() <= kHeadBytes) {
    throw StoreFailure{
        Error(ErrorCode::kCorruption, "the row of a waiting client does not decode")};
  }
  return {.node = ReadBigEndian64(row),
          .session = ReadBigEndian64(row.substr(8)),
          .term = ReadBigEndian64(row.substr(kTermAt)),
          .command = row.substr(kHeadBytes)};
}

Row& ClientRow(Keyspace& rows, std::uint64_t number) {
  std::string row_key(kWaitingRowPrefix);
  AppendBigEndian64(row_key, number);
  return rows.Find(row_key);
}

// What clients wait for is the key that a database has at the time, wherever SWAPDB has put its
// rows. So here a value's row key has the database as SELECT knows it.
Row& ValueRow(Keyspace& rows, std::string row_key) {
  row_key[1] = static_cast<char>(rows.applied().places.PlaceOf(DatabaseOf(row_key)));
  return rows.Find(row_key);
}

// The numbers of those who wait for a key, ascending.
Row& QueueRow(Keyspace& rows, std::string_view value_row_key) {
  return rows.Find(std::string(kQueueRowPrefix).append(value_row_key));
}

void Decode(std::string_view bytes, DataCommand& command) {
  if (Status decoded = DecodeDataCommand(bytes, command); !decoded) {
    throw StoreFailure{std::move(decoded).error()};
  }
}

const CommandSpec& SpecOf(const DataCommand& command) {
  const auto spec = DataCommandTable().Resolve(command.arguments);
  SESHAT_CHECK(spec.has_value());
  return **spec;
}

// The rows of the command's keys, each once.
std::vector<std::string> WaitedFor(const DataCommand& command, const CommandSpec& spec) {
  std::vector<std::string> row_keys;
  for (std::string_view key : KeysOf(spec, command.arguments)) {
    row_keys.push_back(ValueRowKey(RowKind::kValue, command.database, key));
  }
  std::ranges::sort(row_keys);
  row_keys.erase(std::ranges::unique(row_keys).begin(), row_keys.end());
  return row_keys;
}

void Remove(Keyspace& rows, std::uint64_t number, const DataCommand& command) {
  std::string bytes;
  AppendBigEndian64(bytes, number);
  for (const std::string& row_key : WaitedFor(command, SpecOf(command))) {
    std::string& queue = rows.Edit(QueueRow(rows, row_key));
    for (std::size_t at = 0; at < queue.size(); at += kNumberBytes) {
      if (std::string_view(queue).substr(at, kNumberBytes) != bytes) continue;
      queue.erase(at, kNumberBytes);
      break;
    }
  }
  rows.Edit(ClientRow(rows, number)).clear();
  SESHAT_CHECK(rows.applied().waiting_clients > 0);
  --rows.applied().waiting_clients;
}

void NoteChanges(Keyspace& rows, const DataCommand& command) {
  for (const std::string& row_key : WaitedFor(command, SpecOf(command))) {
    rows.NoteChange(ValueRow(rows, row_key));
  }
}

void Defer(Keyspace& rows, std::uint64_t number) {
  Row& deferred = rows.Find(kDeferredRowKey);
  for (std::string_view rest = deferred.bytes; !rest.empty(); rest.remove_prefix(kNumberBytes)) {
    if (ReadBigEndian64(rest) == number) return;
  }
  AppendBigEndian64(rows.Edit(deferred), number);
}

// False: nobody behind it is served now.
bool Serve(Keyspace& rows, std::uint64_t number, const RunWaiting& run) {
  const std::string bytes = ClientRow(rows, number).bytes;
  if (bytes.empty()) return true;  // served by way of another key
  const Waiting waiting = ReadWaiting(bytes);
  if (waiting.term != rows.applied().term.value()) return false;
  DataCommand command;
  Decode(waiting.command, command);
  if (WhyNotRun(command, rows)) {
    Defer(rows, number);
    return false;
  }
  std::optional<Reply> reply = run(command);
  if (!reply) return true;
  Remove(rows, number, command);
  rows.events().served.push_back(
      {.session = waiting.session, .number = number, .reply = *std::move(reply)});
  return true;
}

Reply EndWaiting(Transaction& txn, Arguments args) {
  const auto number = static_cast<std::uint64_t>(ToInteger(args[1]));
  Keyspace& rows = txn.rows();
  const std::string bytes = ClientRow(rows, number).bytes;
  if (bytes.empty()) return Reply::Integer(0);
  const Waiting waiting = ReadWaiting(bytes);
  DataCommand command;
  Decode(waiting.command, command);
  Remove(rows, number, command);
  // Others may have stood behind it while it was deferred.
  if (rows.Find(kDeferredRowKey).exists()) NoteChanges(rows, command);
  if (args[2] == "GONE") return Reply::Integer(1);
  rows.events().served.push_back(
      {.session = waiting.session,
       .number = number,
       .reply = args[2] == "ERROR" ? Reply::Error("UNBLOCKED client unblocked via CLIENT UNBLOCK")
                                   : Reply::NullArray()});
  return Reply::Integer(1);
}

// The client's node has missed events. If the true reply was not among them, it comes before this.
Reply CheckWaiting(Transaction& txn, Arguments args) {
  const auto number = static_cast<std::uint64_t>(ToInteger(args[1]));
  const auto session = static_cast<std::uint64_t>(ToInteger(args[2]));
  if (ClientRow(txn.rows(), number).exists()) return Reply::Integer(1);
  txn.rows().events().served.push_back(
      {.session = session,
       .number = number,
       .reply =
           Reply::Error("UNKNOWN outcome: this node was so far behind that it missed the reply")});
  return Reply::Integer(0);
}

// Number and row of each, ascending.
std::vector<std::pair<std::uint64_t, std::string>> AllWaiting(Keyspace& rows) {
  std::vector<std::pair<std::uint64_t, std::string>> clients;
  rows.Scan(kWaitingRowPrefix, PrefixEnd(kWaitingRowPrefix),
            [&](std::string_view key, std::string_view row) {
              clients.emplace_back(ReadBigEndian64(key.substr(kWaitingRowPrefix.size())), row);
              return true;
            });
  return clients;
}

Reply KeepWaiting(Transaction& txn, Arguments args) {
  const auto node = static_cast<std::uint64_t>(ToInteger(args[1]));
  const auto first_session = std::stoull(std::string(args[2]));
  Keyspace& rows = txn.rows();
  std::string term;
  AppendBigEndian64(term, rows.applied().term.value());
  std::int64_t kept = 0;
  DataCommand command;
  for (const auto& [number, bytes] : AllWaiting(rows)) {
    const Waiting waiting = ReadWaiting(bytes);
    if (waiting.node != node) continue;
    Decode(waiting.command, command);
    if (waiting.session - first_session < kSessionsOfANode) {
      rows.Edit(ClientRow(rows, number)).replace(kTermAt, term.size(), term);
      ++kept;
    } else {
      Remove(rows, number, command);
      rows.events().served.push_back(
          {.session = waiting.session,
           .number = number,
           .reply = Reply::Error("CLUSTERDOWN this node was away; not applied")});
    }
    NoteChanges(rows, command);  // for those who stand behind it, too
  }
  return Reply::Integer(kept);
}

}  // namespace

Reply BeginWaiting(Keyspace& rows, const CommandSpec& spec, const DataCommand& command,
                   const MustWait& wait) {
  std::vector<std::string_view> arguments = command.arguments;
  if (!wait.arguments.empty()) arguments.assign(wait.arguments.begin(), wait.arguments.end());
  const std::string encoded = EncodeClientCommand(command.database, arguments);
  if (encoded.size() > kCommandBytesMax) {
    return Reply::Error(
        fmt::format("ERR a command that waits may have at most {} bytes", kCommandBytesMax));
  }
  const std::uint64_t number = rows.applied().revision.value();
  std::string& row = rows.Edit(ClientRow(rows, number));
  AppendBigEndian64(row, command.origin.node);
  AppendBigEndian64(row, command.origin.session);
  AppendBigEndian64(row, rows.applied().term.value());
  row += encoded;
  for (const std::string& row_key : WaitedFor(command, spec)) {
    AppendBigEndian64(rows.Edit(QueueRow(rows, row_key)), number);
  }
  ++rows.applied().waiting_clients;
  return Reply::Simple(fmt::format("WAITING {} {}", number, wait.timeout_ms));
}

void ResumeWaiting(Keyspace& rows) {
  Row& row = rows.Find(kDeferredRowKey);
  if (!row.exists()) return;
  const std::string deferred = std::exchange(rows.Edit(row), {});
  DataCommand command;
  for (std::string_view rest = deferred; !rest.empty(); rest.remove_prefix(kNumberBytes)) {
    const Row& client = ClientRow(rows, ReadBigEndian64(rest));
    if (!client.exists()) continue;
    Decode(ReadWaiting(client.bytes).command, command);
    NoteChanges(rows, command);
  }
}

void TurnAwayWaiting(Keyspace& rows) {
  DataCommand command;
  for (const auto& [number, bytes] : AllWaiting(rows)) {
    const Waiting waiting = ReadWaiting(bytes);
    Decode(waiting.command, command);
    if (WhyNotRun(command, rows) != TurnedAway::kElsewhere) continue;
    Remove(rows, number, command);
    NoteChanges(rows, command);  // for those who stand behind it
    rows.events().served.push_back(
        {.session = waiting.session,
         .number = number,
         .reply = Reply::Array(
             {ReplyOf(TurnedAway::kElsewhere), Reply::Bulk(std::string(waiting.command))})});
  }
}

Result<std::vector<WaitingClient>> ReadWaitingClients(const StateView& view, std::uint64_t after) {
  std::string first(kWaitingRowPrefix);
  AppendBigEndian64(first, after + 1);
  std::vector<WaitingClient> clients;
  const auto visit = [&](std::string_view key, std::string_view row) {
    const Waiting waiting = ReadWaiting(row);
    clients.push_back({.number = ReadBigEndian64(key.substr(kWaitingRowPrefix.size())),
                       .node = NodeId(waiting.node),
                       .session = waiting.session});
    return true;
  };
  try {
    const Status scanned = view.Scan(first, PrefixEnd(kWaitingRowPrefix), visit);
    if (!scanned) return std::unexpected(scanned.error());
  } catch (StoreFailure& failure) {
    return std::unexpected(std::move(failure.error));
  }
  return clients;
}

void ServeWaiting(Keyspace& rows, const RunWaiting& run) {
  // Who is served may change keys that others wait for, as BLMOVE does.
  for (std::vector<std::string> changed = rows.TakeChanges(); !changed.empty();
       changed = rows.TakeChanges()) {
    for (const std::string& row_key : changed) {
      const std::string queue = QueueRow(rows, row_key).bytes;
      const bool was_removed = !ValueRow(rows, row_key).exists();
      for (std::string_view rest = queue; !rest.empty(); rest.remove_prefix(kNumberBytes)) {
        if (!was_removed && !ValueRow(rows, row_key).exists())
          break;  // what was there has been taken
        if (!Serve(rows, ReadBigEndian64(rest), run)) break;
      }
    }
  }
}

std::span<const CommandSpec> WaitingCommands() {
  static constexpr CommandSpec kCommands[] = {
      {"seshat.checkwaiting", 3, CommandFlag::kWrite, {}, {}, CheckWaiting},
      {"seshat.endwaiting", 3, CommandFlag::kWrite, {}, {}, EndWaiting},
      {"seshat.keepwaiting", 3, CommandFlag::kWrite, {}, {}, KeepWaiting},
  };
  return kCommands;
}

}  // namespace seshat
