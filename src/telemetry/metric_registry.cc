#include "seshat/telemetry/metric_registry.h"

#include <prometheus/metric_family.h>
#include <prometheus/text_serializer.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <limits>
#include <map>

#include "seshat/base/check.h"
#include "seshat/base/mutex.h"

namespace seshat {
namespace {

// One series, which can say what it has come to.
// Threads: thread-safe.
class Series {
 public:
  virtual ~Series() = default;
  virtual void Collect(prometheus::ClientMetric& metric) const = 0;
};

// Threads: thread-safe.
class AtomicCounter final : public Counter, public Series {
 public:
  static constexpr auto kType = prometheus::MetricType::Counter;

  void Increment(double by) override { value_.fetch_add(by, std::memory_order_relaxed); }
  void Collect(prometheus::ClientMetric& metric) const override {
    metric.counter.value = value_.load(std::memory_order_relaxed);
  }

 private:
  std::atomic<double> value_{0};
};

// Threads: thread-safe.
class AtomicGauge final : public Gauge, public Series {
 public:
  static constexpr auto kType = prometheus::MetricType::Gauge;

  void Set(double value) override { value_.store(value, std::memory_order_relaxed); }
  void Add(double by) override { value_.fetch_add(by, std::memory_order_relaxed); }
  void Collect(prometheus::ClientMetric& metric) const override {
    metric.gauge.value = value_.load(std::memory_order_relaxed);
  }

 private:
  std::atomic<double> value_{0};
};

constexpr std::size_t kHistogramShards = 4;

// Threads spread over the shards in the order in which they first observe something.
std::size_t ThisThreadsShard() {
  static std::atomic<std::size_t> next_shard{0};
  thread_local const std::size_t shard =
      next_shard.fetch_add(1, std::memory_order_relaxed) % kHistogramShards;
  return shard;
}

// Sharded so that I/O threads do not pull one cache line to and fro.
// Threads: thread-safe.
class ShardedHistogram final : public Histogram, public Series {
 public:
  static constexpr auto kType = prometheus::MetricType::Histogram;

  explicit ShardedHistogram(const std::vector<double>& bounds) : bounds_(bounds) {
    for (Shard& shard : shards_) {
      shard.counts = std::make_unique<std::atomic<std::uint64_t>[]>(bounds.size() + 1);
    }
  }

  void Observe(double value) override { ObserveRepeated(value, 1); }
  void ObserveRepeated(double value, std::uint32_t times) override {
    Shard& shard = shards_[ThisThreadsShard()];
    const auto bucket = std::lower_bound(bounds_.begin(), bounds_.end(), value) - bounds_.begin();
    shard.counts[static_cast<std::size_t>(bucket)].fetch_add(times, std::memory_order_relaxed);
    shard.sum.fetch_add(value * times, std::memory_order_relaxed);
  }

  void Collect(prometheus::ClientMetric& metric) const override {
    prometheus::ClientMetric::Histogram& histogram = metric.histogram;
    std::uint64_t cumulative = 0;
    for (std::size_t i = 0; i <= bounds_.size(); ++i) {
      for (const Shard& shard : shards_) {
        cumulative += shard.counts[i].load(std::memory_order_relaxed);
      }
      prometheus::ClientMetric::Bucket bucket;
      bucket.cumulative_count = cumulative;
      bucket.upper_bound =
          i < bounds_.size() ? bounds_[i] : std::numeric_limits<double>::infinity();
      histogram.bucket.push_back(bucket);
    }
    histogram.sample_count = cumulative;
    for (const Shard& shard : shards_) {
      histogram.sample_sum += shard.sum.load(std::memory_order_relaxed);
    }
  }

  const std::vector<double>& bounds() const { return bounds_; }

 private:
  struct alignas(64) Shard {
    std::unique_ptr<std::atomic<std::uint64_t>[]> counts;
    std::atomic<double> sum{0};
  };

  const std::vector<double> bounds_;
  std::array<Shard, kHistogramShards> shards_;
};

}  // namespace

// What one name holds, all of one type.
struct MetricRegistry::Family {
  prometheus::MetricType type = prometheus::MetricType::Untyped;
  std::string help;
  std::map<MetricLabels, std::unique_ptr<Series>> series;
};

MetricRegistry::MetricRegistry() = default;
MetricRegistry::~MetricRegistry() = default;

// The instrument of that name and labels, made from `arguments` if there is none.
template <typename Instrument, typename... Arguments>
Instrument& MetricRegistry::Get(const std::string& name, const std::string& help,
                                const MetricLabels& labels, const Arguments&... arguments) {
  MutexLock lock(mutex_);
  std::unique_ptr<Family>& family = families_[name];
  if (family == nullptr) {
    family =
        std::make_unique<Family>(Family{.type = Instrument::kType, .help = help, .series = {}});
  }
  SESHAT_CHECK_MSG(family->type == Instrument::kType, name);
  std::unique_ptr<Series>& series = family->series[labels];
  if (series == nullptr) series = std::make_unique<Instrument>(arguments...);
  return static_cast<Instrument&>(*series);
}

Counter& MetricRegistry::GetCounter(const std::string& name, const std::string& help,
                                    const MetricLabels& labels) {
  return Get<AtomicCounter>(name, help, labels);
}

Gauge& MetricRegistry::GetGauge(const std::string& name, const std::string& help,
                                const MetricLabels& labels) {
  return Get<AtomicGauge>(name, help, labels);
}

Histogram& MetricRegistry::GetHistogram(const std::string& name, const std::string& help,
                                        const MetricLabels& labels,
                                        const std::vector<double>& bounds) {
  SESHAT_CHECK(std::is_sorted(bounds.begin(), bounds.end()));
  auto& histogram = Get<ShardedHistogram>(name, help, labels, bounds);
  SESHAT_CHECK_MSG(histogram.bounds() == bounds, name);
  return histogram;
}

void MetricRegistry::Remove(const std::string& prefix, const MetricLabels::value_type& label) {
  MutexLock lock(mutex_);
  for (const auto& [name, family] : families_) {
    if (!name.starts_with(prefix)) continue;
    std::erase_if(family->series,
                  [&](const auto& series) { return std::ranges::count(series.first, label) > 0; });
  }
}

void MetricRegistry::SetRefresh(std::function<void()> refresh) {
  MutexLock lock(refresh_mutex_);
  refresh_ = std::move(refresh);
}

std::vector<prometheus::MetricFamily> MetricRegistry::Collect() const {
  {
    MutexLock lock(refresh_mutex_);
    if (refresh_) refresh_();
  }
  std::vector<prometheus::MetricFamily> families;
  {
    MutexLock lock(mutex_);
    for (const auto& [name, family] : families_) {
      prometheus::MetricFamily out{
          .name = name, .help = family->help, .type = family->type, .metric = {}};
      for (const auto& [labels, series] : family->series) {
        prometheus::ClientMetric metric;
        series->Collect(metric);
        const bool is_empty =
            family->type == prometheus::MetricType::Histogram && metric.histogram.sample_count == 0;
        if (is_empty) continue;
        for (const auto& [label, value] : labels) metric.label.push_back({label, value});
        out.metric.push_back(std::move(metric));
      }
      if (!out.metric.empty()) families.push_back(std::move(out));
    }
  }
  return families;
}

std::string MetricRegistry::Render() const {
  return prometheus::TextSerializer().Serialize(Collect());
}

}  // namespace seshat
