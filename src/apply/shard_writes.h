// Rows that other nodes send to a shard: how they are checked and stored.
#pragma once

#include <cstddef>
#include <cstdint>
#include <set>
#include <string>
#include <string_view>

#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/transaction.h"
#include "seshat/ports/read_ahead.h"
#include "seshat/v1/shard.pb.h"

namespace seshat {

inline Reply Accepted(bool is_accepted) {
  return Reply::Integer(is_accepted ? 1 : 0);
}

// These three throw an error reply. Call them before anything changes.
inline void RequireSound(bool is_sound) {
  if (!is_sound) ThrowError("ERR another node's request is malformed");
}
template <typename Message>
Message Parsed(std::string_view bytes) {
  Message message;
  RequireSound(message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())));
  return message;
}
void CheckWrite(const v1::ShardWrite& write);

// For a loop that calls FindRoot for each of these messages.
template <typename Roots>
RowReadAhead ReadRootsAhead(const Transaction& txn, const Roots& roots) {
  return {static_cast<std::size_t>(roots.size()), [&](const DiskWait& /*wait*/, std::size_t i) {
            const std::string& row_key = roots[static_cast<int>(i)].row_key();
            return IsRootKey(row_key) ? InDatabase(row_key, txn.PlaceOf(DatabaseOf(row_key)))
                                      : row_key;
          }};
}
DatabaseState& DatabaseAt(Keyspace& rows, int place);
// `row_key` has the database as SELECT knows it.
Row& FindRoot(Transaction& txn, std::string_view row_key);
// The trees that the roots of `write` take over.
std::set<std::uint64_t> TreesTakenBy(const v1::ShardWrite& write);
// It removes the row's former tree, unless that is one of `taken`. Pre: IsSoundRoot(root).
void PutRoot(Keyspace& rows, Row& row, const v1::Root& root,
             const std::set<std::uint64_t>& taken = {});
// Pre: CheckWrite(write).
void ApplyWrite(Transaction& txn, const v1::ShardWrite& write);

// --- The pages of large values, which travel ahead of a decision (staged_trees.cc).

// Replies with the number of the tree, or 0 if `id` does not hold its lock.
Reply StagePages(Transaction& txn, const TransactionId& id, const v1::StagedPages& staged);
// The transaction has ended. Removes its trees, except those that `applied` has taken.
void EndStaging(Keyspace& rows, const TransactionId& id, const v1::ShardWrite& applied);

}  // namespace seshat
