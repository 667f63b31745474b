// SENTINEL: the subcommands by which clients find their master, and FAILOVER.
// Source: the replies of Redis 7.4's Sentinel.
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "handlers/node_commands.h"
#include "seshat/base/host_port.h"
#include "seshat/routing/node_calls.h"
#include "seshat/routing/sentinel_watch.h"

namespace seshat {
namespace {

Reply SentinelIsOff() {
  return Reply::Error(
      "ERR This instance has Sentinel support disabled: set redis_mode to sentinel");
}

Reply NoSuchMaster() {
  return Reply::Error("ERR No such master with that name");
}

// An error, not an answer with a flag: only then do clients go on to the next Sentinel. See HELLO.
Reply NoMasterKnown() {
  return Reply::Error("NOQUORUM this node knows no leader; ask another Sentinel");
}

Reply DescribeInstance(const SentinelView& view, const ClusterMember& member, std::string_view name,
                       std::string_view kind, bool is_up) {
  const HostPort address = SplitHostPort(member.client_address);
  const std::string flags = fmt::format("{}{}", is_up ? "" : "s_down,", kind);
  return MapReply({{"name", name},
                   {"ip", address.host},
                   {"port", std::to_string(address.port)},
                   {"runid", ClusterNodeName(view.state->cluster_id, member.id)},
                   {"flags", flags}});
}

Reply DescribeMaster(const Subsystems& node, const SentinelView& view) {
  const ServiceOptions& options = node.env.options;
  const std::shared_ptr<ShardGroup> replica =
      node.routing->router.FindReplica(kFirstDataGroup).group;
  const Term term = replica == nullptr ? Term() : replica->GetStatus().core.term;
  const std::string others = std::to_string(view.is_up.size() - 1);
  const std::size_t voters = view.state->shards.front().replicas.size();
  return MapReply(
      {{"down-after-milliseconds",
        std::to_string(options.sentinel_down_after / std::chrono::milliseconds(1))},
       {"role-reported", "master"},
       {"config-epoch", std::to_string(term.value())},
       {"num-slaves", others},
       {"num-other-sentinels", others},
       {"quorum", std::to_string(voters / 2 + 1)}},
      DescribeInstance(view, view.master, options.sentinel_name, "master", !view.is_down));
}

Reply MasterAddress(const Subsystems& /*node*/, const SentinelView& view) {
  const HostPort address = SplitHostPort(view.master.client_address);
  return Reply::Array({Reply::Bulk(address.host), Reply::Bulk(std::to_string(address.port))});
}

Reply DescribeReplicas(const Subsystems& /*node*/, const SentinelView& view) {
  const HostPort master = SplitHostPort(view.master.client_address);
  std::vector<Reply> replicas;
  for (const auto& [id, is_up] : view.is_up) {
    if (id == view.master.id) continue;
    const ClusterMember& member = *view.state->FindMember(id);
    replicas.push_back(
        MapReply({{"role-reported", "slave"},
                  {"master-link-status", is_up ? "ok" : "err"},
                  {"master-host", master.host},
                  {"master-port", std::to_string(master.port)},
                  {"slave-priority", "100"}},
                 DescribeInstance(view, member, member.client_address, "slave", is_up)));
  }
  return Reply::Array(std::move(replicas));
}

Reply OtherSentinels(const Subsystems& node, const SentinelView& view) {
  std::vector<Reply> sentinels;
  for (const auto& [id, is_up] : view.is_up) {
    if (id == node.env.options.node) continue;
    sentinels.push_back(DescribeInstance(view, *view.state->FindMember(id),
                                         ClusterNodeName(view.state->cluster_id, id), "sentinel",
                                         is_up));
  }
  return Reply::Array(std::move(sentinels));
}

Reply CheckQuorum(const Subsystems& /*node*/, const SentinelView& view) {
  return Reply::Simple(
      fmt::format("OK {} usable Sentinels. Quorum and failover authorization can be reached",
                  std::ranges::count_if(view.is_up, [](const auto& each) { return each.second; })));
}

// A subcommand whose argument is the name of the master.
template <Reply (*kReport)(const Subsystems&, const SentinelView&)>
Reply ReportByName(Session& session, Arguments arguments) {
  const Subsystems& node = *session.node;
  if (node.sentinel == nullptr) return SentinelIsOff();
  if (arguments[2] != node.env.options.sentinel_name) {
    return kReport == MasterAddress ? Reply::NullArray() : NoSuchMaster();
  }
  const SentinelView view = node.sentinel->Look();
  return view.is_down ? NoMasterKnown() : kReport(node, view);
}

// A master that is down is listed with its flag, because redis-py gives up at an error here.
Reply ListMasters(Session& session, Arguments /*arguments*/) {
  const Subsystems& node = *session.node;
  if (node.sentinel == nullptr) return SentinelIsOff();
  // StackExchange.Redis opens its connections to Sentinels with this command, and then requires
  // INFO to say "sentinel". On its connections to a master it sends other commands first.
  session.talks_to_sentinel |= !session.has_sent_commands;
  const SentinelView view = node.sentinel->Look();
  if (view.master.id == kNoNode) return Reply::Array({});
  return Reply::Array({DescribeMaster(node, view)});
}

Reply SentinelId(Session& session, Arguments /*arguments*/) {
  const Environment& env = session.node->env;
  if (session.node->sentinel == nullptr) return SentinelIsOff();
  return Reply::Bulk(ClusterNodeName(env.Cluster()->cluster_id, env.options.node));
}

void HandOverOnLeader(LeaderCall call) {
  const std::shared_ptr<ShardGroup> group = call.group;
  group->TransferLeadership(kNoNode, [group,
                                      done = std::move(call.done)](const Status& status) mutable {
    done(status || !group->IsLeader() ? Reply::Ok()
                                      : Reply::Error("NOGOODSLAVE " + status.error().message()));
  });
}

Future<Reply> SwitchMaster(const AsyncCall& call) {
  const Environment& env = call.node->env;
  const Arguments arguments = call.command.arguments.view();
  if (call.node->sentinel == nullptr) co_return SentinelIsOff();
  if (arguments[2] != env.options.sentinel_name) co_return NoSuchMaster();
  co_return co_await AskLeader(call.calls, kFirstDataGroup, *call.command.spec, arguments,
                               env.Now() + env.options.request_timeout);
}

}  // namespace

std::span<const CommandSpec> SentinelCommands() {
  constexpr auto kAdmin =
      kAnyTime | CommandFlag::kAdmin | CommandFlag::kNoScript | CommandFlag::kAllowBusy;
  static constexpr CommandSpec kSentinelCommands[] = {
      NodeCommand("sentinel|ckquorum", 3, kAdmin, {}, ReportByName<CheckQuorum>),
      NodeCommand("sentinel|failover", 3, kAdmin | CommandFlag::kAudited | CommandFlag::kAlone, {},
                  nullptr,
                  {.check = [](Arguments /*arguments*/) { return std::optional<Reply>(); },
                   .serve_async = SwitchMaster,
                   .on_leader = HandOverOnLeader}),
      NodeCommand("sentinel|get-master-addr-by-name", 3, kAdmin, {}, ReportByName<MasterAddress>),
      NodeCommand("sentinel|help", 2, kAnyTime, {}, TellHelp),
      NodeCommand("sentinel|master", 3, kAdmin, {}, ReportByName<DescribeMaster>),
      NodeCommand("sentinel|masters", 2, kAdmin, {}, ListMasters),
      NodeCommand("sentinel|myid", 2, kAdmin, {}, SentinelId),
      NodeCommand("sentinel|replicas", 3, kAdmin, {}, ReportByName<DescribeReplicas>),
      NodeCommand("sentinel|sentinels", 3, kAdmin, {}, ReportByName<OtherSentinels>),
      NodeCommand("sentinel|slaves", 3, kAdmin, {}, ReportByName<DescribeReplicas>),
  };
  static constexpr CommandSpec kSentinel{
      .full_name = "sentinel", .arity = -2, .subcommands = kSentinelCommands};
  return {&kSentinel, 1};
}

}  // namespace seshat
