#include "cut_rounds.h"

#include <algorithm>
#include <cstdint>
#include <cstdlib>

namespace seshat {

CutRounds::CutRounds(const std::vector<GroupId>& shards) {
  for (const GroupId shard : shards) shards_[shard] = {};
}

void CutRounds::OnFirstReport(NodeId from, std::span<const CutReplica> replicas) {
  if (state_ != State::kFirstRound) return;
  for (const CutReplica& replica : replicas) {
    const auto shard = shards_.find(replica.group);
    if (shard == shards_.end() || replica.last_index == LogIndex{}) continue;
    if (replica.term >= shard->second.first.term) shard->second = {replica, from};
  }
  const auto has_leader = [](const auto& shard) { return shard.second.leader != kNoNode; };
  if (std::ranges::all_of(shards_, has_leader)) state_ = State::kSecondRound;
}

void CutRounds::OnSecondReport(NodeId from, std::span<const CutReplica> replicas) {
  if (state_ != State::kSecondRound) return;
  for (const CutReplica& replica : replicas) {
    const auto found = shards_.find(replica.group);
    if (found == shards_.end()) continue;
    Shard& shard = found->second;
    if (from == shard.leader) {
      if (replica.term != shard.first.term || replica.last_index == LogIndex{}) {
        state_ = State::kLeaderChanged;
        return;
      }
      if (replica.last_index != shard.first.last_index) {
        state_ = State::kLogGrew;
        return;
      }
    }
    // A higher term alone proves nothing: it may be that of a replica that was removed.
    if (replica.term <= shard.first.term) shard.confirmed_by.insert(from);
  }
  const auto is_confirmed = [](const auto& shard) { return shard.second.IsConfirmed(); };
  if (std::ranges::all_of(shards_, is_confirmed)) state_ = State::kValid;
}

bool CutRounds::Shard::IsConfirmed() const {
  const auto has_confirmed = [this](NodeId node) { return confirmed_by.contains(node); };
  return has_confirmed(leader) && first.configuration.HasQuorum(has_confirmed);
}

std::map<GroupId, CutPosition> CutRounds::Positions() const {
  std::map<GroupId, CutPosition> positions;
  for (const auto& [group, shard] : shards_) {
    positions[group] = {shard.first.last_index, shard.first.term};
  }
  return positions;
}

UnixMillis ChooseCutTime(UnixMillis own, std::vector<UnixMillis> clocks, UnixMillis group_time) {
  constexpr std::int64_t kSkewMsMax = 1000;  // more than a report can take
  std::ranges::sort(clocks);
  const UnixMillis median =
      std::ranges::min(clocks[(clocks.size() - 1) / 2], clocks[clocks.size() / 2], {},
                       [&](UnixMillis time) { return std::abs(time.value - group_time.value); });
  return std::abs(own.value - median.value) <= kSkewMsMax ? own : median;
}

}  // namespace seshat
