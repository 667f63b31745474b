#include "connection/redirection.h"

#include <fmt/format.h>

#include <algorithm>
#include <string_view>
#include <vector>

#include "seshat/base/host_port.h"
#include "seshat/commands/command_table.h"
#include "seshat/cross_shard/scattered_reads.h"

namespace seshat {
namespace {

struct RedirectedSlot {
  Slot slot = {};
  const ShardRoute* route = nullptr;  // null: the command is not redirected
};

RedirectedSlot SlotToRedirect(const Session& session, const RoutingTable& table,
                              const CommandSpec& spec, Arguments arguments) {
  if (!session.WantsRedirection() || table.shards().empty()) return {};
  if (session.multi.is_open() || !session.multi.watched.empty() || session.retry.session != 0)
    return {};
  // The key's master knows no more about its use than any other node.
  if (spec.run != nullptr && spec.node.on_each_node != nullptr) return {};
  const std::vector<std::string_view> keys = KeysOf(spec, arguments);
  if (keys.empty()) return {};
  const Slot slot = SlotOf(keys.front());
  if (std::ranges::any_of(keys, [&](std::string_view key) { return SlotOf(key) != slot; })) {
    return {};
  }
  return {slot, table.FindGroup(table.ShardOf(slot))};
}

}  // namespace

bool ReadsOwnSlots(const Session& session, const RoutingTable& table, const CommandSpec& spec) {
  return session.SeesOwnSlots() && table.shards().size() > 1 && !session.multi.is_open() &&
         ListsAllKeys(spec);
}

bool RedirectsBySurvey(const Session& session, const RoutingTable& table, const CommandSpec& spec,
                       Arguments arguments) {
  const ShardRoute* const route = SlotToRedirect(session, table, spec, arguments).route;
  return route != nullptr && !HasCurrentReplica(*route, session.node->env.options.node);
}

std::optional<Reply> RedirectionOf(const Session& session, const RoutingTable& table,
                                   const CommandSpec& spec, Arguments arguments) {
  const auto [slot, route] = SlotToRedirect(session, table, spec, arguments);
  if (route == nullptr) return std::nullopt;
  const NodeId self = session.node->env.options.node;
  if (session.record->read_only.load(std::memory_order_relaxed) &&
      Has(spec.flags, CommandFlag::kReadOnly) && HasCurrentReplica(*route, self)) {
    return std::nullopt;
  }
  LeaderDirectory& leaders = session.node->routing->leaders;
  const ClusterMember* const master =
      table.state().FindMember(session.node->env.options.redis_mode == RedisMode::kCluster
                                   ? leaders.Masters()->OfShard(route->id)
                                   : leaders.LeaderForClients(*route));
  if (master == nullptr || master->id == self || master->client_address.empty()) {
    return std::nullopt;
  }
  const HostPort address = SplitHostPort(master->client_address);
  return Reply::Error(fmt::format("MOVED {} {}:{}", slot.value(), address.host, address.port));
}

}  // namespace seshat
