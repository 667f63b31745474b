#include "waiting/waiting_clients.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "command_runs.h"
#include "replies/served_replies.h"
#include "seshat/apply/command_scope.h"
#include "seshat/apply/data_command_table.h"
#include "seshat/apply/executor.h"
#include "seshat/apply/reply_delivery.h"
#include "seshat/base/big_endian.h"
#include "seshat/base/check.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/commands/command_table.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/transaction.h"
#include "waiting/wait_conditions.h"
#include "waiting/wait_queues.h"

namespace seshat {
namespace {

// Of a command that waits: it is kept on every node.
constexpr std::size_t kCommandBytesMax = 64 << 10;

// A client's row: node, session, a term in which the node was alive (8 bytes each), the command.
constexpr std::size_t kTermAt = 16;
constexpr std::size_t kWaitingHeadBytes = 24;
constexpr std::size_t kNumberBytes = 8;

struct Waiting {
  std::uint64_t node = 0;
  std::uint64_t session = 0;
  std::uint64_t term = 0;
  std::string_view command = {};
};

Waiting ReadWaiting(std::string_view row) {
  if (row.size() <= kWaitingHeadBytes)
    ThrowCorruption("the row of a waiting client does not decode");
  return {.node = ReadBigEndian64(row),
          .session = ReadBigEndian64(row.substr(8)),
          .term = ReadBigEndian64(row.substr(kTermAt)),
          .command = row.substr(kWaitingHeadBytes)};
}

Row& ClientRow(Keyspace& rows, std::uint64_t number) {
  std::string row_key(kWaitingRowPrefix);
  AppendBigEndian64(row_key, number);
  return rows.Find(row_key);
}

// What clients wait for is the key that a database has at the time, wherever SWAPDB has put its
// rows. So here a value's row key has the database as SELECT knows it.
Row& ValueRow(Keyspace& rows, std::string_view row_key) {
  return rows.Find(InDatabase(row_key, rows.applied().places.PlaceOf(DatabaseOf(row_key))));
}

// Below level 3: the numbers of those who wait for a key, ascending.
Row& QueueRow(Keyspace& rows, std::string_view value_row_key) {
  return rows.Find(std::string(kQueueRowPrefix).append(value_row_key));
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

// Ascending.
template <typename IsWanted>
std::vector<std::uint64_t> FindClients(Keyspace& rows, const IsWanted& is_wanted) {
  std::vector<std::uint64_t> numbers;
  rows.Scan(kWaitingRowPrefix, PrefixEnd(kWaitingRowPrefix),
            [&](std::string_view key, std::string_view row) {
              if (is_wanted(ReadWaiting(row))) {
                numbers.push_back(ReadBigEndian64(key.substr(kWaitingRowPrefix.size())));
              }
              return true;
            });
  return numbers;
}

// A copy of a client's row, decoded. Pre: the row exists.
struct StoredClient {
  StoredClient(Keyspace& rows, std::uint64_t its_number)
      : number(its_number), bytes(ClientRow(rows, number).bytes), waiting(ReadWaiting(bytes)) {
    DecodeOrThrow(waiting.command, command);
  }
  StoredClient(const StoredClient&) = delete;
  StoredClient& operator=(const StoredClient&) = delete;

  const std::uint64_t number;
  const std::string bytes;
  const Waiting waiting;
  DataCommand command;
};

WaitingSession& SessionOf(std::vector<WaitingSession>& sessions, const Waiting& waiting) {
  const auto found = std::ranges::find_if(sessions, [&](const WaitingSession& each) {
    return each.node == waiting.node && each.session == waiting.session;
  });
  if (found != sessions.end()) return *found;
  return sessions.emplace_back(WaitingSession{.node = waiting.node, .session = waiting.session});
}

void AddToIndex(Keyspace& rows, const StoredClient& client) {
  for (const WaitCondition& condition : WaitConditionsOf(client.command)) {
    WaitQueue(rows, condition).Append(client.number);
  }
  std::vector<WaitingSession> sessions = ReadWaitingSessions(rows);
  ++SessionOf(sessions, client.waiting).clients;
  WriteWaitingSessions(rows, sessions);
}

void RemoveFromIndex(Keyspace& rows, const StoredClient& client) {
  for (const WaitCondition& condition : WaitConditionsOf(client.command)) {
    WaitQueue(rows, condition).Erase(client.number);
  }
  std::vector<WaitingSession> sessions = ReadWaitingSessions(rows);
  std::uint64_t& clients = SessionOf(sessions, client.waiting).clients;
  SESHAT_CHECK(clients > 0);
  --clients;
  WriteWaitingSessions(rows, sessions);
}

void RemoveFromQueuesBeforeLevel3(Keyspace& rows, const StoredClient& client) {
  for (const std::string& row_key : WaitedFor(client.command, SpecOf(client.command))) {
    std::string& queue = rows.Edit(QueueRow(rows, row_key));
    for (std::size_t at = 0; at < queue.size(); at += kNumberBytes) {
      if (ReadBigEndian64(std::string_view(queue).substr(at)) != client.number) continue;
      queue.erase(at, kNumberBytes);
      break;
    }
  }
}

void Remove(Keyspace& rows, const StoredClient& client) {
  if (rows.AtLevel(kFeatureLevelBounded)) {
    RemoveFromIndex(rows, client);
  } else {
    RemoveFromQueuesBeforeLevel3(rows, client);
  }
  rows.Edit(ClientRow(rows, client.number)).clear();
  SESHAT_CHECK(rows.applied().waiting_clients > 0);
  --rows.applied().waiting_clients;
}

void SendReply(Keyspace& rows, const StoredClient& client, Reply reply) {
  SendServedReply(
      rows,
      {.session = client.waiting.session, .number = client.number, .reply = std::move(reply)});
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

// Indexes the clients that began to wait below level 3, in their order. Call it before anything
// that uses the queues.
void UpgradeQueues(Keyspace& rows) {
  if (!rows.AtLevel(kFeatureLevelBounded) || rows.applied().waiting_clients == 0 ||
      HasWaitingSessions(rows)) {
    return;
  }
  const std::vector<std::uint64_t> numbers = FindClients(rows, [](const Waiting&) { return true; });
  for (const std::uint64_t number : numbers) {
    const StoredClient client(rows, number);
    for (const std::string& row_key : WaitedFor(client.command, SpecOf(client.command))) {
      rows.Edit(QueueRow(rows, row_key)).clear();
    }
    NoteChanges(rows, client.command);  // it may have to be deferred
  }
  for (const std::uint64_t number : numbers) AddToIndex(rows, StoredClient(rows, number));
}

// Whether the client's node is known to have been alive in the current term.
bool IsConfirmed(Keyspace& rows, const Waiting& waiting) {
  const std::uint64_t term = rows.applied().term.value();
  if (waiting.term == term) return true;
  std::vector<WaitingSession> sessions = ReadWaitingSessions(rows);
  return SessionOf(sessions, waiting).term == term;
}

// False: nobody behind it is served now.
bool Serve(Keyspace& rows, const StoredClient& client, const RunWaiting& run) {
  const bool is_confirmed = IsConfirmed(rows, client.waiting);
  if (!is_confirmed && !rows.AtLevel(kFeatureLevelBounded)) return false;
  if (!is_confirmed || WhyNotRun(client.command, rows, /*is_blocked=*/true)) {
    Defer(rows, client.number);
    return false;
  }
  std::optional<Reply> reply = run(client.command);
  if (!reply) return true;
  Remove(rows, client);
  SendReply(rows, client, *std::move(reply));
  return true;
}

// Returns the first client whose node is not absent. The queue remembers how far it got, so that a
// write does not pay for all the clients of a dead node.
std::optional<std::uint64_t> FirstPresent(Keyspace& rows, WaitQueue& queue) {
  const auto is_absent = [&](std::uint64_t number) {
    const Row& row = ClientRow(rows, number);
    return row.exists() && IsAbsent(rows, ReadWaiting(row.bytes).node);
  };
  const std::optional<std::uint64_t> first = queue.First();
  if (!first || !is_absent(*first)) return first;
  Defer(rows, *first);  // one deferred client is enough to bring the whole queue up again
  const std::optional<std::uint64_t> marked = queue.LastSkipped();
  std::uint64_t last = marked && is_absent(*marked) ? *marked : *first;
  std::optional<std::uint64_t> next = queue.After(last);
  for (; next && is_absent(*next); next = queue.After(last)) last = *next;
  if (last != marked.value_or(*first)) queue.SetLastSkipped(last);
  return next;
}

void ServeKey(Keyspace& rows, const std::string& row_key, const RunWaiting& run) {
  for (const WaitCondition& condition : WaitQueue::ConditionsOn(rows, row_key)) {
    if (!IsMet(rows, condition)) continue;
    WaitQueue queue(rows, condition);
    bool has_skipped = false;
    for (std::optional<std::uint64_t> next = FirstPresent(rows, queue); next;) {
      const StoredClient client(rows, *next);
      next = queue.After(client.number);
      if (IsAbsent(rows, client.waiting.node)) {
        if (!std::exchange(has_skipped, true)) Defer(rows, client.number);
      } else if (!Serve(rows, client, run) || !next || !IsMet(rows, condition)) {
        break;
      }
    }
  }
}

// Each run takes a revision, so entries below level 3 must run exactly these clients.
void ServeKeyBeforeLevel3(Keyspace& rows, const std::string& row_key, const RunWaiting& run) {
  const std::string queue(QueueRow(rows, row_key).bytes);
  const bool was_removed = !ValueRow(rows, row_key).exists();
  for (std::string_view rest = queue; !rest.empty(); rest.remove_prefix(kNumberBytes)) {
    if (!was_removed && !ValueRow(rows, row_key).exists()) break;  // it has been emptied
    const std::uint64_t number = ReadBigEndian64(rest);
    if (ClientRow(rows, number).exists() && !Serve(rows, StoredClient(rows, number), run)) break;
  }
}

Reply EndWaiting(Transaction& txn, Arguments args) {
  const auto number = static_cast<std::uint64_t>(ToInteger(args[1]));
  Keyspace& rows = txn.rows();
  if (!ClientRow(rows, number).exists()) {
    if (args[2] == "GONE") ForgetServedReply(rows, number);
    return Reply::Integer(0);
  }
  UpgradeQueues(rows);
  const StoredClient client(rows, number);
  Remove(rows, client);
  // Others may have stood behind it while it was deferred.
  if (rows.Find(kDeferredRowKey).exists()) NoteChanges(rows, client.command);
  if (args[2] == "GONE") return Reply::Integer(1);
  SendReply(rows, client,
            args[2] == "ERROR" ? Reply::Error("UNBLOCKED client unblocked via CLIENT UNBLOCK")
                               : Reply::NullArray());
  return Reply::Integer(1);
}

// The client's node has missed events. Only replies from below level 5 can be lost with them.
Reply CheckWaiting(Transaction& txn, Arguments args) {
  const auto number = static_cast<std::uint64_t>(ToInteger(args[1]));
  const auto session = static_cast<std::uint64_t>(ToInteger(args[2]));
  if (ClientRow(txn.rows(), number).exists()) return Reply::Integer(1);
  if (RepeatServedReply(txn.rows(), session, number)) return Reply::Integer(0);
  txn.rows().events().served.push_back(
      {.session = session,
       .number = number,
       .reply = OutcomeUnknown("this node was so far behind that it missed the reply")});
  return Reply::Integer(0);
}

Reply SetAbsentNodes(Transaction& txn, Arguments args) {
  std::vector<std::uint64_t> nodes;
  for (const std::string_view node : args.subspan(1)) {
    nodes.push_back(static_cast<std::uint64_t>(ToInteger(node)));
  }
  WriteAbsentNodes(txn.rows(), nodes);
  ResumeWaiting(txn.rows());
  return Reply::Ok();
}

// One start of a node.
struct NodeStart {
  bool Has(std::uint64_t session) const { return session - first_session < kSessionsOfANode; }

  std::uint64_t node = 0;
  std::uint64_t first_session = 0;
};

void DropClient(Keyspace& rows, const StoredClient& client) {
  Remove(rows, client);
  SendReply(rows, client, NotApplied("this node was away"));
  NoteChanges(rows, client.command);  // for those who stand behind it
}

// Reads no client unless some have to be dropped.
std::uint64_t KeepClients(Keyspace& rows, const NodeStart& start) {
  UpgradeQueues(rows);
  std::vector<WaitingSession> sessions = ReadWaitingSessions(rows);
  std::uint64_t kept = 0;
  bool has_dead_sessions = false;
  for (WaitingSession& each : sessions) {
    if (each.node != start.node) continue;
    if (start.Has(each.session)) {
      each.term = rows.applied().term.value();
      kept += each.clients;
    } else {
      has_dead_sessions = true;
    }
  }
  WriteWaitingSessions(rows, sessions);
  ResumeWaiting(rows);
  if (!has_dead_sessions) return kept;
  const auto is_dead = [&](const Waiting& waiting) {
    return waiting.node == start.node && !start.Has(waiting.session);
  };
  for (const std::uint64_t number : FindClients(rows, is_dead)) {
    DropClient(rows, StoredClient(rows, number));
  }
  return kept;
}

std::uint64_t KeepClientsBeforeLevel3(Keyspace& rows, const NodeStart& start) {
  std::string term;
  AppendBigEndian64(term, rows.applied().term.value());
  std::uint64_t kept = 0;
  const auto is_of_node = [&](const Waiting& waiting) { return waiting.node == start.node; };
  for (const std::uint64_t number : FindClients(rows, is_of_node)) {
    const StoredClient client(rows, number);
    if (!start.Has(client.waiting.session)) {
      DropClient(rows, client);
      continue;
    }
    rows.Edit(ClientRow(rows, number)).replace(kTermAt, term.size(), term);
    ++kept;
    NoteChanges(rows, client.command);
  }
  return kept;
}

Reply KeepWaiting(Transaction& txn, Arguments args) {
  const NodeStart start{.node = static_cast<std::uint64_t>(ToInteger(args[1])),
                        .first_session = std::stoull(std::string(args[2]))};
  Keyspace& rows = txn.rows();
  return Reply::Integer(static_cast<std::int64_t>(rows.AtLevel(kFeatureLevelBounded)
                                                      ? KeepClients(rows, start)
                                                      : KeepClientsBeforeLevel3(rows, start)));
}

}  // namespace

DataCommand WaitingForm(const DataCommand& command, const MustWait& wait) {
  DataCommand waiting{.database = command.database, .arguments = command.arguments};
  if (!wait.arguments.empty()) {
    waiting.arguments.assign(wait.arguments.begin(), wait.arguments.end());
  }
  return waiting;
}

Reply BeginWaiting(Keyspace& rows, const CommandSpec& spec, const DataCommand& command,
                   const MustWait& wait) {
  std::string encoded = EncodeClientCommand(command.database, WaitingForm(command, wait).arguments);
  if (encoded.size() > kCommandBytesMax) {
    return Reply::Error(
        fmt::format("ERR a command that waits may have at most {} bytes", kCommandBytesMax));
  }
  if (rows.AtLevel(kFeatureLevelKeptReplies)) {
    AppendOrigin(encoded, {.reply_bytes_max = command.origin.reply_bytes_max});
  }
  UpgradeQueues(rows);
  const std::uint64_t number = rows.applied().revision.value();
  std::string& row = rows.Edit(ClientRow(rows, number));
  AppendBigEndian64(row, command.origin.node);
  AppendBigEndian64(row, command.origin.session);
  AppendBigEndian64(row, rows.applied().term.value());
  row += encoded;
  if (rows.AtLevel(kFeatureLevelBounded)) {
    AddToIndex(rows, StoredClient(rows, number));
  } else {
    for (const std::string& row_key : WaitedFor(command, spec)) {
      AppendBigEndian64(rows.Edit(QueueRow(rows, row_key)), number);
    }
  }
  ++rows.applied().waiting_clients;
  return Reply::Simple(fmt::format("WAITING {} {}", number, wait.timeout_ms));
}

bool HasBlockedClients(Keyspace& rows, std::string_view row_key) {
  return rows.applied().waiting_clients != 0 &&
         rows.Find(std::string(kQueueRowPrefix).append(row_key)).exists();
}

bool IsAwaitedWithOtherKeys(Keyspace& rows, int database, std::string_view key) {
  if (rows.applied().waiting_clients == 0) return false;
  const std::string row_key = ValueRowKey(RowKind::kValue, database, key);
  return std::ranges::any_of(WaitQueue::ConditionsOn(rows, row_key), [&](const auto& condition) {
    const StoredClient first(rows, *WaitQueue(rows, condition).First());
    return !TouchedKeys(first.command, DataCommandTable()).IsOne();
  });
}

void ResumeWaiting(Keyspace& rows) {
  Row& row = rows.Find(kDeferredRowKey);
  if (!row.exists()) return;
  const std::string deferred = std::exchange(rows.Edit(row), {});
  DataCommand command;
  for (std::string_view rest = deferred; !rest.empty(); rest.remove_prefix(kNumberBytes)) {
    const Row& client = ClientRow(rows, ReadBigEndian64(rest));
    if (!client.exists()) continue;
    DecodeOrThrow(ReadWaiting(client.bytes).command, command);
    NoteChanges(rows, command);
  }
}

void TurnAwayWaiting(Keyspace& rows) {
  UpgradeQueues(rows);
  DataCommand command;
  const auto has_moved = [&](const Waiting& waiting) {
    DecodeOrThrow(waiting.command, command);
    return WhyNotRun(command, rows) == TurnedAway::kElsewhere;
  };
  for (const std::uint64_t number : FindClients(rows, has_moved)) {
    const StoredClient client(rows, number);
    Remove(rows, client);
    NoteChanges(rows, client.command);  // for those who stand behind it
    SendReply(rows, client,
              Reply::Array({ReplyOf(TurnedAway::kElsewhere),
                            Reply::Bulk(std::string(client.waiting.command))}));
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
  UpgradeQueues(rows);
  const auto serve = rows.AtLevel(kFeatureLevelBounded) ? ServeKey : ServeKeyBeforeLevel3;
  // Who is served may change keys that others wait for, as BLMOVE does.
  for (std::vector<std::string> changed = rows.TakeChanges(); !changed.empty();
       changed = rows.TakeChanges()) {
    for (const std::string& row_key : changed) serve(rows, row_key, run);
  }
}

std::span<const CommandSpec> WaitingCommands() {
  static constexpr CommandSpec kCommands[] = {
      {"seshat.checkwaiting", 3, CommandFlag::kWrite, {}, {}, CheckWaiting},
      {"seshat.endwaiting", 3, CommandFlag::kWrite, {}, {}, EndWaiting},
      {"seshat.keepwaiting", 3, CommandFlag::kWrite, {}, {}, KeepWaiting},
      {.full_name = kSetAbsentNodes,
       .arity = -1,
       .flags = CommandFlag::kWrite | CommandFlag::kBetweenNodes | CommandFlag::kFreesSpace,
       .run = SetAbsentNodes,
       .level = kFeatureLevelKeptReplies},
  };
  return kCommands;
}

}  // namespace seshat
