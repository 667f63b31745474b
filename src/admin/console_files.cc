#include "console_files.h"

namespace seshat {
namespace {

constexpr ConsoleFile kConsoleFiles[] = {
#include "console_files.inc"
};

}  // namespace

std::optional<ConsoleFile> FindConsoleFile(std::string_view path) {
  for (const ConsoleFile& file : kConsoleFiles) {
    if (file.path == path) return file;
  }
  return std::nullopt;
}

}  // namespace seshat
