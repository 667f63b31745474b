#include "seshat/operations/activity_history.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <utility>
#include <vector>

namespace seshat {
namespace {

// A counter that has fallen was reset by CONFIG RESETSTAT.
double CounterIncrease(std::uint64_t before, std::uint64_t now) {
  return static_cast<double>(now >= before ? now - before : now);
}

// Interpolates within a bucket, as Prometheus's histogram_quantile does.
std::optional<double> QuantileMs(const RequestTotals::Kind& before, const RequestTotals::Kind& now,
                                 double quantile) {
  std::vector<double> calls;
  for (std::size_t i = 0; i < now.by_duration.size(); ++i) {
    const bool has_baseline = i < before.by_duration.size() && now.calls >= before.calls;
    calls.push_back(CounterIncrease(has_baseline ? before.by_duration[i] : 0, now.by_duration[i]));
  }
  double rank = quantile * std::accumulate(calls.begin(), calls.end(), 0.0);
  for (std::size_t i = 0; i < calls.size(); ++i) {
    if (calls[i] > 0 && rank <= calls[i]) {
      const double upper_us = std::ldexp(1.0, static_cast<int>(i));
      const double lower_us = i == 0 ? 0 : upper_us / 2;
      return (lower_us + (upper_us - lower_us) * rank / calls[i]) / 1000;
    }
    rank -= calls[i];
  }
  return std::nullopt;
}

void AddStatusFigures(const v1::StatusReport& status, ActivitySample& sample) {
  for (const v1::ShardReport& shard : status.shards()) {
    // Without a leader, the figure is the last report of the former one.
    if (shard.leader() != 0) {
      sample.cluster_commands += static_cast<double>(shard.commands_per_second());
    }
  }
  for (const v1::GroupReport& group : status.groups()) {
    sample.apply_lag_entries = std::max(sample.apply_lag_entries, group.lag_entries());
    for (const v1::FollowerReport& follower : group.followers()) {
      // A new leader does not know the position of a follower until it answers.
      if (follower.match() == 0 || follower.match() >= group.commit()) continue;
      sample.follower_lag_entries =
          std::max(sample.follower_lag_entries, group.commit() - follower.match());
    }
  }
}

}  // namespace

void ActivityHistory::Add(MonotonicTime now, RequestTotals totals, const v1::StatusReport& status) {
  if (previous_at_) {
    const double seconds = std::chrono::duration<double>(now - *previous_at_).count();
    ActivitySample sample{
        .at = now,
        .reads = CounterIncrease(previous_.reads.calls, totals.reads.calls) / seconds,
        .writes = CounterIncrease(previous_.writes.calls, totals.writes.calls) / seconds,
        .others = CounterIncrease(previous_.others.calls, totals.others.calls) / seconds,
        .errors = CounterIncrease(previous_.errors, totals.errors) / seconds,
        .read_p50_ms = QuantileMs(previous_.reads, totals.reads, 0.5),
        .read_p99_ms = QuantileMs(previous_.reads, totals.reads, 0.99),
        .write_p50_ms = QuantileMs(previous_.writes, totals.writes, 0.5),
        .write_p99_ms = QuantileMs(previous_.writes, totals.writes, 0.99)};
    AddStatusFigures(status, sample);
    if (samples_.size() == kSamplesMax) samples_.pop_front();
    samples_.push_back(sample);
  }
  previous_at_ = now;
  previous_ = std::move(totals);
}

}  // namespace seshat
