#include "seshat/keyspace/transaction.h"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "seshat/base/check.h"
#include "seshat/base/glob_pattern.h"
#include "seshat/keyspace/absent_keys.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/field_expiry.h"
#include "seshat/keyspace/key_layout.h"

namespace seshat {
namespace {

// What a write removes of the expired fields of a hash that it finds. Part of the format.
constexpr std::size_t kFieldBytesRemovedByWrite = 8 << 10;

Row* OfType(Row* row, ValueType type) {
  if (row != nullptr && ReadHead(row->bytes).type != type) {
    ThrowError("WRONGTYPE Operation against a key holding the wrong kind of value");
  }
  return row;
}

}  // namespace

Row& Transaction::FindStored(std::string_view key) {
  return rows_.Find(RowKeyBuffer().OfRoot(RowKind::kValue, place_, key));
}

Row* Transaction::FindLive(std::string_view key, bool leaves_due_fields) {
  Row& row = FindStored(key);
  bool is_live = row.exists();
  const ValueHead head = is_live ? ReadHead(row.bytes) : ValueHead();
  if (head.IsDue(expiry_time())) {
    options_.may_write ? Expire(row) : NoteDue(row);
    is_live = false;
  } else if (head.HasDueFields(expiry_time()) && options_.may_write) {
    ExpireFields(row, options_.now, kFieldBytesRemovedByWrite);
    is_live = row.exists();
  } else if (head.HasDueFields(expiry_time()) && !leaves_due_fields) {
    NoteDue(row);
    is_live = !FieldExpiry(rows_, row).AreAllDue(expiry_time());
  }
  ++(is_live ? hits_ : misses_);
  return is_live ? &row : nullptr;
}

void Transaction::NoteDue(const Row& row) {
  if (options_.due_is_gone) return rows_.NoteHiddenDueKey();
  const ValueHead head = ReadHead(row.bytes);
  throw KeyDue{.place = DatabaseOf(row.key),
               .key = std::string(UserKeyOf(row.key)),
               .expires_at = head.IsDue(expiry_time()) ? head.expires_at : head.fields_expire_at,
               .revision = head.revision};
}

Row* Transaction::Find(std::string_view key) {
  return FindLive(key, /*leaves_due_fields=*/false);
}

Row* Transaction::Find(std::string_view key, ValueType type) {
  return OfType(Find(key), type);
}

Row* Transaction::FindHash(std::string_view key) {
  return OfType(FindLive(key, /*leaves_due_fields=*/true), ValueType::kHash);
}

bool Transaction::IsPassedOver(std::string_view key, ValueType type) {
  if (!options_.has_waited) return false;
  const Row* const row = Find(key);
  return row != nullptr && ReadHead(row->bytes).type != type;
}

void Transaction::RequireWrites() const {
  if (!options_.may_write) throw NeedsLog{};
}

void Transaction::CheckKeySize(std::string_view key) const {
  if (key.size() <= options_.limits.key_bytes_max) return;
  ThrowError(fmt::format("ERR key of {} bytes exceeds the limit of {} bytes", key.size(),
                         options_.limits.key_bytes_max));
}

void Transaction::CheckValueSize(std::string_view value) const {
  if (value.size() <= options_.limits.value_bytes_max) return;
  ThrowError(fmt::format("ERR value of {} bytes exceeds the limit of {} bytes", value.size(),
                         options_.limits.value_bytes_max));
}

Row& Transaction::Create(std::string_view key, ValueType type, UnixMillis expires_at) {
  RequireWrites();
  CheckKeySize(key);
  // An old value's row is written over at once: SET is the most frequent write.
  Row& row = FindStored(key);
  const bool is_new = !row.exists();
  bool gets_lifetime = expires_at.value != 0;
  if (!is_new) {
    if (rows_.reports_keys()) gets_lifetime &= ReadHead(row.bytes).expires_at != expires_at;
    ErasePages(row);
  } else {
    ForgetAbsence(key);
    ++rows_.applied().At(place_).key_count;
  }
  std::string& bytes = rows_.Edit(row);
  bytes.clear();
  WriteHead(bytes, {.type = type, .revision = rows_.applied().revision, .expires_at = expires_at});
  rows_.NoteChange(row);
  Report(row, is_new ? KeyFate::kCreated : KeyFate::kWritten, gets_lifetime);
  return row;
}

void Transaction::Touch(Row& row) {
  RequireWrites();
  const std::uint64_t revision = rows_.applied().revision.value();
  rows_.Overwrite(row, kRevisionOffset,
                  {reinterpret_cast<const char*>(&revision), sizeof revision});
  rows_.NoteChange(row);
  Report(row, KeyFate::kWritten);
}

void Transaction::Report(const Row& row, KeyFate fate, bool gets_lifetime) {
  if (!rows_.reports_keys()) return;
  std::vector<KeyChange>& changes = rows_.events().changes;
  const int database = rows_.applied().places.DatabaseAt(DatabaseOf(row.key));
  const std::string_view key = UserKeyOf(row.key);
  KeyChange* const last = changes.size() > first_change_ ? &changes.back() : nullptr;
  if (last == nullptr || last->key != key || last->database != database || !last->events.empty()) {
    changes.push_back({.database = database,
                       .key = std::string(key),
                       .fate = fate,
                       .gets_lifetime = gets_lifetime});
    if (fate == KeyFate::kExpired) changes.back().events = {{'x', "expired"}};
    return;
  }
  // The same key again: the command has one event for all that it did to it.
  last->gets_lifetime |= gets_lifetime || fate == KeyFate::kGivenLifetime;
  if (fate == KeyFate::kRemoved) {
    last->fate = fate;
  } else if (last->fate == KeyFate::kRemoved) {
    last->fate = KeyFate::kWritten;
  }
}

void Transaction::Report(const Row& row, KeyEvent event) {
  if (!rows_.reports_keys()) return;
  rows_.events().changes.push_back(
      {.database = rows_.applied().places.DatabaseAt(DatabaseOf(row.key)),
       .key = std::string(UserKeyOf(row.key)),
       .events = {event}});
}

void Transaction::ErasePages(const Row& row) {
  const int database = DatabaseOf(row.key);
  const ValueHead head = ReadHead(row.bytes);
  if (head.tree != 0) rows_.EraseTree(database, head.tree, head.last_page);
  if (!head.has_members) return;
  Row& members = MembersOf(row);
  if (!members.exists()) return;
  const ValueHead second = ReadHead(members.bytes);
  if (second.tree != 0) rows_.EraseTree(database, second.tree, second.last_page);
  rows_.Edit(members).clear();
}

void Transaction::Delete(Row& row) {
  Remove(row, KeyFate::kRemoved);
}

void Transaction::Expire(Row& row) {
  Remove(row, KeyFate::kExpired);
}

void Transaction::ExpireFields(Row& row, UnixMillis now, std::size_t bytes_max) {
  const KeyEvent expired{'h', "hexpired"};
  FieldExpiry fields(rows_, row);
  rows_.CountExpiredFields(fields.CountDue(now));
  if (fields.AreAllDue(now)) {
    Expire(row);
    if (rows_.reports_keys()) rows_.events().changes.back().events = {expired, {'g', "del"}};
    return;
  }
  ValueHead head = ReadHead(row.bytes);
  if (head.HasDueFields(now)) Report(row, expired);
  // Also if clients see no change: a read tells by the revision whether its root is outdated.
  head.revision = rows_.applied().revision;
  WriteHead(rows_.Edit(row), head);
  fields.Expire(now, bytes_max);
}

void Transaction::Remove(Row& row, KeyFate fate) {
  RequireWrites();
  ErasePages(row);
  rows_.NoteChange(row);
  Report(row, fate);
  rows_.Edit(row).clear();
  std::uint64_t& count = rows_.applied().At(DatabaseOf(row.key)).key_count;
  SESHAT_CHECK(count > 0 || rows_.spans_shards());
  --count;
}

bool Transaction::Delete(std::string_view key) {
  Row* const row = Find(key);
  if (row == nullptr) return false;
  Delete(*row);
  return true;
}

void Transaction::SetExpiry(Row& row, UnixMillis expires_at) {
  RequireWrites();
  if (expires_at.value != 0 && expires_at <= expiry_time()) return Delete(row);
  ValueHead head = ReadHead(row.bytes);
  head.revision = rows_.applied().revision;
  head.expires_at = expires_at;
  WriteHead(rows_.Edit(row), head);
  Report(row, expires_at.value == 0 ? KeyFate::kMadeLasting : KeyFate::kGivenLifetime);
}

Row& Transaction::MembersOf(const Row& row) {
  return rows_.Find(
      RowKeyBuffer().OfRoot(RowKind::kMembers, DatabaseOf(row.key), UserKeyOf(row.key)));
}

void Transaction::Rename(Row& from, std::string_view key) {
  RequireWrites();
  CheckKeySize(key);
  const std::string bytes(from.bytes);
  std::string members;
  if (Row& row = MembersOf(from); row.exists()) members = std::exchange(rows_.Edit(row), {});
  const ValueHead head = ReadHead(bytes);
  Report(from, KeyFate::kRemoved);
  // The pages go with the root, so there is nothing to delete but the row.
  rows_.Edit(from).clear();
  --rows_.applied().At(DatabaseOf(from.key)).key_count;
  Row& to = Create(key, head.type, head.expires_at);
  rows_.Edit(to) = bytes;
  Touch(to);
  if (!members.empty()) rows_.Edit(MembersOf(to)) = std::move(members);
}

Row& Transaction::CreateLike(const Row& from, int place, std::string_view key) {
  const int here = std::exchange(place_, place);
  const ValueHead head = ReadHead(from.bytes);
  Row& to = Create(key, head.type, head.expires_at);
  place_ = here;
  return to;
}

void Transaction::Copy(const Row& from, int place, std::string_view key) {
  Row& to = CreateLike(from, place, key);
  CopyPages(from, to);
  Touch(to);
  if (const Row& members = MembersOf(from); members.exists()) CopyPages(members, MembersOf(to));
}

void Transaction::Move(Row& from, int place) {
  Row& to = CreateLike(from, place, UserKeyOf(from.key));
  MovePages(from, to);
  Touch(to);
  if (Row& members = MembersOf(from); members.exists()) MovePages(members, MembersOf(to));
  Delete(from);
}

// As CopyPages, but `from` may be left without pages.
void Transaction::MovePages(Row& from, Row& to) {
  ValueHead head = ReadHead(from.bytes);
  if (!rows_.CanMoveTree(head.last_page)) return CopyPages(from, to);
  head.tree = rows_.MoveTree(DatabaseOf(from.key), head.tree, DatabaseOf(to.key));
  WriteHead(rows_.Edit(to) = from.bytes, head);
  head.tree = 0;
  WriteHead(rows_.Edit(from), head);
}

// The root and what it has in pages of its own, under a new tree's number.
void Transaction::CopyPages(const Row& from, Row& to) {
  std::string& bytes = rows_.Edit(to);
  bytes = from.bytes;
  ValueHead head = ReadHead(bytes);
  if (head.tree == 0) return;
  const std::string prefix = TreePrefix(DatabaseOf(from.key), head.tree);
  std::vector<std::pair<std::uint64_t, std::string>> pages;
  std::uint64_t page_bytes = 0;
  // Page 0 is the digest of the others.
  const std::string first = PageRowKey(DatabaseOf(from.key), head.tree, 1);
  rows_.Scan(first, PrefixEnd(prefix), [&](std::string_view row_key, std::string_view page) {
    page_bytes += kElementOverheadBytes + page.size();
    budget().Require(2 * page_bytes);  // Edit will charge them
    pages.emplace_back(PageOfRow(row_key), page);
    return true;
  });
  head.tree = rows_.NewTree();
  WriteHead(bytes, head);
  for (auto& [number, page] : pages) {
    rows_.Edit(rows_.Find(PageRowKey(DatabaseOf(to.key), head.tree, number))) = std::move(page);
  }
}

AppliedState Transaction::ReadApplied() {
  const Row& applied = rows_.Find(kAppliedRowKey);
  if (!applied.exists()) return {};
  Result<AppliedState> state = DecodeAppliedState(applied.bytes);
  if (!state) throw StoreFailure{std::move(state).error()};
  return *std::move(state);
}

void Transaction::LoadApplied() {
  if (!options_.may_write && rows_.applied().index == LogIndex()) {
    const FeatureLevel level = rows_.applied().feature_level;
    rows_.applied() = ReadApplied();
    options_.now = std::max(options_.now, rows_.applied().clock);
    // An idle shard has no entry of the cluster's level yet.
    rows_.applied().feature_level = std::max(level, rows_.applied().feature_level);
  }
  SelectDatabase(options_.database);
}

void Transaction::SwapDatabases(int one, int other) {
  RequireWrites();
  // Which of the absent keys that clients watch are there now is not known: all count as changed.
  AbsentKeys(rows_).ForgetAll();
  rows_.SwapDatabases(one, other);
}

std::uint64_t Transaction::KeyCount() {
  // A script's reads see what it has written; only they take what is due as gone.
  const bool is_known = options_.may_write || options_.due_is_gone;
  const AppliedState applied = is_known ? rows_.applied() : ReadApplied();
  return applied.At(place_).ServedCount();
}

void Transaction::ScanKeys(const std::string& first, const std::string& end,
                           const std::function<bool(std::string_view, std::string_view)>& visit) {
  bool goes_on = true;
  for (const SlotRange& slots : rows_.applied().shard.foreign.Complement()) {
    const RowRange served = RowsOfSlots(RowKind::kValue, DatabaseOf(first), slots);
    if (!goes_on || served.end <= first || served.first >= end) continue;
    rows_.Scan(std::max(first, served.first), std::min(end, served.end),
               [&](std::string_view row_key, std::string_view row) {
                 return goes_on = visit(row_key, row);
               });
  }
}

Revision Transaction::Watch(std::string_view key) {
  if (const Row* const row = Find(key); row != nullptr) return ReadHead(row->bytes).revision;
  RequireWrites();
  // For the ChangeTable: a batch that has read the key might give it the revision returned here.
  rows_.Edit(FindStored(key));
  return AbsentKeys(rows_).Watch(place_, key);
}

bool Transaction::IsUnchanged(std::string_view key, Revision watched) {
  // Find would expire the fields, but outside of a command it has no new revision to give.
  if (const Row& stored = FindStored(key);
      stored.exists() && ReadHead(stored.bytes).HasDueFields(expiry_time())) {
    if (!options_.may_write) NoteDue(stored);
    return false;
  }
  if (const Row* const row = Find(key); row != nullptr) {
    return ReadHead(row->bytes).revision == watched;
  }
  return AbsentKeys(rows_).IsAbsentSince(place_, key, watched);
}

void Transaction::ForgetAbsence(std::string_view key) {
  AbsentKeys(rows_).Forget(place_, key);
}

void Transaction::Hold(std::size_t bytes, std::size_t elements) {
  // An element is allocated, and often hashed or sorted.
  constexpr std::uint64_t kStepsPerElement = 8;
  budget().AddWork(elements * kStepsPerElement);
  bytes += elements * kElementOverheadBytes;
  budget().Hold(bytes);
  held_bytes_ += bytes;
}

bool Transaction::Matches(std::string_view pattern, std::string_view text) {
  constexpr std::uint64_t kComparisonsPerStep = 32;
  const std::uint64_t linear_steps = 2 + (text.size() / 4);
  const std::uint64_t steps_max =
      std::min(budget().steps_left(), linear_steps + budget().pattern_steps_left()) + 1;
  const GlobMatch match =
      MatchGlob(pattern, text, LetterCase::kExact, steps_max * kComparisonsPerStep);
  budget().StepInPattern(match.comparisons / kComparisonsPerStep, linear_steps);
  return match.matches;
}

void Transaction::CountReply(std::size_t bytes, std::size_t elements) {
  reply_bytes_ += bytes;
  if (options_.other_reply_bytes + reply_bytes_ <= options_.reply_bytes_max) {
    return Hold(bytes, elements);
  }
  ThrowError(
      fmt::format("ERR the reply, with those sent along with it, would have more than {} bytes "
                  "(limits.client_output_hard_bytes_max)",
                  options_.reply_bytes_max));
}

Reply Transaction::CountedBulk(std::string_view bytes) {
  CountReply(bytes.size());
  return Reply::Bulk(std::string(bytes));
}

}  // namespace seshat
