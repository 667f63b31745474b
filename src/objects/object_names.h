// The rule for object names, which is the same in every store.
#pragma once

#include <algorithm>
#include <cctype>
#include <string>
#include <string_view>

#include "seshat/base/error.h"
#include "seshat/ports/object_store.h"

namespace seshat {

// An envelope around incompressible content is slightly larger than the content.
inline constexpr auto kStoredBytesMax = kObjectBytesMax + kObjectBytesMax / 128;

inline bool IsObjectName(std::string_view name) {
  return !name.empty() && !name.starts_with('.') && !name.starts_with('/') &&
         !name.ends_with('/') && !name.contains("/.") && !name.contains("//") &&
         std::ranges::all_of(name, [](char c) {
           return std::isalnum(static_cast<unsigned char>(c)) != 0 ||
                  std::string_view("-_./").contains(c);
         });
}

inline Status CheckObjectName(std::string_view name) {
  if (IsObjectName(name)) return {};
  return MakeError(ErrorCode::kInvalidArgument, "invalid object name '" + std::string(name) + "'");
}

}  // namespace seshat
