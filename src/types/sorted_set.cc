#include "seshat/types/sorted_set.h"

#include <algorithm>
#include <bit>
#include <utility>

#include "seshat/base/big_endian.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/key_layout.h"

namespace seshat {
namespace {

// Redis's default limits for its small encoding, which OBJECT ENCODING tells clients.
constexpr std::uint64_t kSmallSortedSetCountMax = 128;
constexpr std::size_t kSmallMemberBytesMax = 64;

constexpr std::size_t kScoreBytes = 8;
constexpr std::uint64_t kSignBit = std::uint64_t{1} << 63;

// A number that is in the order of the scores. There is one zero: -0 is 0.
std::uint64_t OrderOf(double score) {
  const auto bits = std::bit_cast<std::uint64_t>(score + 0.0);
  return (bits & kSignBit) != 0 ? ~bits : bits | kSignBit;
}

// `key` is from the store, and begins with such a number.
double ScoreOf(std::string_view key) {
  if (key.size() < kScoreBytes) ThrowCorruption("a member of a sorted set has no score");
  const std::uint64_t order = ReadBigEndian64(key);
  return std::bit_cast<double>((order & kSignBit) != 0 ? order & ~kSignBit : ~order);
}

std::string_view MemberOf(std::string_view key) {
  return key.substr(std::min(kScoreBytes, key.size()));
}

std::string KeyOf(double score, std::string_view member) {
  std::string key;
  key.reserve(kScoreBytes + member.size());
  AppendBigEndian64(key, OrderOf(score));
  return key.append(member);
}

Row& CreateSet(Transaction& txn, std::string_view key) {
  Row& row = txn.Create(key, ValueType::kSortedSet);
  Tree::AddRoot(txn.rows(), row, Order::kBytes);
  return row;
}

}  // namespace

SortedSet::SortedSet(Transaction& txn, std::string_view key) : txn_(txn), key_(key) {
  if (Row* const row = txn.Find(key, ValueType::kSortedSet); row != nullptr) Open(*row);
}

void SortedSet::Open(Row& row) {
  row_ = &row;
  scores_.emplace(txn_.rows(), DatabaseOf(row.key), row);
  is_large_ = ReadHead(row.bytes).has_members;
}

void SortedSet::Store(Transaction& txn, std::string_view key,
                      const std::vector<ScoredMember>& set) {
  if (set.empty()) {
    txn.event_names().removal = "del";
    txn.Delete(key);
    return;
  }
  CreateSet(txn, key);
  SortedSet stored(txn, key);
  for (const ScoredMember& scored : set) stored.Put(scored.member, scored.score, std::nullopt);
}

Tree SortedSet::Members() {
  Row& row = txn_.MembersOf(*row_);
  if (!HasSoundHead(row.bytes)) ThrowCorruption("a sorted set has no row for its members");
  return {txn_.rows(), DatabaseOf(row.key), row};
}

std::optional<double> SortedSet::Score(std::string_view member) {
  if (row_ == nullptr) return std::nullopt;
  if (is_large_) {
    const Place place = Members().Find(member);
    return place.found() ? std::optional(ScoreOf(place.value())) : std::nullopt;
  }
  for (Place place = scores_->At(0); place.found(); scores_->Next(place)) {
    if (MemberOf(place.key()) == member) return ScoreOf(place.key());
  }
  return std::nullopt;
}

std::optional<std::uint64_t> SortedSet::Rank(std::string_view member) {
  const std::optional<double> score = Score(member);
  if (!score) return std::nullopt;
  return scores_->Rank(scores_->Find(KeyOf(*score, member)));
}

std::uint64_t SortedSet::CountBelow(double score, bool and_equal) {
  if (row_ == nullptr) return 0;
  std::string key;
  AppendBigEndian64(key, OrderOf(score) + (and_equal ? 1 : 0));
  return scores_->Rank(scores_->Seek(key));
}

std::uint64_t SortedSet::CountBelow(std::string_view member, bool and_equal) {
  std::uint64_t low = 0;
  std::uint64_t high = Count();
  // If all scores are equal, as ranges by member intend, the keys are in the order of the members.
  if (high > kSmallSortedSetCountMax && txn_.rows().AtLevel(kFeatureLevelKeptReplies)) {
    const double score = ScoreOf(scores_->At(0).key());
    if (score == ScoreOf(scores_->At(high - 1).key())) {
      const std::string key = KeyOf(score, member) + std::string(and_equal ? 1 : 0, '\0');
      return scores_->Rank(scores_->Seek(key));
    }
  }
  while (low < high) {
    const std::uint64_t middle = low + (high - low) / 2;
    const Place place = scores_->At(middle);
    const std::string_view other = MemberOf(place.key());
    if (other < member || (and_equal && other == member)) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return low;
}

void SortedSet::Visit(RankRange ranks, Direction direction,
                      const std::function<bool(std::string_view, double)>& visit) {
  if (ranks.size() == 0) return;
  const bool ascending = direction == Direction::kAscending;
  Place place = scores_->At(ascending ? ranks.begin : ranks.end - 1);
  for (std::uint64_t left = ranks.size(); left > 0; --left) {
    const std::string_view key = place.key();
    if (!visit(MemberOf(key), ScoreOf(key))) return;
    ascending ? scores_->Next(place) : scores_->Previous(place);
  }
}

std::uint64_t SortedSet::Scan(std::uint64_t cursor, std::uint64_t count,
                              const std::function<void(std::string_view, double)>& visit) {
  if (is_large_) {
    Tree members = Members();
    return ScanTree(members, cursor, count,
                    [&](const Place& place) { visit(place.key(), ScoreOf(place.value())); });
  }
  Visit({0, Count()}, Direction::kAscending, [&](std::string_view member, double score) {
    visit(member, score);
    return true;
  });
  return 0;
}

void SortedSet::AppendTo(std::vector<Reply>& reply, RankRange ranks, Direction direction,
                         bool with_scores) {
  Visit(ranks, direction, [&](std::string_view member, double score) {
    txn_.CountReply(member.size(), with_scores ? 2 : 1);
    reply.push_back(Reply::Bulk(std::string(member)));
    if (with_scores) reply.push_back(Reply::Double(score));
    return true;
  });
}

void SortedSet::Put(std::string_view member, double score, std::optional<double> old_score) {
  if (row_ == nullptr) Open(CreateSet(txn_, key_));
  txn_.Touch(*row_);
  const bool fits =
      old_score || (Count() < kSmallSortedSetCountMax && member.size() <= kSmallMemberBytesMax);
  if (!is_large_ && !fits) AddMembers();
  const std::string key = KeyOf(score, member);
  if (old_score) scores_->Erase(KeyOf(*old_score, member));
  scores_->Set(key, {});
  if (is_large_) Members().Set(member, std::string_view(key).substr(0, kScoreBytes));
}

// The set stays large, whatever is removed from it.
void SortedSet::AddMembers() {
  Row& row = txn_.MembersOf(*row_);
  ValueHead head = ReadHead(row_->bytes);
  WriteHead(txn_.rows().Edit(row), {.type = head.type, .revision = head.revision});
  Tree::AddRoot(txn_.rows(), row, Order::kHashed);
  head.has_members = true;
  WriteHead(txn_.rows().Edit(*row_), head);
  is_large_ = true;
  for (Place place = scores_->At(0); place.found(); scores_->Next(place)) {
    Members().Set(MemberOf(place.key()), place.key().substr(0, kScoreBytes));
  }
}

bool SortedSet::Remove(std::string_view member) {
  const std::optional<std::uint64_t> rank = Rank(member);
  if (rank) Remove({*rank, *rank + 1});
  return rank.has_value();
}

void SortedSet::Remove(RankRange ranks) {
  if (ranks.size() == 0) return;
  if (ranks.size() == Count()) {
    txn_.Delete(*std::exchange(row_, nullptr));
    return;
  }
  txn_.Touch(*row_);
  // The order of the removals decides the layout of the pages.
  if (ranks.size() == 1 || !txn_.rows().AtLevel(kFeatureLevelKeptReplies)) {
    return RemoveOneByOne(ranks);
  }
  if (is_large_) {
    Tree members = Members();
    Visit(ranks, Direction::kAscending, [&](std::string_view member, double) {
      members.Erase(member);
      return true;
    });
  }
  scores_->EraseRange(ranks.begin, ranks.end);
}

void SortedSet::RemoveOneByOne(RankRange ranks) {
  for (std::uint64_t left = ranks.size(); left > 0; --left) {
    Place place = scores_->At(ranks.begin);
    if (is_large_) Members().Erase(MemberOf(place.key()));
    scores_->Erase(std::move(place));
  }
}

}  // namespace seshat
