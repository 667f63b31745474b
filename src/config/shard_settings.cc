#include "seshat/config/shard_settings.h"

#include <algorithm>
#include <array>
#include <cstdint>

#include "seshat/base/try.h"
#include "seshat/config/config_values.h"

namespace seshat {
namespace {

struct ShardSetting {
  std::string_view name;
  std::uint64_t ShardSettings::* number = nullptr;  // null: it is the switch `balance`
};

constexpr auto kShardSettings = std::to_array<ShardSetting>({
    {"shards.balance"},
    {"shards.count_min", &ShardSettings::count_min},
    {"shards.dead_node_seconds", &ShardSettings::dead_node_seconds},
    {"shards.merge_seconds", &ShardSettings::merge_seconds},
    {"shards.move_bytes_per_second_max", &ShardSettings::move_bytes_per_second_max},
    {"shards.moves_max", &ShardSettings::moves_max},
    {"shards.replicas", &ShardSettings::replicas},
    {"shards.rest_seconds", &ShardSettings::rest_seconds},
    {"shards.split_bytes", &ShardSettings::split_bytes},
    {"shards.split_commands_per_second", &ShardSettings::split_commands_per_second},
});

std::string ShardSettingText(const ShardSetting& setting, const ShardSettings& values) {
  if (setting.number == nullptr) return values.balance ? "yes" : "no";
  return std::to_string(values.*setting.number);
}

Status SetShardSetting(std::string_view name, std::string_view text, ShardSettings& values) {
  NodeConfig config;
  config.shards = values;
  const auto reader = std::ranges::find(FieldReaders(), name,
                                        [](const FieldReader& each) { return each.field.key; });
  SESHAT_TRY(reader->set(config, text));
  values = config.shards;
  return {};
}

}  // namespace

bool IsShardSetting(std::string_view name) {
  return std::ranges::contains(kShardSettings, name, &ShardSetting::name);
}

Result<std::string> CanonicalShardSetting(std::string_view name, std::string_view text) {
  ShardSettings values;
  SESHAT_TRY(SetShardSetting(name, text, values));
  return ShardSettingText(*std::ranges::find(kShardSettings, name, &ShardSetting::name), values);
}

ShardSettings ShardSettingsInUse(const ShardSettings& configured, const ClusterSettings& cluster) {
  ShardSettings values = configured;
  for (const auto& [name, entry] : cluster.entries) {
    const auto setting = std::ranges::find(kShardSettings, name, &ShardSetting::name);
    if (setting == kShardSettings.end()) continue;
    // A small size needs its unit.
    const std::string text = entry.value + (name.contains("_bytes") ? "b" : "");
    [[maybe_unused]] const Status is_accepted = SetShardSetting(name, text, values);
  }
  return values;
}

std::vector<ParameterState> DescribeShardSettings(const ShardSettings& configured,
                                                  const ClusterSettings& cluster) {
  using enum ParameterSource;
  const ShardSettings in_use = ShardSettingsInUse(configured, cluster);
  std::vector<ParameterState> states;
  for (const ShardSetting& setting : kShardSettings) {
    const std::string name(setting.name);
    const std::string own = ShardSettingText(setting, configured);
    const std::string value = ShardSettingText(setting, in_use);
    const ParameterSource source = own == ShardSettingText(setting, {}) ? kDefault : kConfig;
    states.push_back({.name = name,
                      .value = value,
                      .source = cluster.entries.contains(name) ? kCluster : source,
                      .overrides_config = source == kConfig && value != own});
  }
  return states;
}

}  // namespace seshat
