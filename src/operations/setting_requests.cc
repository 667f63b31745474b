#include "seshat/operations/setting_requests.h"

#include <algorithm>
#include <array>
#include <cstddef>
#include <memory>
#include <set>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/base/ascii_case.h"
#include "seshat/base/glob_pattern.h"
#include "seshat/config/node_config.h"
#include "seshat/config/redis_parameters.h"
#include "seshat/config/shard_settings.h"
#include "seshat/telemetry/log.h"

namespace seshat {
namespace {

// By ParameterSource.
constexpr std::array kParameterSourceNames = {"default", "config", "cluster", "local"};

std::string ParameterOfSetting(const std::string& setting) {
  constexpr std::string_view kTablePrefix = "redis.";
  std::string name;
  for (const char letter : setting) name += ToLower(letter);
  if (name == "log.level") return "loglevel";
  if (name.starts_with(kTablePrefix)) name.erase(0, kTablePrefix.size());
  std::string hyphenated = name;
  std::ranges::replace(hyphenated, '_', '-');
  const std::string_view current = RuntimeParameterName(hyphenated);
  return current.empty() ? name : std::string(current);
}

std::vector<ParameterState> DescribeSettings(const Service& service, const ShardSettings& shards) {
  std::vector<ParameterState> states = service.DescribeParameters();
  states.append_range(DescribeShardSettings(shards, service.SharedSettings()));
  std::ranges::sort(states, {}, &ParameterState::name);
  return states;
}

void WarnOfNewOverrides(const Service& service, const ShardSettings& shards,
                        std::set<std::string>& warned) {
  for (const ParameterState& state : DescribeSettings(service, shards)) {
    if (state.source != ParameterSource::kCluster || !state.overrides_config) continue;
    if (!warned.insert(state.name).second) continue;
    Log(LogLevel::kWarn, "config",
        "a cluster setting overrides the configuration; `seshat config unset` removes it",
        {{"setting", LogText::Shareable(state.name)}});
  }
}

Status InvalidSettingValue(const Error& allowed) {
  return MakeError(ErrorCode::kInvalidArgument, "invalid value; allowed: " + allowed.message());
}

}  // namespace

bool IsSettingName(const std::string& name) {
  const std::string parameter = ParameterOfSetting(name);
  return !RuntimeParameterName(parameter).empty() || parameter == "requirepass" ||
         std::ranges::count(ConfigFields(), parameter, &ConfigField::key) > 0;
}

void RequestSettingChange(Service& service, const std::string& name,
                          const std::optional<std::string>& value,
                          UniqueFunction<void(Status)> done) {
  const std::string parameter = ParameterOfSetting(name);
  if (IsShardSetting(parameter)) {
    if (!value) return service.ChangeClusterSettings({{parameter, std::nullopt}}, std::move(done));
    const Result<std::string> text = CanonicalShardSetting(parameter, *value);
    if (!text) return done(InvalidSettingValue(text.error()));
    if (parameter == "shards.replicas" && (*text == "1" || *text == "2")) {
      return done(
          MakeError(ErrorCode::kInvalidArgument,
                    "the number counts the leader too, and fewer than 3 replicas survive no "
                    "failure; to have so few, set it in the configuration of every node"));
    }
    return service.ChangeClusterSettings({{parameter, *text}}, std::move(done));
  }
  if (!value || !IsEffectiveRedisParameter(parameter)) {
    return service.ChangeClusterSetting(parameter, value, std::move(done));
  }
  const Result<std::string> text = ToConfigSetValue(parameter, *value);
  if (text) return service.ChangeClusterSetting(parameter, *text, std::move(done));
  done(InvalidSettingValue(text.error()));
}

void AnswerSettingsQuestion(const Service& service, const ShardSettings& shards,
                            const v1::InquiryRequest& request, v1::InquiryAnswer& answer) {
  if (!request.has_settings()) return;
  const std::string pattern = ParameterOfSetting(request.settings().pattern());
  for (const ParameterState& state : DescribeSettings(service, shards)) {
    const std::string without_class = state.name.substr(0, state.name.find(' '));
    if (!pattern.empty() && pattern != without_class &&
        !MatchesGlob(pattern, state.name, LetterCase::kIgnored)) {
      continue;
    }
    v1::SettingReport& report = *answer.add_settings();
    report.set_name(state.name);
    report.set_value(state.value);
    report.set_source(kParameterSourceNames.at(static_cast<std::size_t>(state.source)));
  }
}

void WarnOfOverriddenConfig(const Service& service, const ShardSettings& shards) {
  std::set<std::string> warned;
  WarnOfNewOverrides(service, shards, warned);
}

void WatchOverriddenConfig(ClusterStateSource& cluster, const Service& service,
                           const ShardSettings& shards) {
  std::set<std::string> warned;
  WarnOfNewOverrides(service, shards, warned);
  cluster.Subscribe(
      [&service, shards, warned](const std::shared_ptr<const ClusterState>& state) mutable {
        if (!state->settings.entries.empty()) WarnOfNewOverrides(service, shards, warned);
      });
}

}  // namespace seshat
