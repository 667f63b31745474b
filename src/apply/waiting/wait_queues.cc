#include "waiting/wait_queues.h"

#include <cstddef>
#include <utility>

#include "seshat/base/big_endian.h"
#include "seshat/base/wire_format.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/key_layout.h"

namespace seshat {
namespace {

// The byte after kBlockedRowPrefix.
constexpr char kConditionLinkRow = 'c';
constexpr char kQueueEndsRow = 'q';
constexpr char kClientLinkRow = 'n';
constexpr char kSessionsRow = 's';
constexpr char kAbsentNodesRow = 'a';
constexpr char kLastSkippedRow = 'k';

constexpr std::size_t kWaitingSessionBytes = 32;

[[noreturn]] void ThrowDamagedIndex() {
  throw StoreFailure{Error(ErrorCode::kCorruption, "the index of blocked clients does not decode")};
}

std::string BlockedRowKey(char kind) {
  return std::string(kBlockedRowPrefix) + kind;
}

std::string WithLength(std::string_view bytes) {
  std::string field;
  AppendWithLength(field, bytes);
  return field;
}

// A list of distinct, non-empty strings. One row names the first and the last member. Each member
// has a row that names its neighbours, unless it is the only one.
class LinkedRows {
 public:
  LinkedRows(Keyspace& rows, std::string ends_key, std::string link_prefix)
      : rows_(rows), ends_key_(std::move(ends_key)), link_prefix_(std::move(link_prefix)) {}

  // Empty: there is none.
  std::string First() const { return Read(ends_key_).left; }
  std::string After(const std::string& member) const { return Read(link_prefix_ + member).right; }

  void Append(const std::string& member) {
    Pair ends = Read(ends_key_);
    if (ends.left.empty()) return Write(ends_key_, {member, member});
    Update(link_prefix_ + ends.right, &Pair::right, member);
    Write(link_prefix_ + member, {ends.right, ""});
    ends.right = member;
    Write(ends_key_, ends);
  }

  void Erase(const std::string& member) {
    const auto [previous, next] = Read(link_prefix_ + member);
    Write(link_prefix_ + member, {});
    if (previous.empty()) {
      Update(ends_key_, &Pair::left, next);
    } else {
      Update(link_prefix_ + previous, &Pair::right, next);
    }
    if (next.empty()) {
      Update(ends_key_, &Pair::right, previous);
    } else {
      Update(link_prefix_ + next, &Pair::left, previous);
    }
  }

 private:
  // First and last, or previous and next. A pair of empty strings has no row.
  struct Pair {
    std::string left = {};
    std::string right = {};
  };

  Pair Read(const std::string& row_key) const {
    std::string_view bytes = rows_.Find(row_key).bytes;
    if (bytes.empty()) return {};
    std::string_view left;
    if (!TakeWithLength(bytes, left)) ThrowDamagedIndex();
    return {std::string(left), std::string(bytes)};
  }

  void Write(const std::string& row_key, const Pair& pair) {
    std::string bytes;
    if (!pair.left.empty() || !pair.right.empty()) bytes = WithLength(pair.left) + pair.right;
    Row& row = rows_.Find(row_key);
    if (row.bytes != bytes) rows_.Edit(row) = std::move(bytes);
  }

  void Update(const std::string& row_key, std::string Pair::* side, const std::string& member) {
    Pair pair = Read(row_key);
    pair.*side = member;
    Write(row_key, pair);
  }

  Keyspace& rows_;
  const std::string ends_key_;
  const std::string link_prefix_;
};

// Keyspace finds the keys that clients wait for by the row of this list's ends.
LinkedRows ConditionList(Keyspace& rows, std::string_view row_key) {
  return {rows, std::string(kQueueRowPrefix).append(row_key),
          BlockedRowKey(kConditionLinkRow) + WithLength(row_key)};
}

std::string NameOf(const WaitCondition& condition) {
  return WithLength(condition.row_key) + WithLength(condition.test);
}

LinkedRows ClientList(Keyspace& rows, const WaitCondition& condition) {
  const std::string name = NameOf(condition);
  return {rows, BlockedRowKey(kQueueEndsRow) + name, BlockedRowKey(kClientLinkRow) + name};
}

std::string MemberOfNumber(std::uint64_t number) {
  std::string member;
  AppendBigEndian64(member, number);
  return member;
}

std::optional<std::uint64_t> NumberOfMember(std::string_view member) {
  if (member.empty()) return std::nullopt;
  if (member.size() != sizeof(std::uint64_t)) ThrowDamagedIndex();
  return ReadBigEndian64(member);
}

}  // namespace

WaitQueue::WaitQueue(Keyspace& rows, const WaitCondition& condition)
    : rows_(rows), condition_(condition) {}

std::vector<WaitCondition> WaitQueue::ConditionsOn(Keyspace& rows, std::string_view row_key) {
  const LinkedRows list = ConditionList(rows, row_key);
  std::vector<WaitCondition> conditions;
  for (std::string test = list.First(); !test.empty(); test = list.After(test)) {
    conditions.push_back({std::string(row_key), test});
  }
  return conditions;
}

std::optional<std::uint64_t> WaitQueue::First() const {
  return NumberOfMember(ClientList(rows_, condition_).First());
}

std::optional<std::uint64_t> WaitQueue::After(std::uint64_t number) const {
  return NumberOfMember(ClientList(rows_, condition_).After(MemberOfNumber(number)));
}

void WaitQueue::Append(std::uint64_t number) {
  LinkedRows clients = ClientList(rows_, condition_);
  if (clients.First().empty()) ConditionList(rows_, condition_.row_key).Append(condition_.test);
  clients.Append(MemberOfNumber(number));
}

void WaitQueue::Erase(std::uint64_t number) {
  LinkedRows clients = ClientList(rows_, condition_);
  clients.Erase(MemberOfNumber(number));
  if (clients.First().empty()) ConditionList(rows_, condition_.row_key).Erase(condition_.test);
}

std::optional<std::uint64_t> WaitQueue::LastSkipped() const {
  return NumberOfMember(rows_.Find(BlockedRowKey(kLastSkippedRow) + NameOf(condition_)).bytes);
}

void WaitQueue::SetLastSkipped(std::uint64_t number) {
  rows_.Edit(rows_.Find(BlockedRowKey(kLastSkippedRow) + NameOf(condition_))) =
      MemberOfNumber(number);
}

std::vector<WaitingSession> ReadWaitingSessions(Keyspace& rows) {
  std::string_view rest = rows.Find(BlockedRowKey(kSessionsRow)).bytes;
  if (rest.size() % kWaitingSessionBytes != 0) ThrowDamagedIndex();
  std::vector<WaitingSession> sessions;
  for (; !rest.empty(); rest.remove_prefix(kWaitingSessionBytes)) {
    sessions.push_back({.node = ReadBigEndian64(rest),
                        .session = ReadBigEndian64(rest.substr(8)),
                        .clients = ReadBigEndian64(rest.substr(16)),
                        .term = ReadBigEndian64(rest.substr(24))});
  }
  return sessions;
}

void WriteWaitingSessions(Keyspace& rows, const std::vector<WaitingSession>& sessions) {
  std::string& row = rows.Edit(rows.Find(BlockedRowKey(kSessionsRow)));
  row.clear();
  for (const WaitingSession& each : sessions) {
    if (each.clients == 0) continue;
    for (const std::uint64_t field : {each.node, each.session, each.clients, each.term}) {
      AppendBigEndian64(row, field);
    }
  }
}

bool HasWaitingSessions(Keyspace& rows) {
  return rows.Find(BlockedRowKey(kSessionsRow)).exists();
}

void WriteAbsentNodes(Keyspace& rows, const std::vector<std::uint64_t>& nodes) {
  const std::string prefix = BlockedRowKey(kLastSkippedRow);
  std::vector<std::string> marks;
  rows.Scan(prefix, PrefixEnd(prefix), [&](std::string_view row_key, std::string_view) {
    marks.emplace_back(row_key);
    return true;
  });
  for (const std::string& row_key : marks) rows.Edit(rows.Find(row_key)).clear();

  std::string& row = rows.Edit(rows.Find(BlockedRowKey(kAbsentNodesRow)));
  row.clear();
  if (nodes.empty()) return;
  AppendBigEndian64(row, rows.applied().term.value());
  for (const std::uint64_t node : nodes) AppendBigEndian64(row, node);
}

bool IsAbsent(Keyspace& rows, std::uint64_t node) {
  if (!rows.AtLevel(kFeatureLevelKeptReplies)) return false;
  const std::string_view row = rows.Find(BlockedRowKey(kAbsentNodesRow)).bytes;
  if (row.size() % sizeof node != 0) ThrowDamagedIndex();
  if (row.empty() || ReadBigEndian64(row) != rows.applied().term.value()) return false;
  for (std::size_t at = sizeof node; at < row.size(); at += sizeof node) {
    if (ReadBigEndian64(row.substr(at)) == node) return true;
  }
  return false;
}

}  // namespace seshat
