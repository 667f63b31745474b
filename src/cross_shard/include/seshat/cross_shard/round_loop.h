// RoundLoop: serves all requests that wait as one round after another, and lets a BatchDelay gather
// them in between.
// Source: docs/design.md#bundles.
#pragma once

#include <cstddef>
#include <deque>
#include <memory>
#include <utility>
#include <vector>

#include "seshat/cross_shard/obstacles.h"
#include "seshat/cross_shard/step_timeout.h"
#include "seshat/routing/batch_delay.h"

namespace seshat {

// `Server` derives from it, and has these members:
//
//   // No round is under way, and one begins if `has_requests`.
//   void OnTurn(bool has_requests);
//   // Takes the requests of the next round from `queue_`.
//   std::vector<Request> TakeRequests();
//   // The next round may begin when the result is ready.
//   Future<CallStatus> ServeRound(std::vector<Request> requests);
//
// Threads: Enqueue is thread-safe; the rest is owned by the lane's executor.
template <typename Server, typename Request>
class RoundLoop : public std::enable_shared_from_this<Server> {
 private:
  friend Server;

  explicit RoundLoop(ShardCalls calls)
      : calls_(std::move(calls)), obstacles_(std::make_shared<Obstacles>(calls_, [] {})) {}

  void Enqueue(Request request) {
    calls_.lane().Push([self = this->shared_from_this(), queued = std::move(request)]() mutable {
      if (self->delay_.IsActive(self->calls_.Now())) {
        self->delay_.OnRequest(true);
      } else {
        self->delay_.OnLateRequests(1);
      }
      self->queue_.push_back(std::move(queued));
      self->Wake();
    });
  }

  void Wake() {
    if (is_serving_ || delay_.IsActive(calls_.Now())) return;
    is_serving_ = !queue_.empty();
    // After the requests that have arrived in the same turn.
    if (is_serving_) calls_.lane().Push([self = this->shared_from_this()] { self->Serve(); });
    static_cast<Server*>(this)->OnTurn(is_serving_);
  }

  // Without shard 1, parked keys would be of no use to anybody until it is back.
  bool CanOrder() const {
    return !calls_.is_stopping() && !obstacles_->IsDown(kFirstDataGroup, false);
  }

  Future<CallStatus> Serve() {
    const std::shared_ptr<Server> self = this->shared_from_this();
    obstacles_->AddLeaderless();
    std::vector<Request> requests = self->TakeRequests();
    if (const std::size_t count = requests.size(); count > 0) {
      const MonotonicTime begun_at = calls_.Now();
      delay_.OnSent();
      std::ignore = co_await self->ServeRound(std::move(requests));
      delay_.OnAnswered(count, begun_at, calls_.Now());
    }
    is_serving_ = false;
    if (delay_.IsActive(calls_.Now())) {
      calls_.lane().PushAt(delay_.until(), [weak = this->weak_from_this()] {
        if (const auto alive = weak.lock()) alive->Wake();
      });
    }
    Wake();
    co_return CallStatus();
  }

  const ShardCalls calls_;
  const std::shared_ptr<Obstacles> obstacles_;
  std::deque<Request> queue_;
  StepTimeout timeout_;
  BatchDelay delay_{128};
  bool is_serving_ = false;
};

}  // namespace seshat
