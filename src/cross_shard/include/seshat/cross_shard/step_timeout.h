// StepTimeout: how long a batch or a bundle waits for a shard before it goes on without it.
#pragma once

#include <algorithm>
#include <chrono>

#include "seshat/base/time.h"
#include "seshat/clients/environment.h"

namespace seshat {

// Threads: a value type.
class StepTimeout {
 public:
  Duration value() const { return value_; }

  // A shard that is only slow must get through in the end.
  void Adapt(Duration took, bool has_succeeded, const ServiceOptions& options) {
    const Duration next = has_succeeded ? (value_ + 2 * took) / 2 : std::max(value_, 2 * took);
    value_ = std::clamp(next, kMin, std::max(kMin, options.leaderless_wait));
  }

 private:
  // All commands wait this long, once, for a shard that has stopped answering.
  static constexpr Duration kMin = std::chrono::milliseconds(300);

  Duration value_ = kMin;
};

}  // namespace seshat
