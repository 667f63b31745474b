// Transaction: what a command sees of the keys, whatever runs it: a read on the spot, a log entry,
// EXEC.
//
// It knows keys, their types and lifetimes; what is inside a value is for string_value.h, hash.h
// and sorted_set.h. Errors need not be passed on: what stops a command is thrown (command_stops.h).
// So a command first finds out all that can be wrong, then changes something.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "seshat/base/ids.h"
#include "seshat/base/random.h"
#include "seshat/base/time.h"
#include "seshat/keyspace/encoding_limits.h"
#include "seshat/keyspace/keyspace.h"
#include "seshat/keyspace/redis_level.h"
#include "seshat/keyspace/replicated_limits.h"
#include "seshat/keyspace/value.h"

namespace seshat {

class ChangeTable;

struct TransactionOptions {
  int database = 0;     // as SELECT knows it
  UnixMillis now = {};  // the entry's time; of a read, the time that came with its permission
  ReplicatedLimits limits = {};
  bool may_write = false;
  bool due_is_gone = false;       // a read that neither waits for an expiry nor applies it
  bool has_waited = false;        // a blocking command: its key has changed since it found nothing
  std::uint64_t random_seed = 0;  // a read's; writes have that of their revision
  // What the values in replies may take together; more is an error reply. The replies that are sent
  // along with this one have `other_reply_bytes` already.
  std::size_t reply_bytes_max = std::size_t{256} << 20;
  std::size_t other_reply_bytes = 0;
  EncodingLimits encodings = {};         // for OBJECT ENCODING only
  const ChangeTable* changes = nullptr;  // of the replica, in a read that validates
};

// Threads: owned by its user. Lifetime: must not outlive its keyspace.
class Transaction {
 public:
  Transaction(Keyspace& rows, const TransactionOptions& options)
      : rows_(rows),
        options_(options),
        place_(rows.applied().places.PlaceOf(options.database)),
        random_(rows.applied().revision.value() + options.random_seed),
        first_change_(rows.events().changes.size()) {}
  ~Transaction() { budget().Release(held_bytes_); }
  Transaction(const Transaction&) = delete;
  Transaction& operator=(const Transaction&) = delete;

  UnixMillis now() const { return options_.now; }
  // Keys and fields are due up to this time: now(), or 0 while expiry is held.
  UnixMillis expiry_time() const { return rows_.applied().holds_expiry ? UnixMillis() : now(); }
  // now() and all stored times are stamps. Convert each absolute time that a client gives or gets.
  UnixMillis ToWall(UnixMillis stamp) const {
    return ShiftTime(stamp, rows_.applied().clock_offset_ms);
  }
  UnixMillis ToStamp(UnixMillis wall) const {
    return ShiftTime(wall, -rows_.applied().clock_offset_ms);
  }
  const ReplicatedLimits& limits() const { return options_.limits; }
  const EncodingLimits& encodings() const { return options_.encodings; }
  const ChangeTable* changes() const { return options_.changes; }
  // The place of the selected database (applied_state.h).
  int place() const { return place_; }
  int PlaceOf(int database) const { return rows_.applied().places.PlaceOf(database); }
  void SelectDatabase(int database) { place_ = PlaceOf(database); }
  void SelectPlace(int place) { place_ = place; }
  // For a read, whose keyspace does not know places, slots and locks: looks them up.
  void LoadApplied();
  void SwapDatabases(int one, int other);
  Keyspace& rows() { return rows_; }
  // False: every command has the options, replies and effects of Redis 7.0.
  bool IsRedis74() const { return rows_.AtLevel(kFeatureLevelRedis74); }
  // In writes the same numbers on every replica.
  Random& random() { return random_; }

  // The key's row, or null when there is none. One that is due counts as gone, and so does a hash
  // whose fields are all due.
  // The second one throws WRONGTYPE when the key has another type.
  Row* Find(std::string_view key);
  Row* Find(std::string_view key, ValueType type);
  // Find for a hash, except that a read leaves due fields to the caller. So only those reads wait
  // whose result depends on such a field.
  Row* FindHash(std::string_view key);
  // A read is about to take the key, or fields of it, as expired. Throws KeyDue, unless it may.
  void NoteDue(const Row& row);
  // Whether a key that a client waits for has come to be of another type. It then waits on.
  bool IsPassedOver(std::string_view key, ValueType type);
  bool may_write() const { return options_.may_write; }
  bool has_waited() const { return options_.has_waited; }
  // How many of these calls found a key, and how many none.
  std::uint64_t hits() const { return hits_; }
  std::uint64_t misses() const { return misses_; }

  // Throws NeedsLog in a read: the command then runs anew, as a log entry. Call it before the first
  // change, where a command that is flagged as a read may have to write.
  void RequireWrites() const;
  // Throws an error reply when a key is too long to be created. Create does so itself; who creates
  // several keys asks first for all of them.
  void CheckKeySize(std::string_view key) const;
  // Throws an error reply when an argument or an element exceeds limits().value_bytes_max.
  void CheckValueSize(std::string_view value) const;
  // A new value in the place of what the key had. Its row has a head and nothing behind it.
  Row& Create(std::string_view key, ValueType type, UnixMillis expires_at = {});
  // Gives the row's key the revision of this command. Call it with every change of a value.
  void Touch(Row& row);
  void Delete(Row& row);
  bool Delete(std::string_view key);  // false: there was none
  void Expire(Row& row);              // the same, because it is due
  // Expires all fields of a hash that are due at `now`, and the key if none is left. Removes about
  // `bytes_max` of expired fields from its rows. Pre: it has field TTLs.
  void ExpireFields(Row& row, UnixMillis now, std::size_t bytes_max);
  // A command whose keyspace events depend on its options sets these before its first change.
  EventNames& event_names() { return event_names_; }
  // Tells who listens to keyspace events of something beside the command's own event.
  void Report(const Row& row, KeyEvent event);
  // 0: never. A time that has passed removes the key.
  void SetExpiry(Row& row, UnixMillis expires_at);
  // The root of the second tree of a sorted set or a hash. Empty if it has none.
  Row& MembersOf(const Row& row);
  // Gives `from`'s value and lifetime to `key`, in the place of what is there. `from` is gone.
  // Costs the same for every size, within one shard. Pre: they are not the same key.
  void Rename(Row& from, std::string_view key);
  // The same, but `from` stays, and every page is copied. `key` may be in another database.
  void Copy(const Row& from, int place, std::string_view key);
  // Gives `from` to another database, at a cost that is bounded for every size, within one shard.
  void Move(Row& from, int place);

  std::uint64_t KeyCount();  // of the selected database
  // As Keyspace::Scan, over values of one database, without those in foreign slots.
  void ScanKeys(const std::string& first, const std::string& end,
                const std::function<bool(std::string_view row_key, std::string_view row)>& visit);

  // WATCH: a number that a later IsUnchanged(key, number) compares with. A change of the key makes
  // them differ, also when it was absent, came to be and is gone again.
  Revision Watch(std::string_view key);
  bool IsUnchanged(std::string_view key, Revision watched);
  void ForgetAbsence(std::string_view key);  // the key has come to be

  // Counts bytes of values that the reply will have; past the limit it throws an error reply.
  // It also calls Hold.
  void CountReply(std::size_t bytes, std::size_t elements = 1);
  // A bulk reply with these bytes, counted by CountReply.
  Reply CountedBulk(std::string_view bytes);
  std::size_t reply_bytes() const { return reply_bytes_; }
  // Charges memory that the command keeps until it ends, such as the elements of an intermediate
  // result. Call it for whatever can be larger than the request. Throws OverBudget.
  void Hold(std::size_t bytes, std::size_t elements = 1);
  CommandBudget& budget() { return rows_.budget(); }
  // MatchesGlob within the budget, because its time is quadratic at worst. Throws OverBudget.
  bool Matches(std::string_view pattern, std::string_view text);

 private:
  Row& FindStored(std::string_view key);  // due or not
  Row* FindLive(std::string_view key, bool leaves_due_fields);
  AppliedState ReadApplied();  // in a read
  // Removes what a value has in other rows than its own.
  void ErasePages(const Row& row);
  Row& CreateLike(const Row& from, int place, std::string_view key);
  void CopyPages(const Row& from, Row& to);
  void MovePages(Row& from, Row& to);
  void Remove(Row& row, KeyFate fate);
  void Report(const Row& row, KeyFate fate, bool gets_lifetime = false);

  Keyspace& rows_;
  TransactionOptions options_;
  int place_;
  Random random_;
  const std::size_t first_change_;  // of this command, among the keyspace's events
  EventNames event_names_;
  std::size_t reply_bytes_ = 0;
  std::size_t held_bytes_ = 0;
  std::uint64_t hits_ = 0;
  std::uint64_t misses_ = 0;
};

}  // namespace seshat
