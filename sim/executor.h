// SimExecutor: an Executor on simulated time that can be frozen (SIGSTOP) and killed.
#pragma once

#include <deque>
#include <memory>

#include "machine_clock.h"
#include "scheduler.h"
#include "seshat/ports/executor.h"

namespace seshat {

// Each Turn starts a few simulated microseconds after the one before it, so that other nodes' and
// other executors' events fall in between. It runs a random number of the posted tasks. Of those
// dispatched to an idle executor, half at random run inside the call. Tasks must not kill their own
// executor.
// Threads: owned by the simulation's thread.
class SimExecutor : public Executor {
 public:
  SimExecutor(SimScheduler& scheduler, const SimClock& clock);
  // Dies.
  ~SimExecutor() override;

  void Post(UniqueFunction<void()> task) override;
  void Dispatch(UniqueFunction<void()> task) override;
  void PostAt(MonotonicTime when, UniqueFunction<void()> task) override;

  // Drops every task, unrun; later ones too. Idempotent.
  void Die();
  // While paused nothing runs; what is due waits.
  void SetPaused(bool is_paused);
  // No turn starts for so long, as when the thread does not get the CPU.
  void Stall(Duration time);
  // Runs the next task inside this call, even during a stall, as a thread does that preempts the
  // caller's. Does nothing if the caller is one of its tasks.
  void Preempt();

 private:
  struct State;
  std::shared_ptr<State> state_;  // events hold it weakly; null once dead
};

}  // namespace seshat
