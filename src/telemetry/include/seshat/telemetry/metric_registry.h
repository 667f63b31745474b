// MetricRegistry: the Metrics port as Prometheus's text exposition.
//
// The instruments are our own atomics: prometheus-cpp takes a lock for each observation of a
// histogram, which the request path cannot afford. The library renders the text.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "seshat/base/mutex.h"
#include "seshat/ports/metrics.h"

namespace prometheus {
struct MetricFamily;
}  // namespace prometheus

namespace seshat {

// Threads: thread-safe. Look-ups lock; the instruments do not.
class MetricRegistry final : public Metrics {
 public:
  MetricRegistry();
  ~MetricRegistry() override;

  // One name keeps one kind, and for histograms one set of bounds; anything else is our bug.
  Counter& GetCounter(const std::string& name, const std::string& help,
                      const MetricLabels& labels) override;
  Gauge& GetGauge(const std::string& name, const std::string& help,
                  const MetricLabels& labels) override;
  Histogram& GetHistogram(const std::string& name, const std::string& help,
                          const MetricLabels& labels, const std::vector<double>& bounds) override;

  // Removes the series with this label whose names begin with `prefix`.
  // Pre: nobody uses their instruments any more.
  void Remove(const std::string& prefix, const MetricLabels::value_type& label)
      SESHAT_EXCLUDES(mutex_);

  // Has `refresh` called before each Collect, to set what is only looked up now and then. Waits for
  // one that runs. Empty: nothing is called.
  void SetRefresh(std::function<void()> refresh) SESHAT_EXCLUDES(refresh_mutex_);

  // Everything, by name and labels, but for histograms of nothing: each command has one.
  std::vector<prometheus::MetricFamily> Collect() const;
  // The same, in the text exposition format 0.0.4, ordered by name and labels.
  std::string Render() const;

 private:
  struct Family;

  template <typename Instrument, typename... Arguments>
  Instrument& Get(const std::string& name, const std::string& help, const MetricLabels& labels,
                  const Arguments&... arguments) SESHAT_EXCLUDES(mutex_);

  mutable Mutex refresh_mutex_;
  std::function<void()> refresh_ SESHAT_GUARDED_BY(refresh_mutex_);
  mutable Mutex mutex_;
  std::map<std::string, std::unique_ptr<Family>> families_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
