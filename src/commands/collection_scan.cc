#include "seshat/commands/collection_scan.h"

#include <cctype>
#include <cerrno>
#include <cstdlib>
#include <string>
#include <utility>

#include "seshat/commands/argument_reading.h"

namespace seshat {

std::uint64_t ToScanCursor(std::string_view text) {
  const std::string terminated(text);
  char* end = nullptr;
  errno = 0;
  const std::uint64_t cursor = std::strtoull(terminated.c_str(), &end, 10);
  if (std::isspace(static_cast<unsigned char>(terminated[0])) != 0 || *end != '\0' ||
      errno == ERANGE) {
    throw CommandError{Reply::Error("ERR invalid cursor")};
  }
  return cursor;
}

ScanOptions ToScanOptions(Arguments options, bool may_have_type) {
  ScanOptions scan;
  for (std::size_t i = 0; i < options.size(); i += 2) {
    const bool has_value = i + 1 < options.size();
    if (has_value && EqualsIgnoringCase(options[i], "count")) {
      const std::int64_t count = ToInteger(options[i + 1]);
      if (count < 1) throw CommandError{SyntaxError()};
      scan.count = static_cast<std::uint64_t>(count);
    } else if (has_value && EqualsIgnoringCase(options[i], "match")) {
      scan.pattern = options[i + 1];
    } else if (has_value && may_have_type && EqualsIgnoringCase(options[i], "type")) {
      scan.type = options[i + 1];
    } else {
      throw CommandError{SyntaxError()};
    }
  }
  return scan;
}

Reply ScanReply(std::uint64_t cursor, std::vector<Reply> items) {
  return Reply::Array({Reply::Bulk(std::to_string(cursor)), Reply::Array(std::move(items))});
}

}  // namespace seshat
