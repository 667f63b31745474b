#include "seshat/operations/operator_requests.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "seshat/admin/operator_output.h"
#include "seshat/balance/balance_options.h"
#include "seshat/base/try.h"
#include "seshat/cluster/system_state_machine.h"
#include "seshat/cluster/zone_map.h"
#include "seshat/config/config_values.h"
#include "seshat/config/node_config.h"
#include "seshat/operations/slot_list.h"
#include "seshat/runtime/retry.h"

namespace seshat {
namespace {

template <typename... Arguments>
std::unexpected<Error> BadRequest(fmt::format_string<Arguments...> format, Arguments&&... values) {
  return MakeError(ErrorCode::kInvalidArgument,
                   fmt::format(format, std::forward<Arguments>(values)...));
}

Result<std::vector<NodeId>> EmptiestNodes(const ClusterState& state, std::size_t replicas,
                                          const std::function<bool(NodeId)>& is_reachable,
                                          std::map<NodeId, CpuUse> cpu) {
  std::vector<NodeId> nodes = state.DesiredVoters();
  const std::size_t needed = std::min(replicas, nodes.size());
  std::erase_if(nodes, std::not_fn(is_reachable));
  if (nodes.size() < needed) {
    return BadRequest("a new shard needs {} nodes, and {} can be reached", needed, nodes.size());
  }
  std::map<NodeId, std::size_t> counts;
  for (const ShardPlacement& shard : state.shards) {
    for (const NodeId node : shard.wanted) ++counts[node];
  }
  const ZoneMap zones(state);
  std::vector<NodeId> chosen;
  while (chosen.size() < needed) {
    chosen.push_back(std::ranges::min(nodes, {}, [&](NodeId node) {
      return std::tuple(zones.CountPeers(node, chosen), counts[node], cpu[node].Rank(), node);
    }));
    std::erase(nodes, chosen.back());
  }
  return chosen;
}

// A move may crowd a zone only to get a replica off a node that is down or leaving, and only if no
// other node would spread the shard better.
Status CheckZoneSpread(const ShardRequest& request, const ShardPlacement& shard,
                       const ClusterState& state, const std::function<bool(NodeId)>& is_reachable) {
  const ZoneMap zones(state);
  const auto cost = [&](NodeId to) { return zones.CostOfMove(shard.wanted, request.from, to); };
  if (cost(request.to) <= 0) return {};
  std::vector<std::uint64_t> better;
  bool may_stay = false;
  for (const NodeId node : state.DesiredVoters()) {
    if (!is_reachable(node)) continue;
    if (node == request.from) may_stay = true;
    if (std::ranges::binary_search(shard.wanted, node) || cost(node) >= cost(request.to)) continue;
    better.push_back(node.value());
  }
  if (!may_stay && better.empty()) return {};
  return BadRequest("shard {} would have {} of its {} replicas in zone {}; {}", shard.group.value(),
                    zones.CountPeers(request.to, shard.wanted) + 1, shard.wanted.size(),
                    zones.ZoneOf(request.to),
                    better.empty() ? "add a node in another zone first"
                                   : fmt::format("use node {} instead", fmt::join(better, " or ")));
}

Result<std::vector<NodeId>> WithReplicaMoved(const ShardRequest& request,
                                             const ShardPlacement& shard, bool is_reachable) {
  std::vector<NodeId> nodes = shard.wanted;
  if (shard.group == kFirstDataGroup) return nodes;  // the system group says why not
  if (!std::ranges::binary_search(nodes, request.from) ||
      std::ranges::binary_search(nodes, request.to)) {
    std::vector<std::uint64_t> ids(nodes.size());
    std::ranges::transform(nodes, ids.begin(), &NodeId::value);
    return BadRequest("shard {} is on nodes {}: allowed: from one of them to another node",
                      shard.group.value(), fmt::format("{}", fmt::join(ids, ",")));
  }
  if (!is_reachable) return BadRequest("node {} cannot be reached", request.to.value());
  std::ranges::replace(nodes, request.from, request.to);
  return nodes;
}

// A transfer ends by itself before that; but not in a node that has failed.
constexpr Duration kTransferMax = std::chrono::seconds(8);
constexpr Duration kCatchUpMax = std::chrono::seconds(2);
constexpr Duration kPollInterval = std::chrono::milliseconds(5);

bool Leads(const GroupDriver& driver) {
  return driver.view().is_leader.load(std::memory_order_acquire);
}

NodeId LeaderOf(const GroupDriver& driver) {
  return NodeId(driver.view().leader.load(std::memory_order_acquire));
}

// Waits for the driver's own word; nothing when it does not come in time.
std::optional<Status> RunTransfer(GroupDriver& driver, NodeId to) {
  const auto word = std::make_shared<std::promise<Status>>();
  std::future<Status> result = word->get_future();
  driver.TransferLeadership(to, [word](Status status) { word->set_value(std::move(status)); });
  if (result.wait_for(kTransferMax) != std::future_status::ready) return std::nullopt;
  return result.get();
}

// How soon a request that waits notices that the node stops.
constexpr std::chrono::milliseconds kLookInterval{100};

SnapshotAnswer AnswerFrom(NodeId self, const Status& taken, const SnapshotKeeperStatus& status) {
  if (!taken) {
    const bool is_behind = taken.error().code() == ErrorCode::kUnavailable;
    return {.node = self, .is_behind = is_behind, .problem = taken.error().message()};
  }
  const auto took = std::chrono::duration_cast<std::chrono::milliseconds>(*status.last_took);
  return {.outcome = ControlOutcome::kDone,
          .node = self,
          .name = status.last_name,
          .size_bytes = status.last_size_bytes,
          .took_ms = static_cast<std::uint64_t>(took.count())};
}

}  // namespace

Result<SlotSet> ParseSlots(std::string_view text) {
  SlotSet slots;
  for (std::size_t at = 0; at <= text.size();) {
    const std::string_view range = text.substr(at, text.find(',', at) - at);
    at += range.size() + 1;
    const std::size_t dash = range.find('-');
    const auto first = ParseNumber(range.substr(0, dash), 0, kSlotCount - 1);
    const auto last = dash == std::string_view::npos
                          ? first
                          : ParseNumber(range.substr(dash + 1), 0, kSlotCount - 1);
    if (!first || !last || *first > *last) {
      return BadRequest("slots \"{:.64}\": allowed: 0 to {}, written as 0-99,120", text,
                        kSlotCount - 1);
    }
    slots.Add(
        SlotRange{Slot(static_cast<Slot::Value>(*first)), Slot(static_cast<Slot::Value>(*last))});
  }
  return slots;
}

Status CheckMajority(const ShardPlacement& shard, const std::function<bool(NodeId)>& is_reachable) {
  const auto reachable = std::ranges::count_if(shard.replicas, is_reachable);
  if (2 * reachable > std::ssize(shard.replicas)) return {};
  return BadRequest("shard {}: only {} of its {} nodes can be reached", shard.group.value(),
                    reachable, shard.replicas.size());
}

Result<ShardChange> ResolveShardRequest(const ShardRequest& request, const ClusterState& state,
                                        std::size_t replicas,
                                        const std::function<bool(NodeId)>& is_reachable,
                                        const std::map<NodeId, CpuUse>& cpu) {
  const ShardPlacement* const shard = state.FindShard(request.shard);
  if (shard == nullptr) return BadRequest("there is no shard {}", request.shard.value());
  if (request.kind != ShardRequest::Kind::kMoveReplica) {
    if (shard->slots.empty()) return BadRequest("shard {} has no slots", request.shard.value());
    // The move would only wait.
    SESHAT_TRY(CheckMajority(*shard, is_reachable));
  }
  ShardChange change{.shard = request.shard, .reason = std::string(kByOperator)};
  if (request.kind == ShardRequest::Kind::kMoveReplica) {
    if (state.FindMember(request.to) == nullptr) {
      return BadRequest("node {} is not a member", request.to.value());
    }
    change.kind = ShardChange::Kind::kMoveReplicas;
    SESHAT_TRY_ASSIGN(change.replicas, WithReplicaMoved(request, *shard, is_reachable(request.to)));
    SESHAT_TRY(CheckZoneSpread(request, *shard, state, is_reachable));
  } else if (request.kind == ShardRequest::Kind::kMoveSlots) {
    if (const ShardPlacement* const target = state.FindShard(request.to_shard)) {
      SESHAT_TRY(CheckMajority(*target, is_reachable));
    }
    change.kind = ShardChange::Kind::kMoveSlots;
    change.to = request.to_shard;
    change.slots = shard->slots;
  } else {
    change.slots = shard->slots.Highest(shard->slots.Count() / 2);
    SESHAT_TRY_ASSIGN(change.replicas,
                      EmptiestNodes(state, state.ReplicasOfAShard(replicas), is_reachable, cpu));
  }
  if (!request.slots.empty()) {
    SESHAT_TRY_ASSIGN(change.slots, ParseSlots(request.slots));
  }
  std::ranges::sort(change.replicas);
  return change;
}

TransferAnswer OperatorRequests::Transfer(GroupId group, NodeId to) {
  const std::shared_ptr<GroupDriver> driver = ports_.groups->Find(group);
  if (driver == nullptr && ports_.cluster->Get()->FindShard(group) != nullptr) {
    return PointToLeader(group, ports_.balancer->Overview().shards[group].leader);
  }
  if (driver == nullptr) {
    return AnswerTransfer(ControlOutcome::kRefused, kNoNode,
                          fmt::format("node {} has no group {}", self_.value(), GroupName(group)));
  }
  if (!Leads(*driver)) return PointToLeader(group, LeaderOf(*driver));
  if (is_transferring_.exchange(true)) {
    return AnswerTransfer(
        ControlOutcome::kRefused, self_,
        fmt::format("another transfer is under way on node {}: try again", self_.value()));
  }
  TransferAnswer answer = HandOver(*driver, group, to);
  is_transferring_ = false;
  return answer;
}

TransferAnswer OperatorRequests::HandOver(GroupDriver& driver, GroupId group, NodeId to) {
  Retry poll({.delay = kPollInterval, .timeout = kTransferMax});
  const std::optional<Status> result = RunTransfer(driver, to);
  if (!result.has_value()) {
    return AnswerTransfer(ControlOutcome::kFailed, LeaderOf(driver),
                          "the transfer did not end in time");
  }
  if (!*result) {
    if (!Leads(driver)) return PointToLeader(group, LeaderOf(driver));
    const Error& error = result->error();
    const bool is_refusal = error.code() == ErrorCode::kInvalidArgument ||
                            error.code() == ErrorCode::kFailedPrecondition;
    return AnswerTransfer(is_refusal ? ControlOutcome::kRefused : ControlOutcome::kFailed, self_,
                          error.message());
  }
  NodeId leader = LeaderOf(driver);
  for (; leader == kNoNode || leader == self_; leader = LeaderOf(driver)) {
    if (poll.Wait()) continue;
    return AnswerTransfer(
        ControlOutcome::kFailed, kNoNode,
        fmt::format("node {} leads no more, and who does is not known yet", self_.value()));
  }
  if (to != kNoNode && leader != to) {
    return AnswerTransfer(
        ControlOutcome::kFailed, leader,
        fmt::format("node {} leads now, not node {}", leader.value(), to.value()));
  }
  return AnswerTransfer(ControlOutcome::kDone, leader, "");
}

TransferAnswer OperatorRequests::PointToLeader(GroupId group, NodeId leader) const {
  if (leader == kNoNode || leader == self_) {
    return AnswerTransfer(
        ControlOutcome::kFailed, kNoNode,
        fmt::format("node {} knows no leader of group {}", self_.value(), GroupName(group)));
  }
  TransferAnswer answer =
      AnswerTransfer(ControlOutcome::kNotLeader, leader,
                     fmt::format("node {} leads group {}, not node {}", leader.value(),
                                 GroupName(group), self_.value()));
  const std::shared_ptr<const ClusterState> state = ports_.cluster->Get();
  if (const ClusterMember* member = state->FindMember(leader)) {
    answer.leader_address = member->internal_address;
  }
  return answer;
}

TransferAnswer OperatorRequests::AnswerTransfer(ControlOutcome outcome, NodeId leader,
                                                std::string problem) const {
  return {.outcome = outcome, .node = self_, .leader = leader, .problem = std::move(problem)};
}

template <typename Word>
bool OperatorRequests::Await(const std::future<Word>& word, Duration max) const {
  for (Duration left = max; left > Duration::zero() && !is_stopping_; left -= kLookInterval) {
    if (word.wait_for(std::min<Duration>(left, kLookInterval)) == std::future_status::ready) {
      return true;
    }
  }
  return false;
}

SnapshotAnswer OperatorRequests::TakeSnapshot() {
  const auto word = std::make_shared<std::promise<SnapshotAnswer>>();
  std::future<SnapshotAnswer> taken = word->get_future();
  const bool is_begun = ports_.keeper->CatchUpAndTake(
      [word, self = self_, keeper = ports_.keeper](const Status& status) {
        word->set_value(AnswerFrom(self, status, keeper->status()));
      });
  if (!is_begun) {
    return {.outcome = ControlOutcome::kRefused,
            .node = self_,
            .problem = "a snapshot is being taken already"};
  }
  if (Await(taken, ports_.snapshot_wait_max)) return taken.get();
  if (is_stopping_) return {.node = self_, .problem = "the node is stopping"};
  const auto waited = std::chrono::duration_cast<std::chrono::seconds>(ports_.snapshot_wait_max);
  return {.node = self_,
          .problem = fmt::format("not there after {} s; it goes on, and the node's log will tell",
                                 waited.count())};
}

MemberAnswer OperatorRequests::AddMember(NodeId node, const std::string& internal_address) {
  if (!internal_address.empty()) {
    const Result<Endpoint> address = ParseEndpoint(internal_address);
    if (!address || address->port == 0) {
      return {ControlOutcome::kRefused,
              fmt::format("internal address \"{}\": allowed: HOST:PORT", internal_address)};
    }
  }
  ClusterMember member;
  member.id = node;
  member.internal_address = internal_address;
  return Decide(EncodeAddNode(member));
}

MemberAnswer OperatorRequests::ReplaceMember(NodeId node, NodeId by) {
  ClusterMember member;
  member.id = by;
  member.replaces = node;
  return Decide(EncodeAddNode(member));
}

MemberAnswer OperatorRequests::RemoveMember(NodeId node) {
  std::string refusal = RemovalRefusal(node, *ports_.cluster->Get());
  return refusal.empty() ? Decide(EncodeRemoveNode(node))
                         : MemberAnswer{ControlOutcome::kRefused, std::move(refusal)};
}

std::string OperatorRequests::RemovalRefusal(NodeId node, const ClusterState& state) const {
  const ShardPlacement* const first = state.FindShard(kFirstDataGroup);
  const auto votes = [&](NodeId id) {
    return first != nullptr && std::ranges::binary_search(first->replicas, id);
  };
  std::size_t remaining = 0;
  std::size_t spare = 0;  // learners that can take its place
  std::vector<std::uint64_t> missing;
  for (const NodeId other : state.DesiredVoters()) {
    if (other == node || !state.IsPlaced(other)) continue;
    const bool is_reached = other == self_ || ports_.is_connected(other);
    if (votes(other)) {
      ++remaining;
      if (!is_reached) missing.push_back(other.value());
    } else if (is_reached) {
      ++spare;
    }
  }
  ClusterState after = state;
  std::erase_if(after.members, [&](const ClusterMember& member) { return member.id == node; });
  remaining = std::max(remaining, std::min(remaining + spare, after.VotersMax()));
  // Who is no member, or the last one, is the cluster's to refuse.
  if (!votes(node) || remaining == 0 || 2 * (remaining - missing.size()) > remaining) return "";
  return fmt::format(
      "without node {} the cluster would have {} voters, and node {} cannot reach {} of them (node "
      "{}): no majority; allowed: bring them back, or remove or replace them first",
      node.value(), remaining, self_.value(), missing.size(), fmt::join(missing, ", "));
}

MemberAnswer OperatorRequests::ChangeShard(const ShardRequest& request) {
  if (!CatchUp()) return {ControlOutcome::kFailed, "the system group does not answer"};
  const Result<ShardChange> change = ResolveShardRequest(
      request, *ports_.cluster->Get(), ports_.replicas(),
      [this](NodeId node) { return node == self_ || ports_.is_connected(node); },
      ports_.balancer->Overview().load.cpu);
  if (!change) return {ControlOutcome::kRefused, change.error().message()};
  const std::uint64_t version = ports_.cluster->Get()->shard_map_version;
  MemberAnswer answer = DecideVisibly(*change);
  const std::shared_ptr<const ClusterState> state = ports_.cluster->Get();
  const ShardPlacement* const source = state->FindShard(request.shard);
  if (source != nullptr && source->canceled_move > version) {
    answer.move = source->canceled_move;
  } else if (const SlotMove* const move = state->MoveOf(request.shard)) {
    answer.move = move->id;
  }
  return answer;
}

MemberAnswer OperatorRequests::CancelMove(GroupId shard) {
  if (!CatchUp()) return {ControlOutcome::kFailed, "the system group does not answer"};
  const std::shared_ptr<const ClusterState> state = ports_.cluster->Get();
  const SlotMove* const move = state->MoveOf(shard);
  if (move == nullptr) {
    return {ControlOutcome::kRefused,
            state->FindShard(shard) == nullptr
                ? fmt::format("there is no shard {}", shard.value())
                : fmt::format("no slots are moving from or to shard {}", shard.value())};
  }
  MemberAnswer answer = DecideVisibly(
      {.kind = ShardChange::Kind::kCancelMove, .shard = move->from, .move = move->id});
  answer.source = move->from;
  answer.move = move->id;
  return answer;
}

MemberAnswer OperatorRequests::CorrectClock() {
  if (!CatchUp()) return {ControlOutcome::kFailed, "the system group does not answer"};
  const std::shared_ptr<const ClusterState> state = ports_.cluster->Get();
  for (const ShardPlacement& shard : state->shards) {
    const Status majority = CheckMajority(
        shard, [this](NodeId node) { return node == self_ || ports_.is_connected(node); });
    if (!majority) return {ControlOutcome::kRefused, majority.error().message()};
  }
  return DecideVisibly({.kind = ShardChange::Kind::kCorrectClocks});
}

MemberAnswer OperatorRequests::ChangeSetting(const std::string& name,
                                             const std::optional<std::string>& value) {
  const auto promise = std::make_shared<std::promise<Status>>();
  std::future<Status> result = promise->get_future();
  ports_.change_setting(name, value,
                        [promise](Status status) { promise->set_value(std::move(status)); });
  if (!Await(result, ports_.member_wait_max)) {
    return {ControlOutcome::kUnknown, "the cluster has not decided in time: it may do so later"};
  }
  const Status changed = result.get();
  if (changed) return {ControlOutcome::kDone};
  const Error& error = changed.error();
  if (error.code() == ErrorCode::kUnavailable) {
    return {ControlOutcome::kFailed, error.message() + "; not applied"};
  }
  const bool is_unknown = error.code() == ErrorCode::kOutcomeUnknown;
  return {is_unknown ? ControlOutcome::kUnknown : ControlOutcome::kRefused, error.message()};
}

MemberAnswer OperatorRequests::DecideVisibly(const ShardChange& change) {
  MemberAnswer answer = Decide(EncodeShardChange(change));
  // A caller who finds no change in this node's status takes it for finished.
  if (answer.outcome != ControlOutcome::kDone || CatchUp()) return answer;
  return {ControlOutcome::kUnknown,
          "the change was decided, but this node cannot tell how far it has come"};
}

bool OperatorRequests::CatchUp() const {
  const std::shared_ptr<GroupDriver> system = ports_.groups->Find(kSystemGroup);
  if (system == nullptr) return false;
  const auto word = std::make_shared<std::promise<bool>>();
  std::future<bool> is_level = word->get_future();
  system->RequestRead(
      [word](const Result<ReadPermit>& permit) { word->set_value(permit.has_value()); });
  return Await(is_level, kCatchUpMax) && is_level.get();
}

MemberAnswer OperatorRequests::Decide(std::string command) {
  if (is_deciding_.exchange(true)) {
    return {ControlOutcome::kTryAgain,
            fmt::format("node {} waits for another change to be decided", self_.value())};
  }
  MemberAnswer answer = AwaitDecision(std::move(command));
  is_deciding_ = false;
  return answer;
}

MemberAnswer OperatorRequests::AwaitDecision(std::string command) const {
  const auto word = std::make_shared<std::promise<Result<Reply>>>();
  std::future<Result<Reply>> decision = word->get_future();
  ports_.propose(std::move(command),
                 [word](Result<Reply> reply) { word->set_value(std::move(reply)); });
  if (!Await(decision, ports_.member_wait_max)) {
    return {ControlOutcome::kUnknown, "the cluster has not decided in time: it may do so later"};
  }
  const Result<Reply> reply = decision.get();
  if (!reply) {
    const bool is_unknown = reply.error().code() == ErrorCode::kOutcomeUnknown;
    return {is_unknown ? ControlOutcome::kUnknown : ControlOutcome::kFailed,
            reply.error().message()};
  }
  if (!reply->IsError()) {
    return {ControlOutcome::kDone, "", GroupId(static_cast<GroupId::Value>(reply->integer))};
  }
  const auto [kind, reason] = ParseSystemRefusal(*reply);
  return {kind == SystemRefusal::kTryAgain ? ControlOutcome::kTryAgain : ControlOutcome::kRefused,
          reason};
}

}  // namespace seshat
