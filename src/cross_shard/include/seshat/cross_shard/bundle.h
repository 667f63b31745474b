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

struct BundledUnit {
  std::shared_ptr<const Unit> unit = nullptr;
  std::size_t room = 0;                         // that is left for its replies
  UniqueFunction<void(UnitOutcome)> done = {};  // null once it has its outcome
  std::vector<std::string> replies = {};        // by share
  std::size_t missing_replies = 0;
};

// Call Park, Order and Run in turn. Once no unit is open, the others do nothing.
// Threads: owned by the lane's executor. Lifetime: it outlives its calls.
class Bundle {
 public:
  Bundle(ShardCalls calls, std::vector<BundledUnit> units);
  ~Bundle();
  Bundle(const Bundle&) = delete;
  Bundle& operator=(const Bundle&) = delete;

  const TransactionId& id() const { return id_; }

  // Refuses the units that a shard has not accepted by `until`. Gives the shards that have failed.
  Future<std::map<GroupId, CallFailure>> Park(MonotonicTime until);
  // `closed`: earlier bundles whose orders it closes. False: that may not have happened.
  Future<bool> Order(std::vector<TransactionId> closed);
  // True: all shards have run it, so its order can be closed.
  Future<bool> Run();

 private:
  struct Part {
    std::string units;
    bool grows = false;
    std::vector<std::pair<std::uint32_t, std::size_t>> shares;  // the unit, and its share here
  };

  // False: the shard has parked nothing.
  bool TakeParkReply(const Reply& reply, const Part& part);
  Future<bool> RunPart(GroupId shard);
  void End(BundledUnit& unit, UnitOutcome outcome);
  void EndAll(const UnitOutcome& outcome);
  void DropParts();

  const ShardCalls calls_;
  const TransactionId id_;
  std::vector<BundledUnit> units_;
  std::map<GroupId, Part> parts_;  // after Park, those that are parked
  std::vector<UnixMillis> times_;  // at which they were
  BundleOrder order_;
  std::vector<BundleOrder> open_orders_;  // up to this one
};

}  // namespace seshat
