// Turn: one pass of a thread over the events that are ready.
//
// A system call or a wake-up costs more than most events do. So the events of a turn only fill
// queues, and each queue is served once, when the turn ends. A lone event is a turn of its own and
// waits for nothing.
#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <vector>

#include "seshat/base/unique_function.h"
#include "seshat/ports/clock.h"

namespace seshat {

// Lasts from construction to destruction. The thread must not block meanwhile. An action does not
// reserve its queue: another thread may serve it first, so the action may find nothing to do.
// Threads: owned by the thread that made it. Static members refer to that thread's innermost turn.
class Turn {
 public:
  // No action runs while one of an earlier step waits.
  enum class Step {
    kWork,    // may fill further queues
    kOutput,  // writes to a peer, or wakes a thread
    kLast,    // serves the sockets of clients, for which nothing else on this node waits
  };

  Turn();
  ~Turn();
  Turn(const Turn&) = delete;
  Turn& operator=(const Turn&) = delete;

  // Runs `action` when the turn ends, unless one waits already for the same step and `queue`.
  // Outside a turn it runs within the call, in a turn of its own.
  // Lifetime: what `action` refers to outlives the turn.
  static void Defer(Step step, const void* queue, UniqueFunction<void()> action);
  // Runs the waiting actions of kOutput. Call it before work that takes long.
  static void FlushOutput();

  bool HasActions() const;
  // Runs all actions, also those that they defer, and begins the next turn.
  void End();

 private:
  struct Action {
    const void* queue = nullptr;
    UniqueFunction<void()> run;
  };
  struct Actions {
    // False if none waits.
    bool RunNext();

    std::vector<Action> list;
    std::size_t next = 0;  // those before it have begun
  };

  Actions& ActionsOf(Step step) { return steps_[static_cast<std::size_t>(step)]; }

  Turn* const outer_;
  std::array<Actions, 3> steps_;
};

// Runs an event loop, such as Asio's, until it stops. A turn lasts until no handler is ready. It is
// bounded, because a busy loop always has one.
template <typename Loop>
void RunInTurns(Loop& loop, const Clock& clock) {
  constexpr Duration kDeferralMax = std::chrono::microseconds(500);
  Turn turn;
  while (loop.run_one() > 0) {
    if (!turn.HasActions()) continue;
    const MonotonicTime end = clock.Now() + kDeferralMax;
    while (loop.poll_one() > 0 && clock.Now() < end) continue;
    turn.End();
  }
}

}  // namespace seshat
