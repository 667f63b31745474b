// ShardsTest: one node that leads three shards. Failures of nodes and networks are the simulator's.
#pragma once

#include <gtest/gtest.h>

#include <chrono>
#include <memory>
#include <string>
#include <vector>

#include "seshat/cluster/shard_changes.h"
#include "seshat/cross_shard/shard_transaction.h"
#include "test_node.h"

namespace seshat {

using Words = TestClient::Command;

// The keys "b", "c" and "a" begin in the shards 1, 2 and 3.
class ShardsTest : public ::testing::Test {
 protected:
  static ServiceOptions SmallChunks() {
    ServiceOptions options;
    options.move_chunk_bytes = 2000;
    options.move_bytes_per_second_max = 1'000'000;
    options.move_changes_bytes_max = 100'000;
    return options;
  }

  ShardsTest() {
    for (const SlotRange range :
         {SlotRange{Slot(5000), Slot(9999)}, SlotRange{Slot(10000), Slot(16383)}}) {
      const GroupId id(groups_.size() + 1);
      groups_.push_back(std::make_shared<TestGroup>(node_.loop, node_.store, id));
      node_.service().AddDataGroup(id, groups_.back(), groups_.back()->machine->info());
      Change({.shard = kFirstDataGroup, .slots = {range}, .replicas = {NodeId(1)}});
      // These groups have no disks to preload.
      Change({.kind = ShardChange::Kind::kFound, .move = node_.cluster.Get()->moves.at(0).id});
      FinishMove();
    }
  }
  ~ShardsTest() override {
    for (const auto& group : groups_) group->DropWaiting();
  }

  AppliedState Applied(std::uint64_t shard) {
    return *ReadAppliedState(node_.store, GroupId(shard));
  }
  bool IsMoving() { return !node_.cluster.Get()->moves.empty(); }

  void Change(const ShardChange& change) {
    ClusterState state = *node_.cluster.Get();
    const Reply reply = ChangeShards(change, state);
    ASSERT_FALSE(reply.IsError()) << reply.text;
    node_.cluster.Publish(state);
  }
  // Lets time pass, and stands in for the system group.
  void Pass(int ms) {
    node_.loop.Advance(std::chrono::milliseconds(ms));
    if (!IsMoving()) return;
    const SlotMove move = node_.cluster.Get()->moves.front();
    if (Applied(move.from.value()).shard.last_move != move.id) return;
    Change({.kind = ShardChange::Kind::kFinishMove, .move = move.id});
  }
  void FinishMove() {
    for (int i = 0; i < 1000 && IsMoving(); ++i) Pass(10);
    ASSERT_FALSE(IsMoving());
  }
  void MoveKey(std::string_view key, std::uint64_t from, std::uint64_t to) {
    Change({.kind = ShardChange::Kind::kMoveSlots,
            .shard = GroupId(from),
            .to = GroupId(to),
            .slots = {SlotRange{SlotOf(key), SlotOf(key)}}});
    FinishMove();
  }
  void MoveSomething(Random& random) {
    const ShardPlacement from = node_.cluster.Get()->shards[random.Below(3)];
    if (IsMoving() || from.slots.empty()) return;
    Change({.kind = ShardChange::Kind::kMoveSlots,
            .shard = from.group,
            .to = GroupId(from.group.value() % 3 + 1),
            .slots = from.slots.Highest(1 + random.Below(8000))});
  }

  // Its coordinator was an earlier start of this node.
  const TransactionId lost_{NodeId(1), 99, 1, GroupId(2)};
  void Step(std::uint64_t shard, const v1::ShardStep& step) {
    groups_[shard - 1]->ApplyFromElsewhere(
        EncodedCommand({std::string(kShardStep), step.SerializeAsString()}));
  }
  void Lock(std::uint64_t shard, std::string_view key, const TransactionId& id) {
    v1::ShardStep step = StepOf(id);
    *step.mutable_lock() =
        ToProto(SlotLock{.holder = id, .scope = {.slots = {SlotRange{SlotOf(key), SlotOf(key)}}}});
    Step(shard, step);
  }
  void DecideToDeleteA(const TransactionId& id) {
    v1::ShardStep step = StepOf(id);
    v1::ShardWrite& write = *step.mutable_decide()->add_writes();
    write.set_shard(3);
    write.add_roots()->set_row_key(ValueRowKey(RowKind::kValue, 0, "a"));
    Step(2, step);
  }

  TestNode node_{SmallChunks()};
  std::vector<std::shared_ptr<TestGroup>> groups_{node_.group};
  TestClient client_{node_};
  TestClient other_{node_};
};

}  // namespace seshat
