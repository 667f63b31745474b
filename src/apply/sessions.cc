#include "sessions.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <bit>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/base/big_endian.h"
#include "seshat/base/wire_format.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/transaction.h"

namespace seshat {

namespace {

// A longer reply is not kept: nearly all are short, and each is written to every replica's disk.
constexpr std::size_t kReplyBytesMax = 4 << 10;
// Of one session. A node has at most some thousand commands on their way.
constexpr std::size_t kSessionBytesMax = 4 << 20;
constexpr std::size_t kTrimmedBytesMax = kSessionBytesMax / 2;
// Replies of this size go first. They are mostly those of reads, which are safe to retry.
constexpr std::size_t kLongReplyBytes = 64;
// Far longer than a node tries to send a command.
constexpr std::uint64_t kIdleMsMax = 10 * 60 * 1000;
// A client may come back after its machine was restarted.
constexpr std::uint64_t kIdleMsMaxOfClients = std::uint64_t{24} * 3600 * 1000;

constexpr std::size_t kClientSessionsMax = 10'000;

// A session's row: this head, then runs: replies that are all the same, to numbers that follow one
// another. So thousands of +OK take a few dozen bytes.
struct SessionHead {
  std::uint64_t done_below = 0;  // lower numbers never run any more
  std::uint64_t highest = 0;     // the highest number that has run
  std::uint64_t used_at = 0;     // AppliedState::steady_ms
  std::uint64_t trim_at = 0;     // replies that are no longer wanted go when the row is this long
  std::uint64_t last_run = 0;    // where in the row it begins; the row's size: there is none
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
                         .last_run = ReadBigEndian64(row.substr(32))};
  if (head.last_run < kHeadBytes || head.last_run > row.size()) ThrowMalformed();
  return head;
}

void WriteSession(const SessionHead& head, std::string& row) {
  char* at = row.data();
  for (std::uint64_t field :
       {head.done_below, head.highest, head.used_at, head.trim_at, head.last_run}) {
    WriteBigEndian64(field, at);
    at += 8;
  }
}

static_assert(static_cast<int>(Reply::Type::kByProtocol) == 17);  // the numbers are on disk

// Type (1 byte), size (a varint), and as many bytes of text, or items. Numbers are in the place of
// the size. Not as RESP, in which some types look the same: the client may speak either version.
// What is longer than kReplyBytesMax need not be whole, because it is not kept.
void AppendReply(const Reply& reply, std::string& out) {
  using Type = Reply::Type;
  const bool is_number = reply.type == Type::kInteger || reply.type == Type::kBoolean;
  out.push_back(static_cast<char>(reply.type));
  AppendVarint(out, is_number                     ? static_cast<std::uint64_t>(reply.integer)
                    : reply.type == Type::kDouble ? std::bit_cast<std::uint64_t>(reply.number)
                    : reply.items.empty()         ? reply.text.size()
                                                  : reply.items.size());
  out.append(reply.text, 0, kReplyBytesMax + 1);
  for (const Reply& item : reply.items) {
    if (out.size() > kReplyBytesMax) return;
    AppendReply(item, out);
  }
}

std::uint64_t ReadNumber(std::string_view& bytes) {
  std::uint64_t number = 0;
  if (!TakeVarint(bytes, number)) ThrowMalformed();
  return number;
}

// Takes a reply off the beginning of `bytes`.
Reply ReadReply(std::string_view& bytes) {
  using Type = Reply::Type;
  if (bytes.empty() || bytes[0] < 0 || bytes[0] > static_cast<char>(Type::kByProtocol))
    ThrowMalformed();
  Reply reply;
  reply.type = static_cast<Type>(bytes[0]);
  bytes.remove_prefix(1);
  const std::uint64_t size = ReadNumber(bytes);
  switch (reply.type) {
    case Type::kInteger:
    case Type::kBoolean:
      reply.integer = static_cast<std::int64_t>(size);
      break;
    case Type::kDouble:
      reply.number = std::bit_cast<double>(size);
      break;
    case Type::kByProtocol:
      if (size != 2) ThrowMalformed();
      [[fallthrough]];
    case Type::kArray:
    case Type::kSet:
    case Type::kMap:
    case Type::kPairs:
    case Type::kPush:
    case Type::kPairsOrMap:
      for (std::uint64_t i = 0; i < size; ++i) reply.items.push_back(ReadReply(bytes));
      break;
    default:
      if (size > bytes.size()) ThrowMalformed();
      reply.text = bytes.substr(0, size);
      bytes.remove_prefix(size);
      break;
  }
  return reply;
}

struct Run {
  std::uint64_t end() const { return first + count; }

  std::uint64_t first = 0;
  std::uint64_t count = 0;
  std::string_view reply = {};  // empty: it was too long, or is forgotten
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

// Every command looks its session up, and the key is too long for a string's own buffer.
Row& SessionRow(Keyspace& rows, std::uint64_t session) {
  std::array<char, kSessionRowPrefix.size() + sizeof session> key{};
  WriteBigEndian64(session, key.data() + kSessionRowPrefix.copy(key.data(), key.size()));
  return rows.Find({key.data(), key.size()});
}

bool IsKeptAsTurnedAway(std::string_view reply) {
  return reply.starts_with(static_cast<char>(Reply::Type::kError)) &&
         WhyTurnedAway(ReadReply(reply));
}

Reply NoLongerKept() {
  return Reply::Error("UNKNOWN outcome: the reply is no longer kept");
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
void Trim(const Keyspace& rows, SessionHead& head, std::string& row) {
  std::vector<Run> wanted;
  std::size_t bytes = 0;
  for (std::string_view rest = std::string_view(row).substr(kHeadBytes); !rest.empty();) {
    const Run run = ReadRun(rest);
    if (run.end() <= head.done_below) continue;
    wanted.push_back(run);
    bytes += run.bytes;
  }
  if (rows.AtLevel(kFeatureLevelResilient)) {
    ForgetReplies(kLongReplyBytes, wanted, bytes);
    ForgetReplies(0, wanted, bytes);
  }
  std::string kept(kHeadBytes, '\0');
  head.last_run = kHeadBytes;
  for (const Run& run : wanted) {
    if (bytes > kTrimmedBytesMax) {
      head.done_below = std::max(head.done_below, run.end());
      bytes -= run.bytes;
      continue;
    }
    head.last_run = kept.size();
    AppendRun(run, kept);
  }
  row = std::move(kept);
  head.trim_at = std::max(kTrimBytesMin, 2 * row.size());
}

// Short replies would take long to double a row that long ones have made large, and each batch
// copies it.
bool ShouldTrimEarly(const SessionHead& head, std::string_view row, std::uint64_t number) {
  constexpr std::uint64_t kInterval = 61;  // prime, since a pipeline may alternate between shards
  if (row.size() <= kReplyBytesMax || row.size() > kTrimmedBytesMax) return false;
  row.remove_prefix(kHeadBytes);
  return number % kInterval == 0 && ReadRun(row).end() <= head.done_below;
}

// With `clients_max` sessions of clients or more, the one that was not used for longest goes, too.
void ForgetIdleSessions(Keyspace& rows, std::size_t clients_max) {
  const std::uint64_t now = rows.applied().steady_ms;
  std::vector<std::string> idle;
  std::size_t clients = 0;
  std::pair<std::uint64_t, std::string> oldest{UINT64_MAX, ""};
  rows.Scan(kSessionRowPrefix, PrefixEnd(kSessionRowPrefix),
            [&](std::string_view key, std::string_view row) {
              const bool is_client =
                  (ReadBigEndian64(key.substr(kSessionRowPrefix.size())) & kClientSession) != 0;
              const std::uint64_t idle_max = is_client ? kIdleMsMaxOfClients : kIdleMsMax;
              const std::uint64_t used_at = ReadSession(row).used_at;
              if (used_at + idle_max < now) {
                idle.emplace_back(key);
              } else if (is_client) {
                ++clients;
                if (used_at < oldest.first) oldest = {used_at, std::string(key)};
              }
              return true;
            });
  if (clients >= clients_max) idle.push_back(std::move(oldest.second));
  for (const std::string& key : idle) rows.Edit(rows.Find(key)).clear();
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

std::string EncodeKept(const Reply& reply) {
  std::string encoded;
  AppendReply(reply, encoded);
  if (encoded.size() > kReplyBytesMax) encoded.clear();
  return encoded;
}

KeptReplies::KeptReplies(Keyspace& rows, std::uint64_t session)
    : rows_(rows), row_(SessionRow(rows, session)), is_client_((session & kClientSession) != 0) {}

std::optional<Reply> KeptReplies::Find(std::uint64_t number) const {
  if (!row_.exists()) {
    if (!is_client_) return std::nullopt;
    return Reply::Error(
        "ERR unknown idempotency id; not applied. CLIENT IDEMPOTENCY BEGIN gives one; it is "
        "forgotten when it was not used for 24 hours, or when 10,000 others were");
  }
  const SessionHead head = ReadSession(row_.bytes);
  if (is_client_ && number < head.highest) {
    return Reply::Error(fmt::format(
        "ERR idempotency number {} is lower than {}, which was used last; not applied again",
        number, head.highest));
  }
  if (number < head.done_below) return NoLongerKept();
  if (number > head.highest) return std::nullopt;
  for (std::string_view rest = std::string_view(row_.bytes).substr(kHeadBytes); !rest.empty();) {
    Run run = ReadRun(rest);
    if (number < run.first || number >= run.end()) continue;
    return run.reply.empty() ? NoLongerKept() : ReadReply(run.reply);
  }
  return std::nullopt;
}

bool KeptReplies::IsBehindTurnedAway(const CommandOrigin& origin) const {
  if (!origin.follows || !row_.exists()) return false;
  // Nearly always it is the one that was kept last.
  std::string_view last = std::string_view(row_.bytes).substr(ReadSession(row_.bytes).last_run);
  if (const Run run = last.empty() ? Run() : ReadRun(last); run.end() == origin.number) {
    return IsKeptAsTurnedAway(run.reply);
  }
  const std::optional<Reply> before = Find(origin.number - 1);
  return before && WhyTurnedAway(*before);
}

bool KeptReplies::HasRoomFor(const CommandOrigin& origin, const Reply& reply) const {
  constexpr std::size_t kWantedBytesMax = kTrimmedBytesMax / 2;
  if (EncodeKept(reply).empty()) return false;
  if (row_.bytes.size() <= kWantedBytesMax) return true;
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
    if (is_client_) return;  // it comes again with the same number
    rows_.BeginCommand();    // a round of scripts that has run a copy of it must not count
  }
  if (!row_.exists()) ForgetIdleSessions(rows_, SIZE_MAX);
  std::string& row = rows_.Edit(row_);
  SessionHead head{.trim_at = kTrimBytesMin, .last_run = kHeadBytes};
  if (row.empty()) {
    row.resize(kHeadBytes);
  } else {
    head = ReadSession(row);
  }

  std::string_view last = std::string_view(row).substr(head.last_run);
  Run run = last.empty() ? Run() : ReadRun(last);
  if (run.end() != origin.number || run.reply != encoded) {
    head.last_run = row.size();
    run = {.first = origin.number};
  }
  row.resize(head.last_run);
  AppendRun({.first = run.first, .count = run.count + 1, .reply = encoded}, row);

  head.done_below = std::max(head.done_below, origin.answered_below);
  head.highest = std::max(head.highest, origin.number);
  head.used_at = rows_.applied().steady_ms;
  if (row.size() > std::min(head.trim_at, kSessionBytesMax) ||
      (rows_.AtLevel(kFeatureLevelResilient) && ShouldTrimEarly(head, row, origin.number))) {
    Trim(rows_, head, row);
  }
  WriteSession(head, row);
}

std::span<const CommandSpec> SessionCommands() {
  static constexpr CommandSpec kCommands[] = {
      {kBeginSession, 1, CommandFlag::kWrite, {}, {}, BeginSession},
      {.full_name = "seshat.beginownedsession",
       .arity = 3,
       .flags = CommandFlag::kWrite,
       .run = BeginOwnedSession,
       .level = kFeatureLevelBounded},
  };
  return kCommands;
}

}  // namespace seshat
