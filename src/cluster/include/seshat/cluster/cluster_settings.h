// The run-time settings that the system group stores for all nodes. This layer keeps them as text;
// the service validates and uses them. Source: docs/configuration.md#cluster-settings.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

namespace seshat {

// Threads: a value type.
struct ClusterSettings {
  struct Entry {
    std::string value = {};
    std::uint64_t version = 0;  // of the change that set it

    bool operator==(const Entry&) const = default;
  };

  std::uint64_t version = 0;  // rises with every change
  std::map<std::string, Entry> entries = {};

  bool operator==(const ClusterSettings&) const = default;
};

// By name: the new value, or none to remove the setting.
using SettingsChange = std::map<std::string, std::optional<std::string>>;

}  // namespace seshat
