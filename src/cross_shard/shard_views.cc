#include "shard_views.h"

#include <algorithm>
#include <string>
#include <utility>

#include "seshat/routing/pinned_views.h"

namespace seshat {

Future<CallStatus> ShardViews::Pin() {
  // This also shows that all shards answer, so that none is locked while another is awaited.
  ShardTransaction reader(calls_.Bypassing(), kFirstDataGroup, /*needs_room=*/false);
  CallStatus status = co_await FetchFromAll(reader);
  if (status) status = co_await PinAt(reader);
  if (status) status = co_await FetchFromAll(reader);
  // If so, all views were current when the second fetch began.
  const auto is_unchanged = [&](const auto& shard) {
    const auto view = views_.find(shard.first);
    return view != views_.end() && view->second.revision == shard.second.revision() &&
           shard.second.locked_slots() == SlotSet().Encode() && !shard.second.has_parts();
  };
  if (!status || std::ranges::all_of(reader.fetched(), is_unchanged)) co_return status;

  ShardTransaction locks(calls_.Bypassing(), kFirstDataGroup, /*needs_room=*/false);
  status = co_await locks.LockAll();
  if (!status) co_return status;
  status = co_await PinAt(locks);
  const CallStatus released = co_await locks.Commit();
  // A lock that has ended early has let writes through.
  if (!released) co_return CallTurnedAway(TurnedAway::kElsewhere);
  co_return status;
}

Future<CallStatus> ShardViews::FetchFromAll(ShardTransaction& reader) const {
  std::map<GroupId, v1::FetchRequest> requests;
  for (const auto& [group, scope] : calls_.table()->Split({.slots = SlotSet::All()})) {
    requests.try_emplace(group);
  }
  return reader.Fetch(std::move(requests));
}

Future<CallStatus> ShardViews::PinAt(ShardTransaction& reader) {
  const std::shared_ptr<const RoutingTable> table = calls_.table();
  const NodeId self = calls_.env().options.node;
  std::map<GroupId, Future<Reply>> pins;
  views_.clear();
  for (const auto& [group, fetched] : reader.fetched()) {
    const ShardRoute* const route = table->FindGroup(group);
    const bool is_here = route != nullptr && HasCurrentReplica(*route, self) &&
                         !route->replica.group->ShouldBeBypassed();
    const NodeId node = is_here ? self : calls_.routing().leaders.LeaderOf(group);
    views_[group] = {.node = node, .time = {fetched.time_ms()}};
    pins.emplace(group, Send(node, {.id = id_, .group = group, .index = LogIndex(fetched.index())},
                             Routing::kQuestionTimeout));
  }
  CallStatus status;
  for (const auto& pin : pins) {
    const Reply reply = co_await pin.second;
    if (reply.IsError()) status = CallTurnedAway(TurnedAway::kElsewhere);
    views_[pin.first].revision = static_cast<std::uint64_t>(reply.integer);
  }
  co_return status;
}

std::vector<Future<Reply>> ShardViews::Read(int database, Arguments command) const {
  std::vector<Future<Reply>> parts;
  for (const auto& [group, view] : views_) {
    const PinnedRead read{.id = id_,
                          .group = group,
                          .command = {command.begin(), command.end()},
                          .database = database,
                          .time = view.time};
    Send(view.node, read, calls_.env().options.request_timeout)
        .Then([calls = calls_, done = PromiseOf(parts.emplace_back())](Reply part) mutable {
          done(calls.Charged(std::move(part)));
        });
  }
  return parts;
}

Future<Reply> ShardViews::Send(NodeId node, const PinnedRead& read, Duration timeout) const {
  if (node == calls_.env().options.node) return ServePinnedRead(calls_, read);
  return calls_.RunOn(node, read, timeout, ReplyOf(TurnedAway::kElsewhere));
}

}  // namespace seshat
