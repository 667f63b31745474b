#include "seshat/clients/parameter_layers.h"

#include <functional>

#include "seshat/base/integer_text.h"

namespace seshat {
namespace {

// Only log.level can have it: Redis has no level for errors alone.
constexpr char kErrorLevelName[] = "error";

void AddLogLevel(LogLevel level, ParameterValues& values) {
  if (level == LogLevel::kDebug) values.emplace(kLogLevelParameter, "debug");
  if (level == LogLevel::kWarn) values.emplace(kLogLevelParameter, "warning");
  if (level == LogLevel::kError) values.emplace(kLogLevelParameter, kErrorLevelName);
}

// Needs no lock: a thread that may have overwritten a newer value passes that value on again.
template <typename Value>
void PassOnNewest(const std::atomic<Value>& newest, const std::function<void(Value)>& port) {
  if (!port) return;
  for (;;) {
    const Value value = newest.load();
    port(value);
    if (newest.load() == value) return;
  }
}

}  // namespace

ParameterLayers::ParameterLayers(RuntimeSettings& settings, const ServiceOptions& options,
                                 const ServicePorts& ports)
    : settings_(settings),
      ports_(ports),
      configured_move_rate_(options.move_bytes_per_second_max),
      log_level_(options.log_level) {
  settings_.redirects = options.redis_mode == RedisMode::kCluster ? 1 : 0;
  defaults_ = LoadParameters(settings_);
  defaults_[kLogLevelParameter] = "notice";
  MutexLock lock(mutex_);
  AddLogLevel(options.log_level, config_);
  for (const auto& [key, usual] : defaults_) stored_[key] = Resolve(key).second;
  const std::string& level = stored_[kLogLevelParameter];
  StoreParameter(settings_, kLogLevelParameter, level == kErrorLevelName ? "warning" : level);
}

void ParameterLayers::SetConfig(ParameterValues values, LogLevel log_level) {
  AddLogLevel(log_level, values);
  {
    MutexLock lock(mutex_);
    // The configuration always decides the log level, if only by its default.
    local_.erase(kLogLevelParameter);
    for (const auto& [key, text] : values) local_.erase(key);
    config_ = std::move(values);
  }
  Store();
}

bool ParameterLayers::SetCluster(const ClusterSettings& settings) {
  bool is_newer = false;
  {
    MutexLock lock(mutex_);
    is_newer = settings.version > cluster_.version;
    for (const auto& [key, entry] : settings.entries) {
      if (entry.version > cluster_.version) local_.erase(key);
    }
    if (is_newer) cluster_ = settings;
  }
  Store();  // also if another thread came first, since it may not have stored them yet
  return is_newer;
}

void ParameterLayers::SetLocal(const ParameterValues& values) {
  {
    MutexLock lock(mutex_);
    for (const auto& [key, text] : values) local_[key] = text;
  }
  Store();
}

void ParameterLayers::NoteShared(const std::string& key) {
  MutexLock lock(mutex_);
  shared_.insert(key);
}

std::map<std::string, std::string> ParameterLayers::Changes() const {
  MutexLock lock(mutex_);
  ParameterValues changes = local_;
  for (const auto& [key, entry] : cluster_.entries) {
    if (shared_.contains(key)) changes.emplace(key, entry.value);
  }
  if (JoinOutputLimits(changes).empty()) return changes;
  // One line of the file has all classes.
  ParameterValues limits = changes;
  limits.insert(config_.begin(), config_.end());
  limits.insert(defaults_.begin(), defaults_.end());
  for (const std::string& key : KeysOfParameter(kOutputLimitsParameter)) changes.erase(key);
  changes[kOutputLimitsParameter] = JoinOutputLimits(limits);
  return changes;
}

void ParameterLayers::NoteSaved(const std::map<std::string, std::string>& changes) {
  {
    MutexLock lock(mutex_);
    for (const auto& [name, text] : changes) {
      if (RuntimeParameterName(name).empty()) continue;
      for (const auto& [key, value] : ParseParameter(name, text).value_or(ParameterValues())) {
        config_[key] = value;
      }
    }
  }
  Store();
}

ParameterValues ParameterLayers::WithoutEffect() const {
  MutexLock lock(mutex_);
  ParameterValues values = local_;
  values.insert(config_.begin(), config_.end());
  std::erase_if(values, [this](const auto& value) { return defaults_.contains(value.first); });
  return values;
}

ClusterSettings ParameterLayers::Shared() const {
  MutexLock lock(mutex_);
  return cluster_;
}

std::uint64_t ParameterLayers::MoveBytesPerSecondMax() const {
  MutexLock lock(mutex_);
  const auto entry = cluster_.entries.find("shards.move_bytes_per_second_max");
  const auto rate =
      entry == cluster_.entries.end() ? std::nullopt : ParseInteger(entry->second.value);
  return rate ? static_cast<std::uint64_t>(*rate) : configured_move_rate_;
}

std::vector<ParameterState> ParameterLayers::Describe() const {
  MutexLock lock(mutex_);
  std::vector<ParameterState> states;
  for (const auto& [key, usual] : defaults_) {
    const auto [source, text] = Resolve(key);
    const std::string value = CanonicalParameterValue(key, text);
    const bool overrides_config =
        config_.contains(key) && CanonicalParameterValue(key, config_.at(key)) != value;
    states.push_back({key, value, source, overrides_config});
  }
  return states;
}

std::pair<ParameterSource, std::string> ParameterLayers::Resolve(const std::string& key) const {
  using enum ParameterSource;
  if (local_.contains(key)) return {kLocal, local_.at(key)};
  if (cluster_.entries.contains(key)) return {kCluster, cluster_.entries.at(key).value};
  if (config_.contains(key)) return {kConfig, config_.at(key)};
  return {kDefault, defaults_.at(key)};
}

void ParameterLayers::Store() {
  std::set<std::string> changed;
  {
    MutexLock lock(mutex_);
    for (auto& [key, stored] : stored_) {
      const std::string text = Resolve(key).second;
      if (std::exchange(stored, text) == text) continue;
      changed.insert(key);
      if (key == kMemoryParameter) settings_.MeasureMemory();  // it holds for the next command
      const bool only_errors = key == kLogLevelParameter && text == kErrorLevelName;
      StoreParameter(settings_, key, only_errors ? "warning" : text);
      if (key != kLogLevelParameter) continue;
      log_level_ = only_errors ? LogLevel::kError : kLogLevelsOfRedis.at(settings_.log_level);
    }
  }
  if (changed.contains(kLogLevelParameter)) PassOnNewest(log_level_, ports_.set_log_level);
  if (changed.contains(kMemoryParameter)) {
    PassOnNewest(settings_.memory_bytes_max, ports_.set_memory_max);
  }
}

}  // namespace seshat
