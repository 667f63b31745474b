#include "seshat/cross_shard/clock_upkeep.h"

#include <fmt/format.h>

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "seshat/cluster/clock_skew.h"
#include "seshat/cluster/shard_changes.h"
#include "seshat/cross_shard/shard_transaction.h"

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

Future<CallStatus> FinishClockShift(ShardCalls calls, GroupId group) {
  v1::ShardStep step;
  step.set_shift_clock(true);
  for (;;) {
    const CallResult<Reply> reply = co_await calls.Step(group, step);
    if (!reply) co_return std::unexpected(reply.error());
    if (!IsAccepted(*reply)) co_return CallStatus();
  }
}

// The wall time minus the stamp of shard 1, on its leader. The sample is newer than the call, since
// a wall clock may just have been set.
Future<CallResult<std::int64_t>> MeasureOffset(ShardCalls calls, GroupReplica first) {
  for (int round = 0; round < kMeasuringRounds; ++round) {
    // There is no shift, but the entry keeps the shard from going quiet.
    SESHAT_CO_TRY_RESULT(co_await FinishClockShift(calls, kFirstDataGroup));
    co_await calls.SleepUntil(calls.Now() + kMeasuringPause);
  }
  const std::optional<std::int64_t> offset_ms = first.group->GetStatus().measured_offset_ms;
  if (!offset_ms) co_return CallUnavailable("the wall clocks of a majority are not known");
  co_return *offset_ms;
}

// The stamp of shard 1 minus that of `replica`.
Future<CallResult<std::int64_t>> MeasureLag(ShardCalls calls, GroupReplica replica) {
  SESHAT_CO_TRY_RESULT(co_await calls.CatchUp(kFirstDataGroup));
  const GroupReplica first = calls.routing().router.FindReplica(kFirstDataGroup);
  co_return first.group->CurrentStamp().value - replica.group->CurrentStamp().value;
}

}  // namespace

bool NeedsClockCorrection(const ClockCorrection& correction, GroupId group,
                          const GroupReplica& replica) {
  const std::shared_ptr<const AppliedState> applied = replica.info->changes.applied();
  if (applied->clock_shift) return true;
  if (!correction.is_measured) {
    return correction.Awaits(group) && (group != kFirstDataGroup || correction.waiting.size() == 1);
  }
  if (correction.Awaits(kFirstDataGroup)) return group == kFirstDataGroup;
  // A shard that has started since the measurement is not awaited.
  return correction.Awaits(group) || applied->clock_correction < correction.number;
}

Future<Reply> AdvanceClockCorrection(ShardCalls calls, ClockCorrection correction, GroupId group,
                                     GroupReplica replica) {
  SESHAT_CO_TRY(ToReply(co_await calls.CatchUp(group)));
  const std::shared_ptr<const AppliedState> applied = replica.info->changes.applied();
  if (applied->clock_shift) co_return ToReply(co_await FinishClockShift(calls, group));
  ShardChange report{
      .kind = ShardChange::Kind::kClockCorrected, .shard = group, .correction = correction.number};
  if (applied->clock_correction >= correction.number) {
    co_return co_await calls.ProposeToSystem(EncodeShardChange(report));
  }
  const bool is_first = group == kFirstDataGroup;
  const auto measurement = is_first ? MeasureOffset(calls, replica) : MeasureLag(calls, replica);
  const CallResult<std::int64_t> measured = co_await measurement;
  if (!measured) co_return measured.error().reply;
  if (!correction.is_measured) {
    report.kind = ShardChange::Kind::kClockMeasured;
    report.offset_ms = *measured;
    co_return co_await calls.ProposeToSystem(EncodeShardChange(report));
  }
  const std::int64_t lag_ms = is_first ? *measured - correction.offset_ms : *measured;
  if (lag_ms < -kClockSkewMsMax) {
    // The shard has started or restarted by the wall clocks since the measurement.
    const std::string restart = EncodeShardChange({.kind = ShardChange::Kind::kCorrectClocks});
    co_return co_await calls.ProposeToSystem(restart);
  }
  v1::ShardStep step;
  v1::CorrectShardClock& correct = *step.mutable_correct_clock();
  correct.set_number(correction.number);
  correct.set_previous(applied->clock_correction);
  correct.set_offset_ms(correction.offset_ms);
  if (lag_ms >= kShiftMsMin) correct.set_shift_ms(lag_ms);
  const Reply begun = ToReply(co_await calls.Step(group, step));
  if (begun.IsError() || !IsAccepted(begun)) co_return begun;
  calls.env().LogOfShard(
      LogLevel::kInfo, group,
      fmt::format("correcting the clock by {:+} ms; stored times are shifted by {} ms",
                  correct.offset_ms() + correct.shift_ms() - applied->clock_offset_ms,
                  correct.shift_ms()));
  co_return ToReply(co_await FinishClockShift(calls, group));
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
