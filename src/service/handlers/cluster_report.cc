// CLUSTER: this cluster as a Redis Cluster client understands it.
//
// In RedisMode::kHybrid a shard's leader is the master of its slots, so a node can be the master of
// some slots and a replica of others. In RedisMode::kCluster the roles come from the MasterMap.
// Source: Redis 7.0.15, cluster.c, for the shapes of the replies.
#include <fmt/format.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string_view>
#include <utility>
#include <vector>

#include "handlers/node_commands.h"
#include "seshat/apply/data_command_table.h"
#include "seshat/base/byte_text.h"
#include "seshat/base/host_port.h"
#include "seshat/keyspace/error_replies.h"

namespace seshat {
namespace {

// What clients take for a shard.
struct ShardPicture {
  std::uint64_t id = 0;
  SlotSet slots = {};
  std::uint64_t term = 0;
  const ClusterMember* master = nullptr;
  std::vector<const ClusterMember*> replicas = {};
};

// Threads: owned by its user, for one command.
struct ClusterPicture {
  std::shared_ptr<const RoutingTable> table;
  std::vector<ShardPicture> shards;
  std::set<NodeId> silent = {};  // nodes that do not answer
  NodeId self = {};
  std::size_t slots_with_leader = 0;
};

void AddShardsByLeader(const LeaderDirectory& leaders, ClusterPicture& picture) {
  const ClusterState& state = picture.table->state();
  for (const ShardPlacement& placement : state.shards) {
    if (placement.slots.empty()) continue;
    const ShardRoute& route = *picture.table->FindGroup(placement.group);
    // Clients want a master for every slot. While there is no leader, any node takes their
    // commands and keeps them until there is one.
    NodeId master = leaders.LeaderForClients(route);
    if (state.FindMember(master) == nullptr || picture.silent.contains(master)) {
      master = picture.self;
    }
    ShardPicture shard{.id = placement.group.value(),
                       .slots = placement.slots,
                       .term = leaders.TermOf(route).value(),
                       .master = state.FindMember(master)};
    for (NodeId replica : placement.replicas) {
      const ClusterMember* member = state.FindMember(replica);
      if (member != nullptr && member != shard.master) shard.replicas.push_back(member);
    }
    picture.shards.push_back(std::move(shard));
  }
}

void AddShardsByMaster(const MasterMap& masters, ClusterPicture& picture) {
  const ClusterState& state = picture.table->state();
  for (const auto& [master, slots] : masters.slots_by_master()) {
    ShardPicture shard{.id = state.shards.size() == 1 ? kFirstDataGroup.value() : master.value(),
                       .slots = slots,
                       .term = masters.epoch(),
                       .master = state.FindMember(master)};
    for (const ClusterMember& member : state.members) {
      const bool follows = member.id != master && masters.OfNode(member.id) == master;
      if (follows && !member.client_address.empty()) shard.replicas.push_back(&member);
    }
    picture.shards.push_back(std::move(shard));
  }
}

ClusterPicture TakeClusterPicture(Subsystems& node) {
  ClusterPicture picture{
      .table = node.routing->router.Table(), .shards = {}, .self = node.env.options.node};
  const ClusterState& state = picture.table->state();
  LeaderDirectory& leaders = node.routing->leaders;
  const bool is_cluster_mode = node.env.options.redis_mode == RedisMode::kCluster;
  const bool is_surveyed = is_cluster_mode || state.shards.size() > 1;
  for (const ClusterMember& member : state.members) {
    if (is_surveyed && leaders.IsSilent(member.id)) picture.silent.insert(member.id);
  }
  for (const ShardPlacement& shard : state.shards) {
    if (leaders.LeaderForClients(*picture.table->FindGroup(shard.group)) == kNoNode) continue;
    picture.slots_with_leader += shard.slots.Count();
  }
  if (is_cluster_mode) {
    AddShardsByMaster(*leaders.Masters(), picture);
  } else {
    AddShardsByLeader(leaders, picture);
  }
  return picture;
}

Reply SlotsNode(const ClusterState& state, const ClusterMember& member) {
  const HostPort address = SplitHostPort(member.client_address);
  return Reply::Array({Reply::Bulk(address.host), Reply::Integer(address.port),
                       Reply::Bulk(ClusterNodeName(state.cluster_id, member.id)),
                       Reply::Array({})});
}

Reply Slots(const ClusterPicture& picture) {
  const ClusterState& state = picture.table->state();
  std::vector<Reply> ranges;
  for (const ShardPicture& shard : picture.shards) {
    if (shard.master == nullptr) continue;
    for (const SlotRange& range : shard.slots) {
      std::vector<Reply> entry{Reply::Integer(range.first.value()),
                               Reply::Integer(range.last.value()), SlotsNode(state, *shard.master)};
      for (const ClusterMember* replica : shard.replicas) {
        if (!picture.silent.contains(replica->id)) entry.push_back(SlotsNode(state, *replica));
      }
      ranges.push_back(Reply::Array(std::move(entry)));
    }
  }
  std::ranges::sort(ranges, {}, [](const Reply& range) { return range.items.front().integer; });
  return Reply::Array(std::move(ranges));
}

Reply ShardsNode(const ClusterPicture& picture, const ClusterMember& member, bool is_master) {
  const ClusterState& state = picture.table->state();
  const HostPort address = SplitHostPort(member.client_address);
  return MapReply({{"id", ClusterNodeName(state.cluster_id, member.id)},
                   {"port", Reply::Integer(address.port)},
                   {"ip", address.host},
                   {"endpoint", address.host},
                   {"role", is_master ? "master" : "replica"},
                   {"replication-offset", Reply::Integer(0)},
                   {"health", picture.silent.contains(member.id) ? "fail" : "online"}});
}

Reply Shards(const ClusterPicture& picture) {
  std::vector<Reply> shards;
  for (const ShardPicture& shard : picture.shards) {
    std::vector<Reply> slots;
    for (const SlotRange& range : shard.slots) {
      slots.push_back(Reply::Integer(range.first.value()));
      slots.push_back(Reply::Integer(range.last.value()));
    }
    std::vector<Reply> nodes;
    if (shard.master != nullptr) nodes.push_back(ShardsNode(picture, *shard.master, true));
    for (const ClusterMember* replica : shard.replicas) {
      nodes.push_back(ShardsNode(picture, *replica, false));
    }
    shards.push_back(Reply::Map({Reply::Bulk("slots"), Reply::Array(std::move(slots)),
                                 Reply::Bulk("nodes"), Reply::Array(std::move(nodes))}));
  }
  return Reply::Array(std::move(shards));
}

// What a node is by its shards. With several, those that it leads come first.
struct NodePlace {
  const ShardPicture* leads = nullptr;
  const ShardPicture* follows = nullptr;

  bool IsReplica() const {
    return leads == nullptr && follows != nullptr && follows->master != nullptr;
  }
};

NodePlace PlaceOf(const ClusterPicture& picture, const ClusterMember& member) {
  NodePlace place;
  for (const ShardPicture& shard : picture.shards) {
    if (shard.master == &member) place.leads = &shard;
    if (std::ranges::find(shard.replicas, &member) != shard.replicas.end()) place.follows = &shard;
  }
  return place;
}

// <id> <ip:port@cport> <flags> <master> <ping-sent> <pong-recv> <config-epoch> <link-state> <slots>
std::string NodeLine(const ClusterPicture& picture, const ClusterMember& member) {
  const ClusterState& state = picture.table->state();
  const NodePlace place = PlaceOf(picture, member);
  const ShardPicture* const shard = place.leads != nullptr ? place.leads : place.follows;
  const HostPort client = SplitHostPort(member.client_address);
  const HostPort internal = SplitHostPort(member.internal_address);
  const bool is_silent = picture.silent.contains(member.id);
  std::string line = fmt::format(
      "{} {}:{}@{} {}{}{} {} 0 0 {} {}", ClusterNodeName(state.cluster_id, member.id), client.host,
      client.port, internal.port, member.id == picture.self ? "myself," : "",
      place.IsReplica() ? "slave" : "master", is_silent ? ",fail" : "",
      place.IsReplica() ? ClusterNodeName(state.cluster_id, place.follows->master->id) : "-",
      shard != nullptr ? shard->term : 0, is_silent ? "disconnected" : "connected");
  SlotSet slots;
  for (const ShardPicture& led : picture.shards) {
    if (led.master == &member) slots.Add(led.slots);
  }
  for (const SlotRange& range : slots) {
    line += range.first == range.last
                ? fmt::format(" {}", range.first.value())
                : fmt::format(" {}-{}", range.first.value(), range.last.value());
  }
  return line;
}

Reply Nodes(const ClusterPicture& picture) {
  std::string lines;
  for (const ClusterMember& member : picture.table->state().members) {
    // One that is expected and has not come yet is no place to send a client to.
    if (!member.client_address.empty()) lines += NodeLine(picture, member) + '\n';
  }
  return Reply::Verbatim(std::move(lines));
}

// The lines that CLUSTER NODES has of those that follow the node named.
Reply ReplicasCommand(Session& session, Arguments arguments) {
  const ClusterPicture picture = TakeClusterPicture(*session.node);
  const ClusterState& state = picture.table->state();
  const auto master = std::ranges::find_if(state.members, [&](const ClusterMember& member) {
    return ClusterNodeName(state.cluster_id, member.id) == arguments[2];
  });
  if (master == state.members.end()) {
    return ErrorQuoting(fmt::format("ERR Unknown node {}", QuotableText(arguments[2])));
  }
  if (PlaceOf(picture, *master).IsReplica()) {
    return Reply::Error("ERR The specified node is not a master");
  }
  std::vector<Reply> lines;
  for (const ClusterMember& member : state.members) {
    const NodePlace place = PlaceOf(picture, member);
    if (!place.IsReplica() || place.follows->master != &*master) continue;
    lines.push_back(Reply::Bulk(NodeLine(picture, member)));
  }
  return Reply::Array(std::move(lines));
}

Reply Info(const ClusterPicture& picture) {
  const ClusterState& state = picture.table->state();
  const std::size_t served = picture.slots_with_leader;
  std::size_t assigned = 0;
  std::uint64_t epoch = 0;
  std::set<const ClusterMember*> masters;
  for (const ShardPicture& shard : picture.shards) {
    masters.insert(shard.master);
    epoch = std::max(epoch, shard.term);
    assigned += shard.slots.Count();
  }
  return Reply::Verbatim(
      fmt::format("cluster_state:{}\r\ncluster_slots_assigned:{}\r\ncluster_slots_ok:{}\r\n"
                  "cluster_slots_pfail:0\r\ncluster_slots_fail:{}\r\ncluster_known_nodes:{}\r\n"
                  "cluster_size:{}\r\ncluster_current_epoch:{}\r\ncluster_my_epoch:{}\r\n"
                  "cluster_stats_messages_sent:0\r\ncluster_stats_messages_received:0\r\n"
                  "total_cluster_links_buffer_limit_exceeded:0\r\n",
                  assigned == kSlotCount && served == assigned ? "ok" : "fail", assigned, served,
                  assigned - served, state.members.size(), masters.size(), epoch, epoch));
}

// Two for each node that CLUSTER NODES shows as connected. The service sees no sockets, so their
// age is this node's and their buffers are empty.
Reply Links(Session& session, Arguments /*arguments*/) {
  const ClusterPicture picture = TakeClusterPicture(*session.node);
  const ClusterState& state = picture.table->state();
  std::vector<Reply> links;
  for (const ClusterMember& member : state.members) {
    if (member.id == picture.self || member.client_address.empty() ||
        picture.silent.contains(member.id))
      continue;
    for (const std::string_view direction : {"to", "from"}) {
      links.push_back(
          MapReply({{"direction", direction},
                    {"node", ClusterNodeName(state.cluster_id, member.id)},
                    {"create-time", Reply::Integer(session.node->env.started_at_wall.value)},
                    {"events", "r"},
                    {"send-buffer-allocated", Reply::Integer(0)},
                    {"send-buffer-used", Reply::Integer(0)}}));
    }
  }
  return Reply::Array(std::move(links));
}

Reply KeySlot(Session& /*session*/, Arguments arguments) {
  return Reply::Integer(SlotOf(arguments[2]).value());
}

Reply MyId(Session& session, Arguments /*arguments*/) {
  const Subsystems& node = *session.node;
  return Reply::Bulk(ClusterNodeName(session.node->routing->router.Table()->state().cluster_id,
                                     node.env.options.node));
}

// Of a shard that the node leads, or else follows.
Reply MyShardId(const ClusterPicture& picture) {
  constexpr std::uint64_t kNoNodeHasIt = std::uint64_t{1} << 63;
  const ClusterState& state = picture.table->state();
  const ClusterMember* const self = state.FindMember(picture.self);
  const NodePlace place = self == nullptr ? NodePlace() : PlaceOf(picture, *self);
  const ShardPicture* const shard = place.leads != nullptr ? place.leads : place.follows;
  return Reply::Bulk(
      ClusterNodeName(state.cluster_id, NodeId(kNoNodeHasIt | (shard == nullptr ? 0 : shard->id))));
}

template <Reply (*kReport)(const ClusterPicture&)>
Reply Report(Session& session, Arguments /*arguments*/) {
  if (std::optional<Reply> refusal = RefusalOutsideCluster(session.node->env)) return *refusal;
  return kReport(TakeClusterPicture(*session.node));
}

CommandSpec KeysInSlotRow(std::string_view name) {
  return DataCommandTable().FindByFullName(name)->With(
      {.answer_locally = [](Session& session, Arguments /*arguments*/) {
        return RefusalOutsideCluster(session.node->env);
      }});
}

}  // namespace

std::span<const CommandSpec> ClusterCommands() {
  constexpr auto kStale = CommandFlag::kStale;
  constexpr auto kAdmin = CommandFlag::kAdmin | CommandFlag::kStale;

  constexpr NodePolicy kSurveys{.needs_survey = [](Arguments /*arguments*/) { return true; }};

  static const CommandSpec kClusterCommands[] = {
      KeysInSlotRow("cluster|countkeysinslot"),
      kClusterFailover,
      KeysInSlotRow("cluster|getkeysinslot"),
      NodeCommand("cluster|help", 2, kAnyTime, {}, OnlyInCluster<TellHelp>),
      NodeCommand("cluster|info", 2, kStale, {}, Report<Info>, kSurveys),
      NodeCommand("cluster|keyslot", 3, kStale, {}, OnlyInCluster<KeySlot>),
      NodeCommand("cluster|links", 2, kStale, {}, OnlyInCluster<Links>, kSurveys),
      NodeCommand("cluster|myid", 2, kStale, {}, OnlyInCluster<MyId>),
      NodeCommand("cluster|myshardid", 2, kStale, {}, Report<MyShardId>, kSurveys),
      NodeCommand("cluster|nodes", 2, kStale, {}, Report<Nodes>, kSurveys),
      NodeCommand("cluster|replicas", 3, kAdmin, {}, OnlyInCluster<ReplicasCommand>, kSurveys),
      NodeCommand("cluster|shards", 2, kStale, {}, Report<Shards>, kSurveys),
      NodeCommand("cluster|slaves", 3, kAdmin, {}, OnlyInCluster<ReplicasCommand>, kSurveys),
      kClusterSlotStats,
      NodeCommand("cluster|slots", 2, kStale, {}, Report<Slots>, kSurveys),
  };

  static const CommandSpec kCommands[] = {
      {.full_name = "cluster", .arity = -2, .subcommands = kClusterCommands},
  };
  return kCommands;
}

std::optional<Reply> RefusalOutsideCluster(const Environment& env) {
  if (IsCluster(env.options.redis_mode)) return std::nullopt;
  return Reply::Error(
      "ERR This instance has cluster support disabled; for cluster clients, set redis_mode to "
      "hybrid or cluster");
}

std::string ClusterNodeName(const std::string& cluster_id, NodeId node) {
  return fmt::format("{:0<24}{:016x}", ToHex(cluster_id.substr(0, 12)), node.value());
}

}  // namespace seshat
