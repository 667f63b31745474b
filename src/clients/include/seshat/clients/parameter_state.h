// The run-time parameters of a node, as operators see them.
#pragma once

#include <string>
#include <string_view>

namespace seshat {

// Each overrides those before it. Source: docs/configuration.md#cluster-settings.
enum class ParameterSource { kDefault, kConfig, kCluster, kLocal };

struct ParameterState {
  std::string name = {};  // client-output-buffer-limit is followed by a space and a class
  std::string value = {};
  ParameterSource source = ParameterSource::kDefault;
  bool overrides_config = false;  // the node's configuration has another value
};

// The current name of a run-time parameter that is given by any of its names, in lower case.
// Empty for a parameter that is unknown, fixed, secret or without effect.
std::string_view RuntimeParameterName(std::string_view name);

}  // namespace seshat
