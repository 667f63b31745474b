// KeySelection: the keys that the operator wants imported. By default, all.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace seshat {

struct KeySelection {
  std::vector<std::string> matches = {};   // glob patterns, of which one must match
  std::vector<std::string> excludes = {};  // none of these may match
  std::optional<std::uint64_t> database = {};
  bool skips_unsupported = false;  // leaves out what the target cannot take, instead of failing

  // Empty if the database and the patterns select the key.
  std::string_view WhyLeftOut(std::uint64_t key_database, std::string_view name) const;
};

}  // namespace seshat
