// Bundler: takes the stages across shards of this node's clients, and sends all that wait as one
// Bundle after another. Every node has one, so their rate grows with the cluster.
// Source: docs/design.md#bundles.
#pragma once

#include <atomic>
#include <memory>
#include <utility>
#include <vector>

#include "seshat/cross_shard/bundle.h"
#include "seshat/cross_shard/round_loop.h"

namespace seshat {

// Threads: Submit, HasTraffic and is_busy are thread-safe; the rest is owned by the lane's
// executor.
class Bundler final : public UnitBundler, public RoundLoop<Bundler, BundledUnit> {
 public:
  explicit Bundler(ShardCalls calls) : RoundLoop(std::move(calls)) {}

  void Submit(std::shared_ptr<const Unit> unit, std::size_t room, bool awaits_run,
              UniqueFunction<void(UnitOutcome)> done) override;
  bool HasTraffic() const override { return has_traffic_.load() && is_busy(); }
  // While units are expected, the last bundle waits for them before it runs, but not for long.
  void ExpectUnits(bool are_expected);
  // Has the shards run what the last bundle has answered already.
  Future<CallStatus> RunAnswered();
  // Whether a bundle is under way, or its order has yet to be closed.
  bool is_busy() const { return open_bundles_.load() > 0; }

 private:
  friend RoundLoop;
  void OnTurn(bool has_units);
  // Refuses those that need a shard that is down.
  std::vector<BundledUnit> TakeRequests();
  Future<CallStatus> ServeRound(std::vector<BundledUnit> units);

  Future<CallStatus> Send(std::vector<BundledUnit> units);
  Future<CallStatus> Run(std::shared_ptr<Bundle> bundle);
  // Bounds the time for which `unrun_` waits for units.
  void RunSoon();
  // Has the order closed with the next one, or soon.
  void CloseLater(const TransactionId& bundle);
  void End(const std::vector<TransactionId>& bundles);

  // It runs with the parks of the next bundle if one follows soon, which halves the calls.
  std::shared_ptr<Bundle> unrun_;
  std::weak_ptr<Bundle> answered_;  // the last `unrun_`, until it has run
  bool expects_units_ = false;
  std::vector<TransactionId> to_close_;
  std::uint64_t close_timers_ = 0;  // only the last one counts
  std::atomic<std::size_t> open_bundles_{0};
  std::atomic<bool> has_traffic_{false};
};

}  // namespace seshat
