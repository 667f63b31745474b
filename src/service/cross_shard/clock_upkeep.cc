#include "cross_shard/clock_upkeep.h"

#include <fmt/format.h>

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "cross_shard/shard_transaction.h"
#include "seshat/cluster/clock_skew.h"
#include "seshat/cluster/shard_changes.h"

namespace seshat {
namespace {

// A smaller lag is left to steering, which needs no lock. It does not hold up a move either.
constexpr std::int64_t kShiftMsMin = 200;
// For heartbeat replies to bring the wall clocks to the leader, and then into its status.
constexpr int kMeasuringRounds = 4;
constexpr Duration kMeasuringPause = std::chrono::milliseconds(200);
// A node that was paused has one wrong sample.
constexpr int kSamplesBeforeWarning = 2;
constexpr int kSamplesBetweenWarnings = 600;

Future<Reply> FinishClockShift(ShardCalls calls, GroupId group) {
  v1::ShardStep step;
  step.set_shift_clock(true);
  for (;;) {
    const Reply reply = ToReply(co_await calls.Step(group, step));
    if (reply.IsError() || !IsAccepted(reply)) co_return reply;
  }
}

// An integer reply. The sample is newer than the call, since a wall clock may just have been set.
Future<Reply> MeasureOffset(ShardCalls calls, GroupId group, GroupReplica replica) {
  for (int round = 0; round < kMeasuringRounds; ++round) {
    // There is no shift, but the entry keeps the shard from going quiet.
    SESHAT_CO_TRY(co_await FinishClockShift(calls, group));
    SESHAT_CO_TRY(co_await calls.SleepUntil(calls.Now() + kMeasuringPause));
  }
  const std::optional<std::int64_t> offset_ms = replica.group->GetStatus().measured_offset_ms;
  if (!offset_ms) co_return Reply::Error("the wall clocks of a majority are not known");
  co_return Reply::Integer(*offset_ms);
}

}  // namespace

bool NeedsClockCorrection(const ClockCorrection& correction, GroupId group,
                          const GroupReplica& replica) {
  const std::shared_ptr<const AppliedState> applied = replica.info->changes.applied();
  // A shard that has started since the measurement is not awaited.
  return applied->clock_shift || correction.Awaits(group) ||
         (correction.is_measured && applied->clock_correction < correction.number);
}

Future<Reply> AdvanceClockCorrection(ShardCalls calls, ClockCorrection correction, GroupId group,
                                     GroupReplica replica) {
  SESHAT_CO_TRY(ToReply(co_await calls.CatchUp(group)));
  const std::shared_ptr<const AppliedState> applied = replica.info->changes.applied();
  if (applied->clock_shift) co_return co_await FinishClockShift(calls, group);
  ShardChange report{
      .kind = ShardChange::Kind::kClockCorrected, .shard = group, .correction = correction.number};
  if (applied->clock_correction >= correction.number) {
    co_return co_await calls.ProposeToSystem(EncodeShardChange(report));
  }
  const Reply measured = co_await MeasureOffset(calls, group, replica);
  SESHAT_CO_TRY(measured);
  if (!correction.is_measured) {
    report.kind = ShardChange::Kind::kClockMeasured;
    report.offset_ms = measured.integer;
    co_return co_await calls.ProposeToSystem(EncodeShardChange(report));
  }
  v1::ShardStep step;
  v1::CorrectShardClock& correct = *step.mutable_correct_clock();
  correct.set_number(correction.number);
  correct.set_previous(applied->clock_correction);
  correct.set_offset_ms(correction.offset_ms);
  const std::int64_t lag_ms = measured.integer - correction.offset_ms;
  if (lag_ms >= kShiftMsMin) correct.set_shift_ms(lag_ms);
  const Reply begun = ToReply(co_await calls.Step(group, step));
  if (begun.IsError() || !IsAccepted(begun)) co_return begun;
  calls.env().LogOfShard(
      LogLevel::kInfo, group,
      fmt::format("correcting the clock by {:+} ms; stored times are shifted by {} ms",
                  correct.offset_ms() + correct.shift_ms() - applied->clock_offset_ms,
                  correct.shift_ms()));
  co_return co_await FinishClockShift(calls, group);
}

void ClockSkewMonitor::Poll(const Environment& env, const RoutingTable& table) {
  if (env.Now() < next_sample_) return;
  next_sample_ = env.Now() + std::chrono::seconds(1);
  ClockSkew skew;
  for (const auto& [group, replica] : table.replicas()) {
    skew.Add(group, replica.group->GetStatus().clock_skew_ms);
  }
  env.ports.metrics
      ->GetGauge("cluster_clock_skew_seconds",
                 "A shard's clock minus the node's wall clock, for the shard that differs most.",
                 {{"node_id", std::to_string(env.options.node.value())}})
      .Set(static_cast<double>(skew.ms) / 1000);
  if (!skew.IsExcessive()) {
    if (excessive_samples_ >= kSamplesBeforeWarning) {
      env.LogOfShard(LogLevel::kInfo, skew.shard, "the shards' clocks match the wall clock again");
    }
    excessive_samples_ = 0;
  } else if (++excessive_samples_ % kSamplesBetweenWarnings == kSamplesBeforeWarning) {
    env.LogOfShard(LogLevel::kWarn, skew.shard, skew.Warning(env.options.node));
  }
}

}  // namespace seshat
