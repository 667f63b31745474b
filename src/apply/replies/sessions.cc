#include "replies/sessions.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "replies/kept_reply.h"
#include "replies/served_replies.h"
#include "seshat/apply/pipelined_commands.h"
#include "seshat/apply/reply_delivery.h"
#include "seshat/base/big_endian.h"
#include "seshat/base/wire_format.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/transaction.h"

namespace seshat {

namespace {

// Below kFeatureLevelKeptReplies, a session forgets replies when its row reaches this size.
constexpr std::size_t kSessionBytesMax = 4 << 20;
constexpr std::size_t kTrimmedBytesMax = kSessionBytesMax / 2;
// Replies of this size go first. They are mostly those of reads, which are safe to retry.
constexpr std::size_t kLongReplyBytes = 64;

// A client may come back after its machine was restarted.
constexpr std::uint64_t kIdleMsMaxOfClients = std::uint64_t{24} * 3600 * 1000;

constexpr std::size_t kClientSessionsMax = 10'000;
// Of the large replies of all clients' sessions. Beyond it, the oldest sessions expire.
constexpr std::uint64_t kClientReplyBytesMax = std::uint64_t{1} << 30;

// A session's row: this head, then runs: replies that are all the same, to numbers that follow one
// another. So thousands of +OK take a few dozen bytes.
struct SessionHead {
  std::uint64_t done_below = 0;  // lower numbers never run any more
  std::uint64_t highest = 0;     // the highest number that has run
  std::uint64_t used_at = 0;     // AppliedState::steady_ms
  std::uint64_t trim_at = 0;     // replies that are no longer wanted go when the row is this long
  std::uint64_t last_run = 0;    // where in the row it begins; the row's size: there is none
  // So many numbers after the last run are known not to have run. A stage that was overtaken thus
  // searches the row once, and not for each of its commands. It shares 8 bytes with `last_run`.
  std::uint64_t gap = 0;
};
constexpr std::size_t kHeadBytes = 40;
constexpr std::size_t kTrimBytesMin = 128;

[[noreturn]] void ThrowMalformed() {
  throw StoreFailure{Error(ErrorCode::kCorruption, "the row of a session does not decode")};
}

SessionHead ReadSession(std::string_view row) {
  if (row.size() < kHeadBytes) ThrowMalformed();
  const SessionHead head{.done_below = ReadBigEndian64(row),
                         .highest = ReadBigEndian64(row.substr(8)),
                         .used_at = ReadBigEndian64(row.substr(16)),
                         .trim_at = ReadBigEndian64(row.substr(24)),
                         .last_run = ReadBigEndian64(row.substr(32)) & UINT32_MAX,
                         .gap = ReadBigEndian64(row.substr(32)) >> 32};
  if (head.last_run < kHeadBytes || head.last_run > row.size()) ThrowMalformed();
  return head;
}

void WriteSession(const SessionHead& head, std::string& row) {
  char* at = row.data();
  for (std::uint64_t field : {head.done_below, head.highest, head.used_at, head.trim_at,
                              head.gap << 32 | head.last_run}) {
    WriteBigEndian64(field, at);
    at += 8;
  }
}

std::uint64_t ReadNumber(std::string_view& bytes) {
  std::uint64_t number = 0;
  if (!TakeVarint(bytes, number)) ThrowMalformed();
  return number;
}

struct Run {
  std::uint64_t end() const { return first + count; }

  std::uint64_t first = 0;
  std::uint64_t count = 0;
  std::string_view reply = {};  // kept, or a StageReplies::Reference; empty: forgotten
  std::size_t bytes = 0;        // that it takes in the row
};

// Takes a run off the beginning of `rest`.
Run ReadRun(std::string_view& rest) {
  Run run{.bytes = rest.size()};
  run.first = ReadNumber(rest);
  run.count = ReadNumber(rest);
  if (!TakeWithLength(rest, run.reply)) ThrowMalformed();
  run.bytes -= rest.size();
  return run;
}

void AppendRun(const Run& run, std::string& row) {
  AppendVarint(row, run.first);
  AppendVarint(row, run.count);
  AppendWithLength(row, run.reply);
}

std::vector<Run> ReadRuns(std::string_view row) {
  std::vector<Run> runs;
  for (std::string_view rest = row.substr(kHeadBytes); !rest.empty();)
    runs.push_back(ReadRun(rest));
  return runs;
}

// An empty run if there is none.
Run LastRun(const SessionHead& head, std::string_view row) {
  std::string_view last = row.substr(head.last_run);
  return last.empty() ? Run() : ReadRun(last);
}

// `runs` may lie in `row`.
void ReplaceRuns(std::span<const Run> runs, SessionHead& head, std::string& row) {
  std::string kept(kHeadBytes, '\0');
  head.last_run = kHeadBytes;
  head.gap = 0;
  for (const Run& run : runs) {
    head.last_run = kept.size();
    AppendRun(run, kept);
  }
  row = std::move(kept);
  head.trim_at = std::max(kTrimBytesMin, 2 * row.size());
}

// Every command looks its session up, and the key is too long for a string's own buffer.
Row& SessionRow(Keyspace& rows, std::uint64_t session) {
  std::array<char, kSessionRowPrefix.size() + sizeof session> key{};
  WriteBigEndian64(session, key.data() + kSessionRowPrefix.copy(key.data(), key.size()));
  return rows.Find({key.data(), key.size()});
}

bool IsKeptAsTurnedAway(std::string_view reply) {
  return reply.starts_with(static_cast<char>(Reply::Type::kError)) && DecodeKept(reply).turned_away;
}

Reply NoLongerKept() {
  return OutcomeUnknown("the reply is no longer kept");
}

// Forgets the oldest replies of at least `reply_bytes_min`, until the runs' `bytes` fit. Their
// numbers stay, so a lower number that was overtaken can still run. The order of a pipeline depends
// on the replies that turned a command away.
void ForgetReplies(std::size_t reply_bytes_min, std::vector<Run>& runs, std::size_t& bytes) {
  if (bytes <= kTrimmedBytesMax) return;
  for (Run run : std::exchange(runs, {})) {
    if (bytes > kTrimmedBytesMax && run.reply.size() >= reply_bytes_min &&
        !IsKeptAsTurnedAway(run.reply)) {
      bytes -= run.reply.size();
      run.bytes -= std::exchange(run.reply, {}).size();
    }
    if (run.reply.empty() && !runs.empty() && runs.back().reply.empty() &&
        runs.back().end() == run.first) {
      runs.back().count += run.count;
      bytes -= run.bytes;
    } else {
      runs.push_back(run);
    }
  }
}

// Drops what is not wanted any more, and the oldest of the others where there are too many.
void TrimBeforeLevel5(const Keyspace& rows, SessionHead& head, std::string& row) {
  std::vector<Run> wanted = ReadRuns(row);
  std::erase_if(wanted, [&](const Run& run) { return run.end() <= head.done_below; });
  std::size_t bytes = 0;
  for (const Run& run : wanted) bytes += run.bytes;
  if (rows.AtLevel(kFeatureLevelResilient)) {
    ForgetReplies(kLongReplyBytes, wanted, bytes);
    ForgetReplies(0, wanted, bytes);
  }
  auto first = wanted.begin();
  for (; first != wanted.end() && bytes > kTrimmedBytesMax; ++first) {
    head.done_below = std::max(head.done_below, first->end());
    bytes -= first->bytes;
  }
  ReplaceRuns({first, wanted.end()}, head, row);
}

// Returns the runs of `row` that are wanted, and erases the large replies that only the others
// refer to.
template <typename IsWanted>
std::vector<Run> DropRuns(Keyspace& rows, std::uint64_t session, std::string_view row,
                          const IsWanted& is_wanted) {
  std::vector<Run> runs = ReadRuns(row);
  std::map<std::uint64_t, bool> stages;  // whether each is still wanted
  std::erase_if(runs, [&](const Run& run) {
    const bool stays = is_wanted(run);
    if (const auto stage = StageReplies::ReferredToBy(run.reply)) stages[*stage] |= stays;
    return !stays;
  });
  for (const auto& [stage, stays] : stages) {
    if (!stays) StageReplies(rows, session, stage).Erase();
  }
  return runs;
}

void EraseSession(Keyspace& rows, std::uint64_t session) {
  Row& row = SessionRow(rows, session);
  DropRuns(rows, session, row.bytes, [](const Run&) { return false; });
  rows.Edit(row).clear();
}

// How many numbers after `number` have not run, as far as SessionHead::gap can say.
std::uint64_t GapAfter(std::uint64_t number, std::string_view row) {
  std::uint64_t gap = UINT32_MAX;
  for (std::string_view rest = row.substr(kHeadBytes); !rest.empty();) {
    const Run run = ReadRun(rest);
    if (run.end() > number + 1) gap = std::min(gap, std::max(run.first, number + 1) - number - 1);
  }
  return gap;
}

void AppendReplyTo(SessionHead& head, std::string& row, std::uint64_t number,
                   std::string_view reply, bool notes_gap) {
  Run run = LastRun(head, row);
  if (number > head.highest || !notes_gap) {
    head.gap = 0;
  } else {
    head.gap = run.end() == number && head.gap > 0 ? head.gap - 1 : GapAfter(number, row);
  }
  if (run.end() != number || run.reply != reply) {
    head.last_run = row.size();
    run = {.first = number};
  }
  row.resize(head.last_run);
  AppendRun({.first = run.first, .count = run.count + 1, .reply = reply}, row);
  head.highest = std::max(head.highest, number);
}

// Short replies would take long to double a row that long ones have made large, and each batch
// copies it.
bool ShouldTrimEarly(const SessionHead& head, std::string_view row, std::uint64_t number) {
  constexpr std::uint64_t kInterval = 61;  // prime, since a pipeline may alternate between shards
  if (row.size() <= kKeptBytesMaxBeforeLevel5 || row.size() > kTrimmedBytesMax) return false;
  row.remove_prefix(kHeadBytes);
  return number % kInterval == 0 && ReadRun(row).end() <= head.done_below;
}

// Calls `visit` with the number, the head and the row of each session.
template <typename Visit>
void ForEachSession(Keyspace& rows, const Visit& visit) {
  rows.Scan(kSessionRowPrefix, PrefixEnd(kSessionRowPrefix),
            [&](std::string_view key, std::string_view row) {
              visit(ReadBigEndian64(key.substr(kSessionRowPrefix.size())), ReadSession(row), row);
              return true;
            });
}

// With `clients_max` sessions of clients or more, the one that was not used for longest goes, too.
void ForgetIdleSessions(Keyspace& rows, std::size_t clients_max) {
  const std::uint64_t now = rows.applied().steady_ms;
  std::vector<std::uint64_t> idle;
  std::size_t clients = 0;
  std::pair<std::uint64_t, std::uint64_t> oldest{UINT64_MAX, 0};
  ForEachSession(rows, [&](std::uint64_t session, const SessionHead& head, std::string_view) {
    const bool is_client = (session & kClientSession) != 0;
    if (head.used_at + (is_client ? kIdleMsMaxOfClients : kNodeIdleMsMax) < now) {
      idle.push_back(session);
    } else if (is_client) {
      ++clients;
      oldest = std::min(oldest, {head.used_at, session});
    }
  });
  if (clients >= clients_max) idle.push_back(oldest.second);
  for (const std::uint64_t session : idle) EraseSession(rows, session);
}

void ForgetDeadNodes(Keyspace& rows) {
  ForgetIdleSessions(rows, SIZE_MAX);
  ForgetOldServedReplies(rows);
}

// Expires the least recently used of the clients' sessions that have a large reply, other than
// `current`. It frees a quarter of the bound, so that the sessions are rarely scanned.
void BoundRepliesOfClients(Keyspace& rows, std::uint64_t current) {
  if (StageReplies::BytesOfClients(rows) <= kClientReplyBytesMax) return;
  std::set<std::pair<std::uint64_t, std::uint64_t>> by_age;
  ForEachSession(rows, [&](std::uint64_t session, const SessionHead& head, std::string_view row) {
    if ((session & kClientSession) != 0 && session != current &&
        StageReplies::ReferredToBy(LastRun(head, row).reply)) {
      by_age.emplace(head.used_at, session);
    }
  });
  for (const auto& [used_at, session] : by_age) {
    if (StageReplies::BytesOfClients(rows) <= kClientReplyBytesMax / 4 * 3) return;
    EraseSession(rows, session);
  }
}

Reply ConfirmReplies(Transaction& txn, Arguments args) {
  const auto number_at = [&](std::size_t i) {
    return static_cast<std::uint64_t>(ToInteger(args[i]));
  };
  const std::uint64_t session = number_at(1);
  // The numbers at which unconfirmed ranges begin and end, in turn. The last range has no end.
  std::vector<std::uint64_t> bounds;
  for (std::size_t i = 3; i < args.size(); ++i) bounds.push_back(number_at(i));
  bounds.push_back(number_at(2));
  if (bounds.size() % 2 == 0 || !std::ranges::is_sorted(bounds)) ThrowError("ERR syntax error");
  Keyspace& rows = txn.rows();
  Row& row = SessionRow(rows, session);
  if (!row.exists()) return Reply::Ok();

  // A late copy of a confirmed command must not run, so the numbers between the ranges stay.
  std::vector<Run> runs;
  for (std::size_t i = 1; i < bounds.size(); i += 2) {
    runs.push_back({.first = bounds[i], .count = bounds[i + 1] - bounds[i]});
  }
  const auto is_unconfirmed = [&](const Run& run) {
    const auto next = std::ranges::upper_bound(bounds, run.first);
    return (next - bounds.begin()) % 2 == 1 || *next < run.end();
  };
  std::ranges::copy(DropRuns(rows, session, row.bytes, is_unconfirmed), std::back_inserter(runs));
  SessionHead head = ReadSession(row.bytes);
  head.done_below = std::max(head.done_below, bounds.front());
  head.highest = std::max(head.highest + 1, bounds.back()) - 1;
  std::string& bytes = rows.Edit(row);
  ReplaceRuns(runs, head, bytes);
  WriteSession(head, bytes);
  return Reply::Ok();
}

Reply RefuseCommand(Transaction& /*txn*/, Arguments args) {
  return Reply::Error(std::string(args[1]));
}

Reply BeginSession(Transaction& txn, Arguments /*args*/) {
  const std::uint64_t number = txn.rows().applied().revision.value();
  KeptReplies(txn.rows(), kClientSession | number).Begin(kClientSessionsMax);
  return Reply::Integer(static_cast<std::int64_t>(number));
}

Reply BeginOwnedSession(Transaction& txn, Arguments args) {
  const std::uint64_t session = kClientSession | static_cast<std::uint64_t>(ToInteger(args[1]));
  const std::int64_t id = ToInteger(args[2]);
  if (SessionRow(txn.rows(), session).exists()) {
    return Reply::Error("TRYAGAIN the new idempotency id is in use; not applied");
  }
  KeptReplies(txn.rows(), session).Begin(kClientSessionsMax);
  return Reply::Integer(id);
}

}  // namespace

Reply ReplyTooLarge(std::size_t bytes, std::size_t bytes_max) {
  return Reply::Error(
      fmt::format("ERR the reply would have {} bytes, and the limit is {} "
                  "(limits.client_output_hard_bytes_max); not applied",
                  bytes, bytes_max));
}

KeptReplies::KeptReplies(Keyspace& rows, std::uint64_t session)
    : rows_(rows), session_(session), row_(SessionRow(rows, session)) {}

std::optional<Reply> KeptReplies::Find(std::uint64_t number) const {
  if (!row_.exists()) {
    if (!is_client()) return std::nullopt;
    return Reply::Error(
        "ERR unknown idempotency id; not applied. CLIENT IDEMPOTENCY BEGIN gives one; it is "
        "forgotten when it was not used for 24 hours, or when 10,000 others were");
  }
  const SessionHead head = ReadSession(row_.bytes);
  if (is_client() && number < head.highest) {
    return Reply::Error(fmt::format(
        "ERR idempotency number {} is lower than {}, which was used last; not applied again",
        number, head.highest));
  }
  if (number < head.done_below) return NoLongerKept();
  if (number > head.highest) return std::nullopt;
  if (head.gap > 0 && number - LastRun(head, row_.bytes).end() < head.gap) return std::nullopt;
  for (std::string_view rest = std::string_view(row_.bytes).substr(kHeadBytes); !rest.empty();) {
    const Run run = ReadRun(rest);
    if (number < run.first || number >= run.end()) continue;
    if (run.reply.empty()) return NoLongerKept();
    const std::optional<std::uint64_t> stage = StageReplies::ReferredToBy(run.reply);
    return DecodeKept(stage ? StageReplies(rows_, session_, *stage).Find(number) : run.reply);
  }
  return std::nullopt;
}

bool KeptReplies::IsBehindTurnedAway(const CommandOrigin& origin) const {
  if (origin.follows == 0 || !row_.exists()) return false;
  // Nearly always it is the one that was kept last.
  if (const Run run = LastRun(ReadSession(row_.bytes), row_.bytes); run.end() == origin.number) {
    return IsKeptAsTurnedAway(run.reply);
  }
  const std::optional<Reply> before = Find(origin.number - 1);
  return before && before->turned_away;
}

std::optional<Reply> KeptReplies::RefusalOf(const CommandOrigin& origin, const Reply& reply) const {
  const std::size_t bytes = RoomOf(reply);
  if (bytes <= kSmallReplyBytesMax || !rows_.AtLevel(kFeatureLevelKeptReplies)) return std::nullopt;
  // The last edit of the command counts against its budget, but the session's rows do not.
  rows_.ChargeLastEdit();
  rows_.SetBudget({});
  const std::size_t used = origin.follows == 0 ? 0 : RepliesOfStage(origin).bytes();
  const std::uint64_t room = origin.reply_room == 0 ? kDefaultReplyRoom : origin.reply_room;
  return used + bytes <= room ? std::nullopt : std::optional(NoRoomFor(bytes));
}

StageReplies KeptReplies::RepliesOfStage(const CommandOrigin& origin) const {
  return {rows_, session_, origin.number - origin.follows};
}

bool KeptReplies::MayKeepBoundedRead(const CommandOrigin& origin, const Reply& reply) const {
  constexpr std::size_t kWantedBytesMax = kTrimmedBytesMax / 2;
  if (!FitsBoundedRead(reply)) return false;
  if (rows_.AtLevel(kFeatureLevelKeptReplies) || row_.bytes.size() <= kWantedBytesMax) return true;
  const std::uint64_t done_below =
      std::max(ReadSession(row_.bytes).done_below, origin.answered_below);
  // Runs are nearly in order, so all from the first wanted one on count as wanted.
  std::string_view rest = std::string_view(row_.bytes).substr(kHeadBytes);
  while (rest.size() > kWantedBytesMax) {
    if (ReadRun(rest).end() > done_below) return false;
  }
  return true;
}

void KeptReplies::Begin(std::size_t sessions_max) {
  ForgetIdleSessions(rows_, sessions_max);
  std::string& row = rows_.Edit(row_);
  row.resize(kHeadBytes);
  WriteSession(
      {.used_at = rows_.applied().steady_ms, .trim_at = kTrimBytesMin, .last_run = kHeadBytes},
      row);
}

void KeptReplies::Keep(const CommandOrigin& origin, std::string_view encoded) {
  if (IsKeptAsTurnedAway(encoded)) {
    if (is_client()) return;  // it comes again with the same number
    rows_.BeginCommand();     // a round of scripts that has run a copy of it must not count
  }
  if (!row_.exists()) ForgetDeadNodes(rows_);
  const bool keeps_all = rows_.AtLevel(kFeatureLevelKeptReplies);
  const bool is_large = keeps_all && encoded.size() > kSmallReplyBytesMax;
  const std::string reference = is_large ? RepliesOfStage(origin).Add(origin.number, encoded) : "";
  std::string& row = rows_.Edit(row_);
  SessionHead head{.trim_at = kTrimBytesMin, .last_run = kHeadBytes};
  if (row.empty()) {
    row.resize(kHeadBytes);
  } else {
    head = ReadSession(row);
  }
  const bool has_large_reply = is_client() && StageReplies::ReferredToBy(LastRun(head, row).reply);
  AppendReplyTo(head, row, origin.number, is_large ? reference : encoded, keeps_all);
  head.done_below = std::max(head.done_below, origin.answered_below);
  const std::uint64_t used_before = std::exchange(head.used_at, rows_.applied().steady_ms);
  // A large reply pays for an earlier trim, which frees those that have been confirmed.
  if (is_large) head.trim_at -= std::min<std::uint64_t>(head.trim_at, encoded.size() / 16);
  const bool is_due =
      row.size() > head.trim_at || has_large_reply ||
      (rows_.AtLevel(kFeatureLevelResilient) && ShouldTrimEarly(head, row, origin.number));
  if (keeps_all && is_due) {
    const auto is_wanted = [&](const Run& run) { return run.end() > head.done_below; };
    const std::vector<Run> wanted = DropRuns(rows_, session_, row, is_wanted);
    ReplaceRuns(wanted, head, rows_.Edit(row_));
  } else if (!keeps_all && (is_due || row.size() > kSessionBytesMax)) {
    TrimBeforeLevel5(rows_, head, row);
  }
  WriteSession(head, row);
  if (is_large && is_client()) BoundRepliesOfClients(rows_, session_);
  // A node that restarts at once begins its new sessions before its old ones are idle.
  const bool begins_period = used_before / kNodeIdleMsMax != head.used_at / kNodeIdleMsMax;
  if (keeps_all && !is_client() && begins_period) ForgetDeadNodes(rows_);
}

std::span<const CommandSpec> SessionCommands() {
  static constexpr CommandSpec kCommands[] = {
      {kBeginSession, 1, CommandFlag::kWrite, {}, {}, BeginSession},
      {.full_name = "seshat.beginownedsession",
       .arity = 3,
       .flags = CommandFlag::kWrite,
       .run = BeginOwnedSession,
       .level = kFeatureLevelBounded},
      {.full_name = kConfirmReplies,
       .arity = -3,
       .flags = CommandFlag::kWrite | CommandFlag::kBetweenNodes | CommandFlag::kFreesSpace,
       .run = ConfirmReplies,
       .level = kFeatureLevelKeptReplies},
      {.full_name = kRefuseCommand,
       .arity = 2,
       .flags = CommandFlag::kWrite | CommandFlag::kBetweenNodes | CommandFlag::kFreesSpace,
       .run = RefuseCommand,
       .level = kFeatureLevelKeptReplies},
  };
  return kCommands;
}

}  // namespace seshat
