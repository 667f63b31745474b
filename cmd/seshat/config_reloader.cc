#include "config_reloader.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <toml++/toml.h>

#include <algorithm>
#include <filesystem>
#include <iterator>
#include <set>
#include <sstream>
#include <string_view>
#include <system_error>
#include <utility>

#include "seshat/base/try.h"
#include "seshat/telemetry/log.h"

namespace seshat {
namespace {

using TomlValues = std::map<std::string, std::string>;

void FlattenToml(const toml::table& table, const std::string& prefix, TomlValues& values) {
  for (const auto& [name, node] : table) {
    const std::string key = prefix + std::string(name.str());
    if (const toml::table* const inner = node.as_table()) {
      FlattenToml(*inner, key + ".", values);
    } else {
      std::ostringstream text;
      text << toml::json_formatter(node);
      values[key] = text.str();
    }
  }
}

// A pipe is empty when it is read a second time, or blocks.
bool CanBeReadAgain(const std::string& file) {
  std::error_code error;
  return !std::filesystem::is_other(file, error);
}

// Empty without a readable file: LoadNodeConfig reports the errors.
TomlValues ReadTomlValues(const std::string& file) {
  if (file.empty() || !CanBeReadAgain(file)) return {};
  try {
    TomlValues values;
    FlattenToml(toml::parse_file(file), "", values);
    return values;
  } catch (const toml::parse_error&) {
    return {};
  }
}

// Source: Node::Reload.
bool IsReloadable(std::string_view key) {
  return key == "log.level" || key.starts_with("redis.");
}

}  // namespace

ConfigReloader::ConfigReloader(ConfigSources sources, NodeConfig running)
    : sources_(std::move(sources)),
      running_(std::move(running)),
      file_values_(ReadTomlValues(running_.file)) {}

bool ConfigReloader::Reload(Node& node) const {
  const Result<std::vector<std::string>> pending = Apply(node);
  if (!pending) {
    Log(LogLevel::kError, "config",
        LogText::ShareableUpToCause("cannot reload the configuration; the node keeps running: " +
                                    pending.error().message()));
    return false;
  }
  if (!pending->empty()) {
    Log(LogLevel::kWarn, "config",
        LogText::Shareable(
            fmt::format("changed settings need a restart: {}", fmt::join(*pending, ", "))));
  }
  Log(LogLevel::kInfo, "config", "reloaded the configuration", {{"file", running_.file}});
  return true;
}

Result<std::vector<std::string>> ConfigReloader::Apply(Node& node) const {
  for (const std::string& file :
       {running_.file, running_.cluster_secret_file, running_.password_file}) {
    if (CanBeReadAgain(file)) continue;
    return MakeError(ErrorCode::kInvalidArgument, file + " is not a regular file");
  }
  SESHAT_TRY_ASSIGN(const LoadedConfig loaded, LoadNodeConfig(sources_));
  for (const std::string& warning : loaded.warnings) Log(LogLevel::kWarn, "config", warning);
  SESHAT_TRY(node.Reload(loaded.config));

  std::vector<std::pair<std::string, std::string>> differences;
  std::ranges::set_symmetric_difference(file_values_, ReadTomlValues(running_.file),
                                        std::back_inserter(differences));
  std::set<std::string> keys;
  for (const auto& [key, value] : differences) {
    if (!IsReloadable(key)) keys.insert(key);
  }
  if (loaded.config.password != running_.password) keys.insert("password_file");
  return std::vector<std::string>(keys.begin(), keys.end());
}

}  // namespace seshat
