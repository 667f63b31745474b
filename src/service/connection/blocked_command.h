// BlockedCommand: the command, such as BLPOP, for which a connection waits until there is data.
//
// If its keys are in one shard, it waits in that shard's queue, and its stage has ended. Otherwise
// its RoutingStage waits.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <variant>

#include "seshat/routing/event_feeds.h"
#include "seshat/routing/stage.h"

namespace seshat {

// Threads: owned by the connection's I/O executor. Lifetime: `lane` and `feeds` outlive it.
class BlockedCommand {
 public:
  struct InShard {
    std::shared_ptr<BlockedClients> queue = {};
    std::uint64_t number = 0;
    const CommandSpec* spec = nullptr;
    MonotonicTime started_at = {};
    Duration took = {};  // until the wait began
    GroupId group = {};
  };
  using OnReply = std::function<void(const InShard& wait, const Reply& reply)>;

  // `on_reply` is called when a wait in a shard has ended.
  BlockedCommand(IoLane& lane, EventFeeds& feeds, OnReply on_reply)
      : lane_(lane), feeds_(feeds), on_reply_(std::move(on_reply)) {}

  // `stage` has ended with `reply`.
  void WaitInShard(const Stage& stage, const WaitingReply& reply, MonotonicTime now);
  // Lifetime: `stage` lives until EndWaitInStage or Stop(kGone).
  void WaitInStage(Stage& stage) { wait_ = &stage; }
  // False: there was no such wait.
  bool EndWaitInStage();
  // The reply comes as usual, since an element may have been taken meanwhile. After kGone none
  // does.
  void Stop(WaitingEnd why);
  // Runs `task` at `when` if the same wait in a shard still lasts.
  void IfStillInShard(MonotonicTime when, UniqueFunction<void()> task);

  bool is_waiting() const { return !std::holds_alternative<std::monostate>(wait_); }
  bool is_in_shard() const { return std::holds_alternative<std::shared_ptr<InShard>>(wait_); }

  // The end of its timeout. It stays when the command is routed again because its slot has moved.
  std::optional<MonotonicTime> until;

 private:
  IoLane& lane_;
  EventFeeds& feeds_;
  const OnReply on_reply_;
  // The only owner of InShard: callbacks that find it gone do nothing.
  std::variant<std::monostate, std::shared_ptr<InShard>, Stage*> wait_;
};

}  // namespace seshat
