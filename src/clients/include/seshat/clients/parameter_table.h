// Redis's parameters, as CONFIG, the table [redis] and `seshat config` know them.
#pragma once

#include <chrono>
#include <span>
#include <string_view>

#include "seshat/clients/runtime_settings.h"

namespace seshat {

enum class ParameterType {
  kText,
  kCount,
  kSize,
  kSizeOrPercent,
  kDuration,
  kSwitch,
  kLogLevel,
  kEventKinds,
  kPipelineOrder,
  kOutputLimits,
};

struct RedisParameter {
  std::string_view name = {};
  ParameterType type = ParameterType::kText;
  // Null for one that changes nothing here. It can be set anyway, so that programs which do so go
  // on, and has the value `usual` until then.
  RuntimeSettings::Value RuntimeSettings::* setting = nullptr;
  std::string_view usual = {};
  bool is_fixed = false;  // it can be set only to the value that it has
  bool is_signed = false;
  std::chrono::microseconds unit = {};  // of a kDuration

  bool HasEffect() const { return setting != nullptr || type == ParameterType::kOutputLimits; }
};

// Of two names for one setting, the current one comes first.
std::span<const RedisParameter> AllRedisParameters();
// Ignores letter case. Null: there is none.
const RedisParameter* FindRedisParameter(std::string_view name);

}  // namespace seshat
