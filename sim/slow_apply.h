// SlowApply: the store as the service sees it when the apply thread lags and runs beside it.
//
// A task of the simulator is otherwise atomic, which would hide reads of several rows that lack a
// view. Here entries are applied just before and after reads of the newest state.
#pragma once

#include <memory>
#include <string_view>

#include "executor.h"
#include "scheduler.h"
#include "seshat/ports/state_store.h"

namespace seshat {

// Threads: owned by the simulation's thread. Lifetime: must not outlive its arguments.
class SlowApply final : public StateStore {
 public:
  SlowApply(SimScheduler& scheduler, StateStore& store, SimExecutor& apply)
      : scheduler_(scheduler), store_(store), apply_(apply) {}

  // A new leader then takes requests before it has applied the entries of the one before.
  void OnLeadershipChange();

  Result<Lookup> Get(GroupId group, std::string_view key, ReadTier tier) const override;
  Result<std::unique_ptr<StateView>> View(GroupId group) const override;
  void Write(GroupId group, StateBatch batch) override;

 private:
  SimScheduler& scheduler_;
  StateStore& store_;
  SimExecutor& apply_;
};

}  // namespace seshat
