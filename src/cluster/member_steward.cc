#include "member_steward.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <iterator>
#include <tuple>
#include <utility>

#include "seshat/cluster/shard_host.h"
#include "seshat/cluster/system_state_machine.h"

namespace seshat {
namespace {

constexpr int kRounds = 2;
// On overloaded machines no round is quick. A drain must end there, too.
constexpr int kSlowRounds = 20;

bool Has(const std::vector<NodeId>& nodes, NodeId node) {
  return std::ranges::binary_search(nodes, node);
}

MembersStep ChangeTo(const Configuration& present) {
  return {
      .kind = MembersStep::Kind::kChange, .voters = present.voters, .learners = present.learners};
}

void Insert(std::vector<NodeId>& nodes, NodeId node) {
  nodes.insert(std::ranges::upper_bound(nodes, node), node);
}

constexpr std::uint64_t kLagMax = 1000;  // entries
// After a failure; and after a command, until this node has applied it too.
constexpr Duration kStewardPause = std::chrono::milliseconds(200);
// For new leaderships of shards, while the map asks for no change.
constexpr Duration kSettledScanInterval = std::chrono::seconds(1);

// Who comes first when voters are chosen.
enum class VoterRank { kVoter, kLearner, kSilentVoter, kUnfit };

VoterRank RankOf(NodeId node, const CoreStatus& status, MonotonicTime silent_since) {
  if (node == status.id) return VoterRank::kVoter;
  const auto follower = std::ranges::find(status.followers, node, &FollowerStatus::id);
  if (follower == status.followers.end()) return VoterRank::kUnfit;
  if (status.configuration.IsVoter(node)) {
    return follower->last_contact > silent_since ? VoterRank::kVoter : VoterRank::kSilentVoter;
  }
  return follower->recently_active ? VoterRank::kLearner : VoterRank::kUnfit;
}

bool HasActiveMajority(const std::vector<NodeId>& voters, const CoreStatus& status) {
  const auto active = std::ranges::count_if(status.followers, [&](const FollowerStatus& follower) {
    return follower.recently_active && Has(voters, follower.id);
  });
  return 2 * (active + (Has(voters, status.id) ? 1 : 0)) > std::ssize(voters);
}

// The voter that leaves in the same change in which `learner` is promoted. kNoNode: none does.
NodeId VoterReplacedBy(NodeId learner, const WantedMembers& wanted, const CoreStatus& status) {
  const std::vector<NodeId>& voters = status.configuration.voters;
  // With fewer than three voters no zone may fail anyway, and the leader may have no successor.
  if (wanted.zones.CountZones() == 0 || voters.size() < 3 || voters.size() < wanted.voters.size()) {
    return kNoNode;
  }
  // It is not empty, because `learner` is wanted and is not one of `voters`.
  std::vector<NodeId> unwanted;
  std::ranges::set_difference(voters, wanted.voters, std::back_inserter(unwanted));
  return std::ranges::min(unwanted, {}, [&](NodeId node) {
    const auto follower = std::ranges::find(status.followers, node, &FollowerStatus::id);
    const bool is_active = follower == status.followers.end() || follower->recently_active;
    return std::tuple(is_active, wanted.zones.CostOfMove(voters, node, learner), node == status.id);
  });
}

}  // namespace

WantedMembers WantedOnEveryNode(GroupId group, const ClusterState& state, const CoreStatus& status,
                                MonotonicTime silent_since) {
  std::vector<std::pair<VoterRank, NodeId>> ranked;
  for (const ClusterMember& member : state.members) {
    if (!member.is_leaving) {
      ranked.emplace_back(RankOf(member.id, status, silent_since), member.id);
    } else if (group == kSystemGroup ? state.HasReplica(member.id)
                                     : state.HasShardsToGiveAway(member.id)) {
      ranked.emplace_back(VoterRank::kUnfit, member.id);
    }
  }
  std::ranges::sort(ranked);
  const std::size_t voters_max = state.VotersMax();
  WantedMembers wanted{.zones = ZoneMap(state)};
  while (!ranked.empty() && wanted.voters.size() < voters_max) {
    // Among equals this is the first: a voter before a learner.
    const auto best = std::ranges::min_element(ranked, {}, [&](const auto& each) {
      return std::pair(std::max(each.first, VoterRank::kLearner),
                       wanted.zones.CountPeers(each.second, wanted.voters));
    });
    if (best->first == VoterRank::kUnfit) break;
    Insert(wanted.voters, best->second);
    ranked.erase(best);
  }
  // A voter that has just failed still ranks as one. Demoting others then could cost the majority.
  const bool may_demote = HasActiveMajority(wanted.voters, status);
  for (const auto& [rank, node] : ranked) {
    Insert(rank == VoterRank::kVoter && !may_demote ? wanted.voters : wanted.learners, node);
  }
  return wanted;
}

bool IsSettledWithoutVoter(const CoreStatus& status, NodeId node) {
  return status.HasSettledMembers() && !status.configuration.IsVoter(node);
}

bool IsReadyToStop(NodeId node, const ClusterState& state, const GroupRegistry& groups) {
  const ClusterMember* const member = state.FindMember(node);
  if (member == nullptr || !member->is_leaving || state.HasShardsToGiveAway(node)) return false;
  if (Has(state.FindShard(kFirstDataGroup)->replicas, node)) return false;
  return IsSettledWithoutVoter(groups.Find(kSystemGroup)->GetStatus().core, node);
}

bool MemberReconciler::HasCaughtUp(const FollowerStatus& learner, const CoreStatus& status,
                                   MonotonicTime now) {
  const auto [at, is_new] = learners_.try_emplace(learner.id);
  CatchUp& catch_up = at->second;
  if (is_new) catch_up = {.mark = status.last_index, .began_at = now};
  if (learner.match >= catch_up.mark) {
    catch_up.was_quick = now - catch_up.began_at <= round_max_;
    ++catch_up.rounds;
    catch_up.mark = status.last_index;
    catch_up.began_at = now;
  }
  const std::uint64_t lag = status.last_index.value() - learner.match.value();
  return learner.recently_active &&
         catch_up.rounds >= (catch_up.was_quick ? kRounds : kSlowRounds) && lag < lag_max_;
}

MembersStep MemberReconciler::Next(const WantedMembers& wanted, const CoreStatus& status,
                                   MonotonicTime now) {
  const Configuration& present = status.configuration;
  if (status.role != Role::kLeader || wanted.voters.empty() || !status.HasSettledMembers()) {
    return {};
  }
  std::erase_if(learners_, [&](const auto& each) { return !Has(present.learners, each.first); });
  MembersStep step = ChangeTo(present);
  step.learners.clear();
  for (const std::vector<NodeId>* nodes : {&wanted.voters, &wanted.learners}) {
    for (const NodeId node : *nodes) {
      if (!present.IsVoter(node)) Insert(step.learners, node);
    }
  }
  if (step.learners != present.learners) return step;
  for (const FollowerStatus& follower : status.followers) {
    const bool is_to_vote = Has(present.learners, follower.id) && Has(wanted.voters, follower.id);
    if (!is_to_vote || !HasCaughtUp(follower, status, now)) continue;
    const NodeId replaced = VoterReplacedBy(follower.id, wanted, status);
    if (replaced == status.id) return {.kind = MembersStep::Kind::kHandOver};
    std::erase(step.voters, replaced);
    if (Has(wanted.learners, replaced)) Insert(step.learners, replaced);
    std::erase(step.learners, follower.id);
    Insert(step.voters, follower.id);
    return step;
  }
  // Those who join before those who leave: an exchange does not make the group smaller.
  if (!std::ranges::includes(present.voters, wanted.voters)) return {};
  // The silent go first: without one that answers, the rest might be no majority.
  const FollowerStatus* leaving = nullptr;
  for (const FollowerStatus& follower : status.followers) {
    if (!present.IsVoter(follower.id) || Has(wanted.voters, follower.id)) continue;
    if (leaving == nullptr || !follower.recently_active) leaving = &follower;
  }
  if (leaving != nullptr) {
    std::erase(step.voters, leaving->id);
    if (Has(wanted.learners, leaving->id)) Insert(step.learners, leaving->id);
    return step;
  }
  if (!Has(wanted.voters, status.id)) return {.kind = MembersStep::Kind::kHandOver};
  return {};
}

MemberSteward::Led::Led(Term its_term, Duration round_max)
    : term(its_term), reconciler(round_max, kLagMax) {}

void MemberSteward::Round(const ClusterState& state) {
  const MonotonicTime now = ports_.clock->Now();
  if (settled_version_ == state.shard_map_version && now < next_scan_at_) {
    for (const GroupId group : {kSystemGroup, kFirstDataGroup}) {
      Visit(group, ports_.groups->Find(group).get(), state);
    }
    return;
  }
  std::erase_if(led_, [&](const auto& led) { return ports_.groups->Find(led.first) == nullptr; });
  for (const auto& [group, driver] : ports_.groups->All()) Visit(group, driver.get(), state);
  const bool is_settled =
      std::ranges::all_of(state.shards,
                          [](const ShardPlacement& shard) {
                            return shard.IsOnEveryNode() ||
                                   (shard.replicas == shard.wanted && shard.learners.empty());
                          }) &&
      std::ranges::all_of(led_, [&](const auto& led) {
        return led.first <= kFirstDataGroup ||
               led.second.settled_version == state.shard_map_version;
      });
  settled_version_ = is_settled ? state.shard_map_version : 0;
  next_scan_at_ = now + kSettledScanInterval;
}

void MemberSteward::Visit(GroupId group, GroupDriver* driver, const ClusterState& state) {
  const bool leads = driver != nullptr && driver->view().is_leader.load(std::memory_order_acquire);
  const Term term(leads ? driver->view().term.load(std::memory_order_acquire) : 0);
  if (const auto known = led_.find(group); known != led_.end() && known->second.term != term) {
    led_.erase(known);
  }
  if (!leads) return;
  Lead(group, led_.try_emplace(group, term, options_.catch_up_max).first->second, *driver, state);
}

void MemberSteward::Lead(GroupId group, Led& led, GroupDriver& driver, const ClusterState& state) {
  if (led.settled_version == state.shard_map_version) return;
  const MonotonicTime now = ports_.clock->Now();
  const ShardPlacement* const shard = state.FindShard(group);
  if (now < led.not_before || (shard == nullptr && group != kSystemGroup)) return;
  const CoreStatus status = driver.GetStatus().core;
  const bool is_current = status.role == Role::kLeader && status.term == led.term &&
                          status.commit_index >= led.committed;
  if (!is_current || !status.HasSettledMembers()) return;

  const Configuration& present = status.configuration;
  // The map hears of each step before the next. So it names every node that votes, and such a node
  // keeps its replica, however old this leader's idea of `wanted` is.
  if (shard != nullptr &&
      (shard->replicas != present.voters || shard->learners != present.learners ||
       (!present.learners.empty() && shard->placed_at < status.configuration_index))) {
    if (status.configuration_index <= shard->placed_at) return;  // a later leader has told it
    return Propose(group, led,
                   EncodePlaceReplicas({.group = group,
                                        .replicas = present.voters,
                                        .index = status.configuration_index,
                                        .learners = present.learners}));
  }
  const bool is_everywhere = shard == nullptr || shard->IsOnEveryNode();
  WantedMembers wanted =
      is_everywhere ? WantedOnEveryNode(group, state, status, now - options_.voter_silence_max)
                    : WantedMembers{.voters = shard->wanted, .zones = ZoneMap(state)};
  if (group == kFirstDataGroup) KeepUntilStopped(led, state, status, wanted);
  const MembersStep step = led.reconciler.Next(wanted, status, now);
  if (step.kind != MembersStep::Kind::kNone) return Take(group, led, driver, step);
  if (group == kSystemGroup) return ForgetWhoHasLeft(led, state);
  if (!is_everywhere && present.voters == wanted.voters) {
    led.settled_version = state.shard_map_version;
  }
}

void MemberSteward::KeepUntilStopped(Led& led, const ClusterState& state, const CoreStatus& status,
                                     WantedMembers& wanted) const {
  const MonotonicTime now = ports_.clock->Now();
  for (const FollowerStatus& follower : status.followers) {
    const ClusterMember* const member = state.FindMember(follower.id);
    if (member == nullptr || !member->is_leaving || !follower.recently_active) continue;
    if (IsReadyToStop(follower.id, state, *ports_.groups)) {
      const MonotonicTime since =
          led.ready_to_stop_since.try_emplace(follower.id, now).first->second;
      if (now - since >= options_.stop_wait_max) continue;
    }
    if (!Has(wanted.learners, follower.id)) Insert(wanted.learners, follower.id);
  }
}

void MemberSteward::Take(GroupId group, Led& led, GroupDriver& driver, const MembersStep& step) {
  UniqueFunction<void(Status)> done = Begin(group, led, Duration::zero());
  if (step.kind == MembersStep::Kind::kHandOver) {
    return driver.TransferLeadership(kNoNode, std::move(done), TransferReason::kLeaving);
  }
  driver.ChangeMembers(step.voters, step.learners, std::move(done));
}

void MemberSteward::Propose(GroupId group, Led& led, std::string command) {
  ports_.service->ProposeSystemCommand(
      std::move(command), [done = Begin(group, led, kStewardPause)](Result<Reply> reply) mutable {
        if (!reply) return done(std::unexpected(std::move(reply).error()));
        if (!reply->IsError()) return done({});
        done(MakeError(ErrorCode::kFailedPrecondition, ParseSystemRefusal(*reply).reason));
      });
}

UniqueFunction<void(Status)> MemberSteward::Begin(GroupId group, Led& led, Duration pause) {
  led.not_before = kNever;
  return [executor = ports_.executor, weak = weak_from_this(), group, term = led.term,
          pause](Status status) {
    executor->Post([weak, group, term, pause, status = std::move(status)] {
      const auto self = weak.lock();
      if (!self || !self->led_.contains(group) || self->led_.at(group).term != term) return;
      self->OnDone(group, pause, status);
    });
  };
}

void MemberSteward::OnDone(GroupId group, Duration pause, const Status& status) {
  Led& led = led_.at(group);
  led.not_before = ports_.clock->Now() + (status ? pause : kStewardPause);
  if (const auto driver = ports_.groups->Find(group)) {
    led.committed = LogIndex(driver->view().commit.load(std::memory_order_acquire));
  }
  if (status || !ports_.log_of_shards) return;
  ports_.log_of_shards(LogLevel::kInfo, group,
                       "cannot change a group's members yet: " + status.error().message());
}

void MemberSteward::ForgetWhoHasLeft(Led& system, const ClusterState& state) {
  for (const ClusterMember& member : state.members) {
    if (!member.is_leaving || state.HasReplica(member.id) || IsMemberOfCommonGroup(member.id)) {
      continue;
    }
    return Propose(kSystemGroup, system, EncodeForgetNode(member.id));
  }
}

// The map does not tell the system group's members, and tells those of shard 1 a moment late.
bool MemberSteward::IsMemberOfCommonGroup(NodeId node) const {
  return std::ranges::any_of(std::array{kSystemGroup, kFirstDataGroup}, [&](GroupId group) {
    const auto driver = ports_.groups->Find(group);
    return driver != nullptr && driver->GetStatus().core.configuration.IsMember(node);
  });
}

}  // namespace seshat
