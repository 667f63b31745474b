#include "seshat/routing/sentinel_watch.h"

#include <fmt/format.h>

#include <chrono>
#include <string>
#include <utility>

#include "seshat/base/host_port.h"

namespace seshat {
namespace {

// Clients that have lost their master connect again just as the election ends, because AUTH waits
// for it. ioredis gives up for good if it gets +switch-master while it connects.
constexpr Duration kSwitchDelay = std::chrono::milliseconds(500);

std::string HostAndPort(const ClusterMember& member) {
  const HostPort address = SplitHostPort(member.client_address);
  return fmt::format("{} {}", address.host, address.port);
}

}  // namespace

SentinelView SentinelWatch::Look() {
  const MutexLock lock(mutex_);
  const Environment& env = routing_.env;
  view_.state = env.Cluster();
  view_.is_up.clear();
  for (const ClusterMember& member : view_.state->members) {
    if (member.client_address.empty()) continue;
    view_.is_up[member.id] = !member.is_leaving && !routing_.leaders.IsSilent(member.id);
  }
  const std::shared_ptr<ShardGroup> replica = routing_.router.FindReplica(kFirstDataGroup).group;
  const NodeId leader = replica == nullptr ? kNoNode : replica->Leader();
  if (view_.is_up.contains(leader)) {
    const ClusterMember& master = *view_.state->FindMember(leader);
    if (master.client_address != view_.master.client_address) {
      view_.former_master = std::exchange(view_.master, master);
      view_.master_since = env.Now();
    }
    view_.is_down = false;
    leaderless_since_.reset();
  } else {
    if (!leaderless_since_) leaderless_since_ = env.Now();
    view_.is_down |= env.Now() - *leaderless_since_ >= env.options.sentinel_down_after;
  }
  return view_;
}

void SentinelWatch::Tick() {
  const SentinelView now = Look();
  if (now.master.id == kNoNode || routing_.env.Now() - now.master_since < kSwitchDelay) return;
  const SentinelView before = std::exchange(announced_, now);
  Announce(before, now);
  if (!now.is_down || before.is_down) return;
  for (const auto& client : routing_.clients.registry.All()) {
    if (client->address.can_be_redirected) client->Give(ClientOrder::kCloseAfterReply);
  }
}

// Source: the Redis Sentinel documentation, for the channels and the format of their messages.
void SentinelWatch::Announce(const SentinelView& before, const SentinelView& now) const {
  const std::string& name = routing_.env.options.sentinel_name;
  const std::string master = fmt::format("{} {}", name, HostAndPort(now.master));
  // Also if the announced master is back: clients may have been given the one in between.
  if (now.former_master.id != kNoNode && now.master_since != before.master_since) {
    Publish(kSwitchMasterChannel,
            fmt::format("{} {} {}", name, HostAndPort(now.former_master), HostAndPort(now.master)));
  } else if (before.is_down != now.is_down) {
    Publish(now.is_down ? "+sdown" : "-sdown", "master " + master);
  }
  for (const auto& [id, is_up] : now.is_up) {
    if (id == now.master.id) continue;
    const ClusterMember& member = *now.state->FindMember(id);
    const std::string replica =
        fmt::format("slave {} {} @ {}", member.client_address, HostAndPort(member), master);
    const bool is_new = id == before.master.id || !before.is_up.contains(id);
    if (is_new) Publish("+slave", replica);
    if (is_up != (is_new || before.is_up.at(id))) Publish(is_up ? "-sdown" : "+sdown", replica);
  }
}

void SentinelWatch::Publish(std::string_view channel, std::string_view text) const {
  routing_.clients.subscriptions.Publish(ChannelKind::kChannel, channel, text);
}

}  // namespace seshat
