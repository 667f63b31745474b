// ParameterLayers: the values that each source gives the run-time parameters. It stores the one
// with the highest precedence in RuntimeSettings, and is the only writer of those values.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "seshat/base/mutex.h"
#include "seshat/clients/parameters.h"
#include "seshat/clients/service_options.h"
#include "seshat/cluster/cluster_settings.h"

namespace seshat {

// Threads: thread-safe. Lifetime: `settings` and `ports` outlive it.
class ParameterLayers {
 public:
  ParameterLayers(RuntimeSettings& settings, const ServiceOptions& options,
                  const ServicePorts& ports);

  // From the node's configuration. It replaces the earlier one, and local values of the same keys.
  void SetConfig(ParameterValues values, LogLevel log_level) SESHAT_EXCLUDES(mutex_);
  // Each entry that is new replaces the local value. False if `settings` are not newer.
  bool SetCluster(const ClusterSettings& settings) SESHAT_EXCLUDES(mutex_);
  // From CONFIG SET.
  void SetLocal(const ParameterValues& values) SESHAT_EXCLUDES(mutex_);
  // A CONFIG SET on this node has made a cluster setting of `key`.
  void NoteShared(const std::string& key) SESHAT_EXCLUDES(mutex_);

  // For CONFIG REWRITE: the values, by name, of the parameters that this node's clients have set.
  std::map<std::string, std::string> Changes() const SESHAT_EXCLUDES(mutex_);
  // The configuration file now has these results of Changes.
  void NoteSaved(const std::map<std::string, std::string>& changes) SESHAT_EXCLUDES(mutex_);

  // What was set of Redis's parameters that change nothing here.
  ParameterValues WithoutEffect() const SESHAT_EXCLUDES(mutex_);
  // All cluster settings, also those that are no parameters.
  ClusterSettings Shared() const SESHAT_EXCLUDES(mutex_);
  // The cluster setting shards.move_bytes_per_second_max, or else that of the options.
  std::uint64_t MoveBytesPerSecondMax() const SESHAT_EXCLUDES(mutex_);
  // Ascending by name.
  std::vector<ParameterState> Describe() const SESHAT_EXCLUDES(mutex_);

 private:
  std::pair<ParameterSource, std::string> Resolve(const std::string& key) const
      SESHAT_REQUIRES(mutex_);
  void Store() SESHAT_EXCLUDES(mutex_);

  RuntimeSettings& settings_;
  const ServicePorts& ports_;
  const std::uint64_t configured_move_rate_;
  ParameterValues defaults_;  // immutable after the constructor
  std::atomic<LogLevel> log_level_;

  mutable Mutex mutex_;
  ParameterValues config_ SESHAT_GUARDED_BY(mutex_);
  ClusterSettings cluster_ SESHAT_GUARDED_BY(mutex_);
  ParameterValues local_ SESHAT_GUARDED_BY(mutex_);
  std::set<std::string> shared_ SESHAT_GUARDED_BY(mutex_);
  ParameterValues stored_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
