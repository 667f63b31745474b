// SortedSet: what a key has as a sorted set: members, each with a score, ordered by both.
//
// The key's row is a tree of scores and members. A small set is only that, and a member is searched
// from its beginning. A large one has a second tree, from member to score, in a row of its own.
// Both count, so ranks cost as little as members. What commands say about it is not known here.
// Source: docs/design.md#rows.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/keyspace/transaction.h"
#include "seshat/keyspace/tree.h"
#include "seshat/resp/reply.h"

namespace seshat {

struct ScoredMember {
  std::string member = {};
  double score = 0;
};

// The ranks [begin, end). The lowest score has rank 0.
struct RankRange {
  std::uint64_t begin = 0;
  std::uint64_t end = 0;

  std::uint64_t size() const { return begin < end ? end - begin : 0; }
};

// Threads: owned by its user. Lifetime: must not outlive its transaction. No other command, and no
// other SortedSet, changes the key meanwhile.
class SortedSet {
 public:
  // Throws WRONGTYPE. A key that does not exist is an empty set.
  SortedSet(Transaction& txn, std::string_view key);

  // A new set in the place of what `key` has. Without members, the key is gone.
  static void Store(Transaction& txn, std::string_view key, const std::vector<ScoredMember>& set);

  // Whether it ever had more than 128 members, or one of more than 64 bytes.
  bool is_large() const { return is_large_; }
  std::uint64_t Count() const { return row_ == nullptr ? 0 : scores_->Count(); }
  std::optional<double> Score(std::string_view member);
  std::optional<std::uint64_t> Rank(std::string_view member);
  // How many members have a lower score than `score`; with `and_equal`, also those that have it.
  std::uint64_t CountBelow(double score, bool and_equal);
  // The same by the members' bytes, for sets in which these ascend: all have one score, or each has
  // a higher one than the one before.
  std::uint64_t CountBelow(std::string_view member, bool and_equal);

  // Calls `visit` for each member in `ranks` until it returns false. `visit` changes nothing.
  // Pre: ranks.end <= Count().
  void Visit(RankRange ranks, Direction direction,
             const std::function<bool(std::string_view member, double score)>& visit);
  // Appends the members in `ranks` to what a command replies, each followed by its score if wanted.
  void AppendTo(std::vector<Reply>& reply, RankRange ranks, Direction direction, bool with_scores);

  // Calls `visit` for about `count` members, from where `cursor` stands: 0 is the beginning.
  // Returns the cursor to go on with; 0: that was all. Small sets come at once.
  std::uint64_t Scan(std::uint64_t cursor, std::uint64_t count,
                     const std::function<void(std::string_view member, double score)>& visit);

  // Pre: `old_score` is what Score(member) returned; `score` is a number. `member` lies in no row.
  void Put(std::string_view member, double score, std::optional<double> old_score);
  bool Remove(std::string_view member);  // true: it was there
  void Remove(RankRange ranks);          // Pre: ranks.end <= Count()

 private:
  void Open(Row& row);
  Tree Members();
  void AddMembers();
  void RemoveOneByOne(RankRange ranks);

  Transaction& txn_;
  const std::string_view key_;
  Row* row_ = nullptr;          // null: there is no such key
  std::optional<Tree> scores_;  // its keys are scores with members
  bool is_large_ = false;       // it has Members(), too
};

}  // namespace seshat
