#include "operator/shard_requests.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "config/config_values.h"
#include "seshat/balance/balance_options.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

template <typename... Arguments>
std::unexpected<Error> BadRequest(fmt::format_string<Arguments...> format, Arguments&&... values) {
  return MakeError(ErrorCode::kInvalidArgument,
                   fmt::format(format, std::forward<Arguments>(values)...));
}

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

Result<std::vector<NodeId>> EmptiestNodes(const ClusterState& state, std::size_t replicas,
                                          const std::function<bool(NodeId)>& is_reachable) {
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
  std::ranges::sort(nodes, {}, [&](NodeId node) { return std::pair(counts[node], node); });
  nodes.resize(needed);
  return nodes;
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

}  // namespace

Status CheckMajority(const ShardPlacement& shard, const std::function<bool(NodeId)>& is_reachable) {
  const auto reachable = std::ranges::count_if(shard.replicas, is_reachable);
  if (2 * reachable > std::ssize(shard.replicas)) return {};
  return BadRequest("shard {}: only {} of its {} nodes can be reached", shard.group.value(),
                    reachable, shard.replicas.size());
}

Result<ShardChange> ResolveShardRequest(const ShardRequest& request, const ClusterState& state,
                                        std::size_t replicas,
                                        const std::function<bool(NodeId)>& is_reachable) {
  SESHAT_TRY(state.CheckAllKnowShards());
  const ShardPlacement* const shard = state.FindShard(request.shard);
  if (shard == nullptr) return BadRequest("there is no shard {}", request.shard.value());
  if (request.kind != ShardRequest::Kind::kMoveReplica) {
    if (shard->slots.empty()) return BadRequest("shard {} has no slots", request.shard.value());
    // The move would wait, and nobody could call it back.
    SESHAT_TRY(CheckMajority(*shard, is_reachable));
  }
  ShardChange change{.shard = request.shard, .reason = std::string(kByOperator)};
  if (request.kind == ShardRequest::Kind::kMoveReplica) {
    if (state.FindMember(request.to) == nullptr) {
      return BadRequest("node {} is not a member", request.to.value());
    }
    change.kind = ShardChange::Kind::kMoveReplicas;
    SESHAT_TRY_ASSIGN(change.replicas, WithReplicaMoved(request, *shard, is_reachable(request.to)));
  } else if (request.kind == ShardRequest::Kind::kMoveSlots) {
    if (const ShardPlacement* const target = state.FindShard(request.to_shard)) {
      SESHAT_TRY(CheckMajority(*target, is_reachable));
    }
    change.kind = ShardChange::Kind::kMoveSlots;
    change.to = request.to_shard;
    change.slots = shard->slots;
  } else {
    change.slots = shard->slots.Highest(shard->slots.Count() / 2);
    SESHAT_TRY_ASSIGN(change.replicas, EmptiestNodes(state, replicas, is_reachable));
  }
  if (!request.slots.empty()) {
    SESHAT_TRY_ASSIGN(change.slots, ParseSlots(request.slots));
  }
  std::ranges::sort(change.replicas);
  return change;
}

}  // namespace seshat
