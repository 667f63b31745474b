// Bundle: some units of one node on their way through the three steps. Each shard parks its part,
// shard 1 orders the units that all their shards have accepted, and each shard runs its part.
// Source: docs/design.md#bundles.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "seshat/routing/shard_calls.h"

namespace seshat {

namespace v1 {
class ParkReply;
}  // namespace v1

struct BundledUnit {
  std::shared_ptr<const Unit> unit = nullptr;
  std::size_t room = 0;  // that is left for its replies
  bool awaits_run = true;
  UniqueFunction<void(UnitOutcome)> done = {};  // null once it has its outcome
  std::vector<std::string> replies = {};        // by share
  std::size_t missing_replies = 0;
};

// Call Park, Order and Run in turn. Each does only what those before it have left to do.
// Threads: owned by the lane's executor. Lifetime: it outlives its calls.
class Bundle {
 public:
  Bundle(ShardCalls calls, std::vector<BundledUnit> units);
  ~Bundle();
  Bundle(const Bundle&) = delete;
  Bundle& operator=(const Bundle&) = delete;

  const TransactionId& id() const { return id_; }

  // Refuses the units that a shard has not accepted by `until`. Gives the shards that have failed.
  // The same calls run the parts of `previous`, if it is not null. Pre: it may_run_later().
  Future<std::map<GroupId, CallFailure>> Park(MonotonicTime until, Bundle* previous);
  // `closed`: earlier bundles whose orders it closes. False: that may not have happened.
  Future<bool> Order(std::vector<TransactionId> closed);
  // After Order: it is ordered, and no client waits for its run.
  bool may_run_later() const;
  // True: all shards have run it, so its order can be closed. It may be repeated.
  Future<bool> Run();

 private:
  struct Part {
    std::string units;
    bool grows = false;
    std::vector<std::pair<std::uint32_t, std::size_t>> shares;  // the unit, and its share here
  };

  void TakeParkReply(const v1::ParkReply& parked, const Part& part);
  Future<bool> RunPart(GroupId shard);
  void End(BundledUnit& unit, UnitOutcome outcome);
  void EndAll(const UnitOutcome& outcome);
  void DropParts();

  const ShardCalls calls_;
  const TransactionId id_;
  std::vector<BundledUnit> units_;
  std::map<GroupId, Part> parts_;       // after Park, those that are parked
  std::vector<UnixMillis> times_;       // at which they were
  std::uint64_t clock_correction_ = 0;  // of their shards
  BundleOrder order_;
  bool is_ordered_ = false;
  std::vector<BundleOrder> open_orders_;  // up to this one
};

}  // namespace seshat
