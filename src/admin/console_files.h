// The files of console/, which the build embeds in the binary.
#pragma once

#include <optional>
#include <string_view>

namespace seshat {

struct ConsoleFile {
  std::string_view path = {};  // of its URL
  std::string_view content_type = {};
  std::string_view bytes = {};
};

std::optional<ConsoleFile> FindConsoleFile(std::string_view path);

}  // namespace seshat
