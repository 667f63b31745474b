// The messages of cross-shard transactions and slot migration (shard.proto). Each input is read as
// every kind of message, by a shard that holds the lock which the seeds name. Errors are fine.
#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/apply/bundled_commands.h"
#include "seshat/apply/gathered_rows.h"
#include "seshat/apply/script_round.h"
#include "seshat/base/check.h"
#include "seshat/base/wire_format.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/shard_state.h"
#include "seshat/v1/shard.pb.h"
#include "support/commands/test_shard.h"
#include "support/fuzz_seeds.h"

namespace seshat {
namespace {

constexpr std::array<std::string_view, 3> kKeys = {"{k}string", "{k}list", "{k}zset"};

std::string SlotOfKeys() {
  SlotSet slots;
  slots.Add(SlotOf("k"));
  return slots.Encode();
}

v1::ShardStep NewStep(std::uint64_t number = 1) {
  v1::ShardStep step;
  step.mutable_id()->set_session(1);
  step.mutable_id()->set_number(number);
  step.mutable_id()->set_home(kTestGroup.value());
  return step;
}

v1::ShardStep LockStep(std::uint64_t number) {
  v1::ShardStep step = NewStep(number);
  *step.mutable_lock()->mutable_holder() = step.id();
  step.mutable_lock()->set_slots(SlotOfKeys());
  return step;
}

std::string AsCommand(std::string_view name, std::string_view argument) {
  return EncodeClientCommand(0, std::array{name, argument});
}

TestShard& LockedShard() {
  static TestShard shard;
  if (shard.applied().KeyCount() > 0) return shard;
  shard.RunLine("SET {k}string v EX 100");
  shard.Run({"RPUSH", "{k}list", std::string(5000, 'a'), std::string(5000, 'b'), "c"});
  shard.RunLine("ZADD {k}zset 1 a 2 b");
  v1::ShardStep begin_import = NewStep();
  begin_import.set_begin_import(1);
  for (const v1::ShardStep& step : {LockStep(1), begin_import}) {
    SESHAT_CHECK(shard.Apply(AsCommand(kShardStep, step.SerializeAsString())).integer == 1);
  }
  return shard;
}

void AddSeedsOfKey(std::string_view key, std::vector<std::string>& seeds) {
  v1::FetchRequest request;
  *request.mutable_id() = NewStep().id();
  v1::RootRequest& root = *request.add_roots();
  root.set_row_key(ValueRowKey(RowKind::kValue, 0, key));
  root.set_first_page(1);
  root.set_end_page(100);
  request.add_watched()->set_key(std::string(key));
  seeds.push_back(request.SerializeAsString());
  seeds.push_back(LockedShard().Run({std::string(kFetch), seeds.back()}).text);
  v1::FetchReply reply;
  SESHAT_CHECK(reply.ParseFromString(seeds.back()) && reply.roots_size() == 1);

  v1::ShardWrite write;
  write.set_shard(kTestGroup.value());
  *write.mutable_roots() = reply.roots();
  write.add_flushed(1);
  write.add_commands(AsCommand("seshat.cleartexts", "SCRIPT"));
  write.add_changes()->add_events("gdel");
  std::vector<v1::ShardStep> steps(3, NewStep());
  *steps[0].mutable_finish() = write;
  *steps[1].mutable_import() = write;
  *steps[2].mutable_decide()->add_writes() = write;
  steps[2].mutable_decide()->add_writes()->set_shard(2);
  steps[2].mutable_decide()->set_session(1);
  for (const v1::ShardStep& step : steps) seeds.push_back(step.SerializeAsString());
}

std::vector<std::string> Seeds() {
  std::vector<v1::ShardStep> steps(16, NewStep());
  steps[0] = LockStep(2);
  *steps[1].mutable_extend() = LockStep(1).lock();
  steps[2].set_abort(true);
  steps[3].set_forget(true);
  steps[4].set_begin_import(2);
  steps[5].set_purge("");
  steps[5].set_purge_slots(SlotOfKeys());
  v1::HandOver& hand_over = *steps[6].mutable_finish()->mutable_hand_over();
  hand_over.set_slots(SlotOfKeys());
  hand_over.mutable_key_counts()->Resize(kDatabaseCount, 0);
  steps[7].mutable_stage()->add_pages()->set_number(1);
  steps[8].set_cancel_move(1);
  steps[9].mutable_correct_clock()->set_number(1);
  steps[9].mutable_correct_clock()->set_shift_ms(1000);
  steps[10].set_shift_clock(true);
  steps[11].set_collect_garbage(true);
  Unit unit;
  for (const std::string_view name : {"INCR", "GET"}) {
    unit.Add(AsCommand(name, "parked"), [](Slot) { return kTestGroup; }, {});
  }
  AppendVarint(*steps[12].mutable_park(), 0);
  AppendWithLength(*steps[12].mutable_park(), unit.shares().at(0).pieces);
  steps[13].mutable_order()->add_shards(kTestGroup.value());
  steps[14].set_run(true);
  *steps[14].add_orders()->mutable_bundle() = NewStep().id();
  steps[15].set_resolve(true);
  std::vector<std::string> seeds;
  for (const v1::ShardStep& step : steps) seeds.push_back(step.SerializeAsString());
  for (const std::string_view key : kKeys) AddSeedsOfKey(key, seeds);
  return seeds;
}

void ReceiveAsShard(std::string_view input, bool is_importing) {
  const auto source = MakeStoreRows(LockedShard().store(), kTestGroup);
  AppliedState applied = LockedShard().applied();
  if (is_importing) applied.shard.foreign.Add(SlotOf("k"));
  Keyspace rows(*source, applied);
  rows.ReportKeys(true);
  DataCommand scratch;
  const auto apply = [&](std::string_view name, std::string_view argument) {
    return ApplyDataCommand(AsCommand(name, argument), rows, {}, scratch).has_value();
  };
  if (!apply(kFetch, input) || !apply(kShardStep, input)) return;
  for (const std::string_view key : kKeys) {
    if (!apply("dump", key)) return;
  }
  rows.TakeBatch(applied.index.Next(), applied.term);
  SESHAT_CHECK_MSG(DecodeAppliedState(EncodeAppliedState(rows.applied())), "it could not restart");
}

// A node without replicas, whose every fetch gets the same reply.
class FixedShard final : public ShardAccess {
 public:
  GroupId ShardOf(Slot /*slot*/) const override { return kTestGroup; }
  const ChangeTable* ChangesOf(GroupId /*shard*/) const override { return nullptr; }
  bool Fetch(GroupId /*shard*/, const v1::FetchRequest& /*request*/, v1::FetchReply& out) override {
    out = reply;
    return true;
  }

  v1::FetchReply reply;
};

void ReceiveAsCoordinator(std::string_view input) {
  FixedShard shard;
  if (!shard.reply.ParseFromString(std::string(input))) return;
  shard.reply.set_is_valid(true);
  GatheredRows rows(LockedShard().store(), shard, {});
  if (!rows.Add(kTestGroup, shard.reply)) return;
  const auto round = ScriptRound::Begin(LockedShard().store(), rows, {}, kFeatureLevelMax);
  for (const std::string_view key : kKeys) {
    if (!round->Run(AsCommand("dump", key)) || !round->Run(AsCommand("persist", key))) return;
  }
}

void Fuzz(std::string_view input) {
  ReceiveAsShard(input, /*is_importing=*/false);
  ReceiveAsShard(input, /*is_importing=*/true);
  ReceiveAsCoordinator(input);
}

}  // namespace
}  // namespace seshat

extern "C" int LLVMFuzzerInitialize(int* argc, char*** argv) {
  seshat::WriteFuzzSeeds(*argc, *argv, seshat::Seeds());
  return 0;
}

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  seshat::Fuzz({reinterpret_cast<const char*>(data), size});
  return 0;
}
