// Background work that repeats at a fixed interval.
#pragma once

#include <functional>
#include <memory>
#include <utility>

#include "seshat/base/time.h"
#include "seshat/base/unique_function.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/executor.h"

namespace seshat {

// Calls `step` on `executor` until it returns false. Each call, also the first, follows a pause of
// `interval`, so a slow step never causes a backlog.
// Lifetime: `clock`, and whatever `step` uses, outlive the executor's last task.
inline void RunPeriodically(Executor& executor, const Clock& clock, Duration interval,
                            UniqueFunction<bool()> step) {
  executor.PostAt(clock.Now() + interval,
                  [&executor, &clock, interval, step = std::move(step)]() mutable {
                    if (step()) RunPeriodically(executor, clock, interval, std::move(step));
                  });
}

// Calls `step` on `owner` in the same way, until `owner` is destroyed.
template <typename Owner, typename Step>
void RunPeriodically(Executor& executor, const Clock& clock, Duration interval,
                     std::weak_ptr<Owner> owner, Step step) {
  RunPeriodically(executor, clock, interval, [owner = std::move(owner), step] {
    const std::shared_ptr<Owner> alive = owner.lock();
    if (alive != nullptr) std::invoke(step, *alive);
    return alive != nullptr;
  });
}

}  // namespace seshat
