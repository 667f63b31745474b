// Where things lie in a data group's kv family. The first byte of a row's key is its kind.
//
//   0x01  database, slot (2 bytes), hash (4), the user's key  -> a value or a collection's root
//   0x02  database, slot (2 bytes), hash (4), the user's key  -> a collection's second root
//   0x03  database, tree (8 bytes), page (8 bytes)            -> a page of a large value
//   0x04  database, expiry (8 bytes, ms), slot, user's key    -> empty
//   0xFF  0xFF, a name                                        -> the group's own rows
//
// Numbers are big-endian, so that byte order is their order. The database comes before the slot, so
// that it is one range of each kind; it is the place that SWAPDB or FLUSHDB has given it
// (applied_state.h). The hash, the low 32 bits of XXH3 of the user's key, makes places that SCAN
// can go on from, however many keys share a slot. It knows bytes of keys only, never of values.
// Source: docs/design.md#rows.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/big_endian.h"
#include "seshat/base/error.h"
#include "seshat/base/slot_set.h"
#include "seshat/base/time.h"

namespace seshat {

// SELECT 0 to 15, as in a single Redis.
inline constexpr int kDatabaseCount = 16;
// The numbers that rows can have for their database. FLUSHDB moves a database to another place of
// the same base, and no two databases share a base.
inline constexpr int kPlaceCount = 15 * kDatabaseCount;
constexpr int BaseOfPlace(int place) {
  return place % kDatabaseCount;
}

enum class RowKind : std::uint8_t { kValue = 1, kMembers = 2, kPage = 3, kExpiry = 4 };

inline constexpr std::string_view kGroupRowPrefix{"\xff\xff"};
// Behind every row, for a scan of all of them.
inline constexpr std::string_view kRowsEnd{"\xff\xff\xff"};
inline constexpr std::string_view kAppliedRowKey{
    "\xff\xff"
    "applied"};
// The absent keys that clients watch (transaction.h).
inline constexpr std::string_view kWatchedRowKey{
    "\xff\xff"
    "watched"};
// Behind it the number of a session: the replies that are kept for it (sessions.h).
inline constexpr std::string_view kSessionRowPrefix{
    "\xff\xff"
    "session"};
// Followed by a session and a number: the large replies of the stage that begins with that number.
// The row with this key alone holds the total size of those that belong to clients' sessions.
inline constexpr std::string_view kStageRepliesRowPrefix{
    "\xff\xff"
    "replies"};
// Followed by the number of a blocked client: its reply, until its node has confirmed it.
inline constexpr std::string_view kServedRowPrefix{
    "\xff\xff"
    "served"};

// Behind it a number: a client that waits (waiting_clients.h).
inline constexpr std::string_view kWaitingRowPrefix{
    "\xff\xff"
    "waiting"};
// Behind it the row key of a value that clients wait for.
inline constexpr std::string_view kQueueRowPrefix{
    "\xff\xff"
    "queue"};
// The other rows of the index of blocked clients (wait_queues.h).
inline constexpr std::string_view kBlockedRowPrefix{
    "\xff\xff"
    "blocked"};
// Behind it the name of a script that was loaded, or of a library of functions (script_round.h).
inline constexpr std::string_view kScriptRowPrefix{
    "\xff\xff"
    "script"};
inline constexpr std::string_view kLibraryRowPrefix{
    "\xff\xff"
    "library"};
// Behind it the name of a user: his rules, as the service writes them (user_rules.h).
inline constexpr std::string_view kUserRowPrefix{
    "\xff\xff"
    "user"};

// Behind it the id of a transaction across shards: what the other shards are to write.
inline constexpr std::string_view kDecisionRowPrefix{
    "\xff\xff"
    "decision"};
// The term and number (8 bytes each) of the last batch that the home has decided or aborted.
inline constexpr std::string_view kFenceRowKey{
    "\xff\xff"
    "fence"};
// Followed by the id of a bundle: the commands of its parked part, and their replies so far.
inline constexpr std::string_view kPartRowPrefix{
    "\xff\xff"
    "part"};
// The trees that open transactions have sent ahead of their decisions (message StagedTrees).
inline constexpr std::string_view kStagedRowKey{
    "\xff\xff"
    "staged"};
// The numbers of waiting clients that a lock or a new term has kept from being served.
inline constexpr std::string_view kDeferredRowKey{
    "\xff\xff"
    "deferred"};

// Followed by the TreePrefix of a moved tree. The value is one byte: the place of the tree's root.
inline constexpr std::string_view kMovedTreeRowPrefix{
    "\xff\xff"
    "moved"};

// All rows of a kind in a database begin with this. Pre: 0 <= database < kPlaceCount.
std::string RowPrefix(RowKind kind, int database);
// Of a row of any of these kinds.
inline RowKind KindOf(std::string_view row_key) {
  return static_cast<RowKind>(row_key[0]);
}
inline int DatabaseOf(std::string_view row_key) {
  return static_cast<unsigned char>(row_key[1]);
}
// The user's key in a row of kValue or kMembers.
inline std::string_view UserKeyOf(std::string_view row_key) {
  return row_key.substr(8);
}
inline Slot SlotOfRow(std::string_view row_key) {
  return Slot(ReadBigEndian16(row_key.substr(2)));
}
// Of a row of kPage.
inline std::uint64_t TreeOfRow(std::string_view row_key) {
  return ReadBigEndian64(row_key.substr(2));
}
inline std::uint64_t PageOfRow(std::string_view row_key) {
  return ReadBigEndian64(row_key.substr(10));
}
// The same row in another database.
std::string InDatabase(std::string_view row_key, int database);
// Whether it is the well-formed key of a row of kValue or kMembers, in a database that SELECT
// knows.
bool IsRootKey(std::string_view row_key);
// The slot of all users' keys that begin so. Nothing: `prefix` has no whole hash tag.
std::optional<Slot> SlotOfPrefix(std::string_view prefix);

struct RowRange {
  std::string first = {};
  std::string end = {};  // exclusive
};
// Pre: kind is kValue or kMembers.
RowRange RowsOfSlots(RowKind kind, int database, SlotRange slots);

// Behind all keys that begin with `prefix`. Pre: it has a byte below 0xFF.
std::string PrefixEnd(std::string_view prefix);

// The row of a user's key. Pre: kind is kValue or kMembers.
std::string ValueRowKey(RowKind kind, int database, std::string_view user_key);
// The same, in a buffer that is used again.
void AssignValueRowKey(std::string& row_key, RowKind kind, int database, std::string_view user_key);

// A root names its tree by a number. MOVE leaves the pages of a large tree in their place; the
// highest byte of the number is then that place plus one, and the tree is called moved.
inline constexpr int kTreeNumberBits = 56;
inline bool IsMovedTree(std::uint64_t tree) {
  return tree >> kTreeNumberBits != 0;
}
// How a root in place `to` names the tree that a root in place `from` names `tree`.
std::uint64_t TreeAfterMove(int from, std::uint64_t tree, int to);
// A page of a tree or of a long string. Page 0 is the digest of the others (keyspace.h).
std::string PageRowKey(int database, std::uint64_t tree, std::uint64_t page);
// Another page of the tree that has the row `page_key`.
std::string SiblingPageKey(std::string_view page_key, std::uint64_t page);
// The rows of one tree begin with this.
std::string TreePrefix(int database, std::uint64_t tree);
// The row that says when a key is due. Pre: expires_at.value >= 0.
std::string ExpiryRowKey(int database, UnixMillis expires_at, std::string_view user_key);

// ValueRowKey and PageRowKey for a lookup. Only a long key takes an allocation.
// Threads: owned by its user. Lifetime: a key is valid until the buffer's next call or its end.
class RowKeyBuffer {
 public:
  RowKeyBuffer() {}  // a defaulted one would have a temporary filled with zeros

  std::string_view OfRoot(RowKind kind, int database, std::string_view user_key);
  std::string_view OfPage(int database, std::uint64_t tree, std::uint64_t page);

 private:
  std::array<char, 128> short_key_;
  std::string long_key_;
};

// The parts of a row key. Which ones there are depends on the kind.
// Lifetime: `user_key` lies in the parsed row key.
struct RowKeyParts {
  RowKind kind = RowKind::kValue;
  int database = 0;
  std::string_view user_key = {};  // kValue, kMembers, kExpiry
  UnixMillis expires_at = {};      // kExpiry
  std::uint64_t tree = 0;          // kPage
  std::uint64_t page = 0;          // kPage
};

// Errors: kCorruption, naming the row, when it is of no known kind, too short, or under another
// slot or hash than its user key's.
Result<RowKeyParts> ParseRowKey(std::string_view row_key);

// A row key for messages: printable characters as they are, others as \xNN, cut after 64 bytes.
std::string PrintableKey(std::string_view key);

}  // namespace seshat
