// LeaderClient: the one way in which a request reaches the leader of its shard. It is served here
// if possible, else forwarded in one hop.
//
// The retry policy:
//   - A hint is followed at once, up to three times in a row.
//   - Without a leader, the request is parked and tried every few milliseconds. The time
//     (leaderless_wait) and the number of parked commands on the node are bounded.
//   - After a refusal for want of room it is tried in the same way, and does not count as parked.
//   - A client's request waits in order while too much is in flight to the leader (PeerWindows).
//   - A call to a silent node is given up as soon as another node is known to lead.
//   - So is a wait for this node's replica, if its disk is slow or stalled.
//   - A request whose shard was removed is routed again, unless it may have been applied.
// A request may be sent again when its outcome is unknown, so it must be safe to repeat.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "seshat/routing/io_lane.h"
#include "seshat/routing/routing.h"

namespace seshat {

// When a command that has not reached the log stops waiting. It is shortly before `deadline`, so
// that the client hears "not applied" instead of an unknown outcome.
MonotonicTime HoldDeadline(const ServiceOptions& options, MonotonicTime deadline);

// The same for one that waits behind others. It is earlier, because the log is slow then.
MonotonicTime QueueDeadline(const ServiceOptions& options, MonotonicTime deadline);

// For error messages: "5 s".
std::string InSeconds(Duration span);

// Threads: owned by the lane's executor. Lifetime: the subclass keeps `routing` and `lane` alive.
class LeaderClient {
 public:
  virtual ~LeaderClient() = default;

 protected:
  // `route` is in `table`.
  LeaderClient(Routing& routing, IoLane& lane, std::shared_ptr<const RoutingTable> table,
               const ShardRoute& route)
      : routing_(routing), lane_(lane), table_(std::move(table)), route_(&route) {}

  // False: another node has to serve it.
  virtual bool ServeHere() = 0;
  // Of the request and the room for its replies. 0: it does not wait for the peer's window.
  virtual std::size_t WindowBytes() const { return 0; }
  virtual ForwardRequest BeginForward() = 0;
  // Once for each BeginForward, also after EndRequest.
  virtual void EndForward() {}
  // The status is kDone or kRefused.
  virtual void OnForwarded(NodeId from, ForwardReply reply) = 0;
  // The policy allows no further attempt.
  virtual void GiveUp(const Error& why) = 0;
  virtual MonotonicTime deadline() const = 0;
  virtual void OnDeadline() = 0;
  virtual std::string WhyNoLeader() const;
  virtual void OnReplicaChanged() {}
  // The request was routed by an old shard map, and its shard has been removed.
  virtual void OnShardRemoved();

  // In ServeHere, for a callback that this node's replica will call. If the request has been sent
  // elsewhere by then, the callback does nothing. It must run on the lane, and keep `this` alive.
  template <typename Callback>
  auto AwaitReplica(Callback callback) {
    awaits_replica_ = true;
    return [this, number = call_number_, callback = std::move(callback)](auto result) mutable {
      if (number != call_number_) return;
      awaits_replica_ = false;
      callback(std::move(result));
    };
  }
  bool ShouldBypassReplica() const { return replica() != nullptr && replica()->ShouldBeBypassed(); }

  // `self` is this object, which the lane keeps until EndRequest.
  void BeginRequest(std::shared_ptr<LeaderClient> self);
  void EndRequest();
  bool has_ended() const { return has_ended_; }

  // After an attempt that did not finish the request, one of these. `credit` is from the window of
  // the node that `hint_` names.
  void Attempt(Credit credit = {});
  void FollowHint(NodeId asked, NodeId hint);
  virtual void WaitForLeader();
  virtual void WaitForRoom(const Error& why);
  void RetrySoon() { lane_.Park(self_.lock()); }

  const ShardRoute& route() const { return *route_; }
  const RoutingTable& table() const { return *table_; }
  // Before BeginRequest. `route` is in table().
  void set_route(const ShardRoute& route) { route_ = &route; }
  // This node's replica, or null.
  ShardGroup* replica() const { return route_->replica.group.get(); }
  bool LeadsHere() const { return replica() != nullptr && replica()->IsLeader(); }

  bool may_be_applied_ = false;  // an attempt has ended without an answer

 private:
  friend class IoLane;

  bool IsLate(MonotonicTime now) const {
    return deadline() <= now || call_overdue_at_ <= now ||
           (awaits_replica_ && ShouldBypassReplica());
  }
  void OnLate(MonotonicTime now);
  void Retry();

  NodeId ChooseNode();
  void Call(NodeId to, Credit credit);
  void OnCredit(Credit credit);
  void EndCall(ForwardReply reply);
  void OnCallOverdue();

  Routing& routing_;
  IoLane& lane_;
  std::weak_ptr<LeaderClient> self_;
  std::shared_ptr<const RoutingTable> table_;  // keeps route_ alive
  const ShardRoute* route_;
  std::size_t watch_index_ = 0;  // the lane's
  bool has_ended_ = false;

  NodeId hint_;
  std::size_t hints_followed_ = 0;  // since the last wait
  std::size_t guesses_ = 0;
  bool is_parked_ = false;  // counted in Routing::parked_commands
  std::optional<MonotonicTime> leaderless_since_;
  std::optional<MonotonicTime> full_since_;
  std::size_t forwarded_bytes_ = 0;  // in the last call
  MonotonicTime retry_at_ = {};

  bool awaits_replica_ = false;
  bool awaits_credit_ = false;
  NodeId called_;
  MonotonicTime attempted_at_ = {};  // set while leaderless_since_ is
  std::uint64_t call_number_ = 0;    // the replies to earlier calls are ignored
  MonotonicTime call_overdue_at_ = kNever;
  int call_timeout_factor_ = 1;
};

}  // namespace seshat
