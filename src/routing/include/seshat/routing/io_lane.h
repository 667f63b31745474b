// IoLane: what the connections of one I/O executor share: the way of completions back to it, the
// watch over deadlines, and the requests that wait for a leader.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "seshat/apply/data_command.h"
#include "seshat/apply/row_prefetch.h"
#include "seshat/base/mutex.h"
#include "seshat/base/time.h"
#include "seshat/base/unique_function.h"
#include "seshat/clients/command_sampler.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/executor.h"
#include "seshat/routing/number_window.h"
#include "seshat/routing/router.h"

namespace seshat {

class LeaderClient;
class Stage;
class Broadcaster;

// Blocking commands across shards, by what they wait for (NothingYet::Lines), in order of
// arrival. A command is in one line for each of its keys, and only the first of a line watches it.
using WaitLines = std::map<std::string, std::list<Stage*>>;

// Threads: owned by its executor, except Push (thread-safe).
class IoLane : public std::enable_shared_from_this<IoLane> {
 public:
  // `session` is this lane's alone, also among all other nodes and starts.
  IoLane(Executor& executor, const Clock& clock, std::uint64_t session)
      : executor_(executor), clock_(clock), session_(session) {}

  // Runs `task` on the executor, soon. All that is pushed before the executor comes round shares
  // one Post. What is pushed is bounded by the stages in flight, one a connection.
  void Push(UniqueFunction<void()> task) SESHAT_EXCLUDES(mutex_);

  // A callback for any thread, to be called once. It passes its arguments to `function` on the
  // lane.
  template <typename Function>
  auto Bind(Function function) {
    return [self = shared_from_this(), function = std::move(function)](auto... results) mutable {
      self->Push([function = std::move(function), ... results = std::move(results)]() mutable {
        function(std::move(results)...);
      });
    };
  }
  Executor& executor() const { return executor_; }
  void PushAt(MonotonicTime when, UniqueFunction<void()> task) {
    executor_.PostAt(when, std::move(task));
  }

  // From Watch to Unwatch, the lane keeps `request` and checks its deadlines.
  void Watch(std::shared_ptr<LeaderClient> request);
  void Unwatch(LeaderClient& request);
  // Has `request` try again in a few milliseconds.
  void Park(std::shared_ptr<LeaderClient> request);

  using OnPermit = UniqueFunction<void(Result<ReadPermit>)>;
  // As ShardGroup::RequestRead, but all reads of a turn share one request to each replica. `done`
  // runs on the lane, after this call.
  void RequestRead(const std::shared_ptr<ShardGroup>& replica, OnPermit done);

  WaitLines& wait_lines() { return wait_lines_; }
  std::weak_ptr<Broadcaster>& broadcaster() { return broadcaster_; }
  RowPrefetch& prefetch() { return prefetch_; }
  CommandSampler& sampler() { return sampler_; }

  std::uint64_t session() const { return session_; }
  // For a command that may have to be sent again. `Release` it when its reply is here, or nobody
  // waits for it any more.
  CommandOrigin NextOrigin();
  void Release(std::uint64_t number) { command_numbers_.Release(number); }
  const NumberWindow& command_numbers() const { return command_numbers_; }
  // The replies that `shard` has given since the lane last confirmed them (SESHAT.CONFIRM).
  struct Unconfirmed {
    std::size_t bytes = 0;
    bool is_due = false;  // a confirmation is scheduled or in flight
  };
  Unconfirmed& unconfirmed(GroupId shard) { return unconfirmed_[shard]; }
  // Of the messages that go through the log. Each is released when it has been broadcast.
  NumberWindow& message_numbers() { return message_numbers_; }

  // Lets go of every request. Pre: the executor has stopped.
  void Clear();

  // The newest routing table, looked up without a lock while it does not change.
  const std::shared_ptr<const RoutingTable>& Table(Router& router);

 private:
  struct ReadsOfReplica {
    std::shared_ptr<ShardGroup> replica;
    std::vector<OnPermit> waiting;
  };

  void Drain();
  void SendReads();
  void ArmDeadlines();
  void OnDeadlines();
  void ArmRetries();
  void OnRetries();

  Executor& executor_;
  const Clock& clock_;
  const std::uint64_t session_;

  // Owned by the executor.
  NumberWindow command_numbers_;
  NumberWindow message_numbers_;
  std::map<GroupId, Unconfirmed> unconfirmed_;
  std::vector<std::shared_ptr<LeaderClient>> watched_;
  std::vector<std::shared_ptr<LeaderClient>> parked_;
  std::vector<ReadsOfReplica> reads_;  // of this turn
  WaitLines wait_lines_;
  std::weak_ptr<Broadcaster> broadcaster_;
  RowPrefetch prefetch_;
  CommandSampler sampler_{session_};
  std::vector<UniqueFunction<void()>> draining_;
  bool deadlines_armed_ = false;
  bool retries_armed_ = false;
  std::shared_ptr<const RoutingTable> table_;
  std::uint64_t table_version_ = 0;

  Mutex mutex_;
  std::vector<UniqueFunction<void()>> pushed_ SESHAT_GUARDED_BY(mutex_);
  bool posted_ SESHAT_GUARDED_BY(mutex_) = false;
};

}  // namespace seshat
