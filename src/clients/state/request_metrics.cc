#include "seshat/clients/request_metrics.h"

#include <algorithm>
#include <bit>
#include <chrono>

#include "seshat/base/ascii_case.h"

namespace seshat {
namespace {

// Seconds: from a read out of memory to a request that waited for a new leader.
const std::vector<double>& LatencyBounds() {
  static const std::vector<double> bounds{0.00005, 0.0001, 0.00025, 0.0005, 0.001, 0.0025,
                                          0.005,   0.01,   0.025,   0.05,   0.1,   0.25,
                                          0.5,     1,      2.5,     5,      10,    30};
  return bounds;
}

std::size_t BucketOf(Duration took) {
  const auto us = std::chrono::duration_cast<std::chrono::microseconds>(took).count();
  const auto bits = std::bit_width(static_cast<std::uint64_t>(std::max<std::int64_t>(us, 1) - 1));
  return std::min<std::size_t>(static_cast<std::size_t>(bits), kDurationBuckets - 1);
}

}  // namespace

std::chrono::microseconds CommandStats::Percentile(double share) const {
  const auto wanted = static_cast<double>(calls) * share;
  std::uint64_t below = 0;
  std::size_t bucket = 0;
  while (bucket + 1 < kDurationBuckets) {
    below += by_duration[bucket];
    if (static_cast<double>(below) >= wanted) break;
    ++bucket;
  }
  return std::chrono::microseconds(std::int64_t{1} << bucket);
}

RequestMetrics::RequestMetrics(Metrics& metrics, NodeId node, const CommandTable& commands)
    : in_flight_gauge_(metrics.GetGauge("requests_in_flight",
                                        "Requests taken from clients and not yet answered.",
                                        {{"node_id", std::to_string(node.value())}})),
      forward_seconds_(metrics.GetHistogram(
          "forward_duration_seconds",
          "How long writes that were forwarded to the leader waited for its answer.",
          {{"node_id", std::to_string(node.value())}}, LatencyBounds())) {
  const std::string node_id = std::to_string(node.value());
  const auto add = [&](const CommandSpec& spec) {
    Resolve(metrics, node_id, spec.full_name, by_command_[&spec]);
  };
  for (const CommandSpec* spec : commands.commands()) {
    add(*spec);
    for (const CommandSpec& subcommand : spec->subcommands) add(subcommand);
  }
  Resolve(metrics, node_id, "unknown", unknown_);
}

void RequestMetrics::Resolve(Metrics& metrics, const std::string& node, std::string_view name,
                             PerCommand& command) {
  std::string label(name);
  std::ranges::transform(label, label.begin(), ToUpper);
  const auto counter = [&](const char* status) -> Counter* {
    return &metrics.GetCounter("requests_total", "Requests answered.",
                               {{"node_id", node}, {"command", label}, {"status", status}});
  };
  command.name = name;
  command.ok = counter("ok");
  command.error = counter("error");
  command.seconds = &metrics.GetHistogram("request_duration_seconds",
                                          "From a request's arrival to its reply, in seconds.",
                                          {{"node_id", node}, {"command", label}}, LatencyBounds());
}

void RequestMetrics::Record(const CommandSpec* spec, bool is_error, Duration took,
                            std::uint32_t calls) {
  PerCommand& command = spec == nullptr ? unknown_ : by_command_.find(spec)->second;
  (is_error ? command.error : command.ok)->Increment(calls);
  command.seconds->ObserveRepeated(std::chrono::duration<double>(took).count(), calls);
  command.calls.fetch_add(calls, std::memory_order_relaxed);
  command.nanoseconds.fetch_add(took.count() * calls, std::memory_order_relaxed);
  command.by_duration[BucketOf(took)].fetch_add(calls, std::memory_order_relaxed);
  total_.fetch_add(calls, std::memory_order_relaxed);
  if (!is_error) return;
  command.failed.fetch_add(calls, std::memory_order_relaxed);
  errors_.fetch_add(calls, std::memory_order_relaxed);
}

void RequestMetrics::RecordForward(Duration took) {
  forward_seconds_.Observe(std::chrono::duration<double>(took).count());
}

void RequestMetrics::RecordError(std::string_view prefix) {
  MutexLock lock(mutex_);
  const auto it = by_error_.find(prefix);
  if (it != by_error_.end()) {
    ++it->second;
  } else if (by_error_.size() < kErrorPrefixesMax) {
    by_error_.emplace(prefix, 1);
  }
}

void RequestMetrics::AddInFlight(std::size_t requests) {
  in_flight_.fetch_add(requests, std::memory_order_relaxed);
  in_flight_gauge_.Add(static_cast<double>(requests));
}

void RequestMetrics::RemoveInFlight(std::size_t requests) {
  in_flight_.fetch_sub(requests, std::memory_order_relaxed);
  in_flight_gauge_.Add(-static_cast<double>(requests));
}

void RequestMetrics::AddTraffic(std::size_t bytes_in, std::size_t bytes_out) {
  if (bytes_in > 0) bytes_in_.fetch_add(bytes_in, std::memory_order_relaxed);
  if (bytes_out > 0) bytes_out_.fetch_add(bytes_out, std::memory_order_relaxed);
}

void RequestMetrics::Reset() {
  for (auto& [spec, command] : by_command_) {
    command.calls.store(0, std::memory_order_relaxed);
    command.failed.store(0, std::memory_order_relaxed);
    command.nanoseconds.store(0, std::memory_order_relaxed);
    for (auto& calls : command.by_duration) calls.store(0, std::memory_order_relaxed);
  }
  MutexLock lock(mutex_);
  for (auto* total : {&total_, &errors_, &bytes_in_, &bytes_out_}) {
    total->store(0, std::memory_order_relaxed);
  }
  by_error_.clear();
  samples_.clear();
}

void RequestMetrics::Sample(MonotonicTime now) {
  MutexLock lock(mutex_);
  if (samples_.size() == kSamplesMax) samples_.pop_front();
  samples_.push_back(
      {.at = now, .requests = total(), .bytes_in = bytes_in(), .bytes_out = bytes_out()});
}

RequestRates RequestMetrics::RatesAt(MonotonicTime now) const {
  MutexLock lock(mutex_);
  if (samples_.empty() || now <= samples_.front().at) return {};
  const Totals& then = samples_.front();
  const double seconds = std::chrono::duration<double>(now - then.at).count();
  return {.requests = static_cast<double>(total() - then.requests) / seconds,
          .bytes_in = static_cast<double>(bytes_in() - then.bytes_in) / seconds,
          .bytes_out = static_cast<double>(bytes_out() - then.bytes_out) / seconds};
}

std::vector<CommandStats> RequestMetrics::ByCommand() const {
  std::vector<CommandStats> stats;
  for (const auto& [spec, command] : by_command_) {
    if (command.calls.load(std::memory_order_relaxed) == 0) continue;
    stats.push_back({.name = command.name,
                     .calls = command.calls.load(std::memory_order_relaxed),
                     .failed_calls = command.failed.load(std::memory_order_relaxed),
                     .total = Duration(command.nanoseconds.load(std::memory_order_relaxed))});
    std::ranges::transform(command.by_duration, stats.back().by_duration.begin(),
                           [](const auto& calls) { return calls.load(std::memory_order_relaxed); });
  }
  std::ranges::sort(stats, {}, &CommandStats::name);
  return stats;
}

std::vector<std::pair<std::string, std::uint64_t>> RequestMetrics::ByError() const {
  MutexLock lock(mutex_);
  return {by_error_.begin(), by_error_.end()};
}

}  // namespace seshat
