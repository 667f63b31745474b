#include "operator/console_json.h"

#include <fmt/format.h>

#include <cctype>
#include <nlohmann/json.hpp>

namespace seshat {
namespace {

constexpr std::size_t kExcerptBytesMax = 1024;
// Leaves room for a browser's headers in the 8 KiB of a request.
constexpr std::size_t kKeyIdBytesMax = 6144;

int HttpStatusOfError(std::string_view error) {
  const std::string_view code = error.substr(0, error.find(' '));
  if (code == "NOAUTH" || code == "WRONGPASS") return 401;
  if (code == "NOPERM" || code == "DENIED") return 403;
  return code == "ERR" && !error.starts_with("ERR max number of clients") ? 400 : 503;
}

nlohmann::json KeyIdJson(std::string_view key) {
  std::string id;
  for (const char each : key) {
    const auto byte = static_cast<unsigned char>(each);
    const bool is_plain = std::isalnum(byte) != 0 || std::string_view("-._:").contains(each);
    id += is_plain ? std::string(1, each) : fmt::format("%{:02X}", byte);
    if (id.size() > kKeyIdBytesMax) return nullptr;
  }
  return id;
}

}  // namespace

AdminResponse ConsoleResponse(int status, const nlohmann::json& body) {
  return {status, body.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace) + "\n"};
}

std::unexpected<AdminResponse> ConsoleRefusal(std::string_view error) {
  return std::unexpected(
      ConsoleResponse(HttpStatusOfError(error), {{"error", EscapeUserText(error)}}));
}

std::string_view CutUserText(std::string_view bytes, std::size_t bytes_max) {
  if (bytes.size() <= bytes_max) return bytes;
  std::size_t end = bytes_max;
  while (end > bytes_max - 3 && (static_cast<unsigned char>(bytes[end]) & 0xc0) == 0x80) --end;
  return bytes.substr(0, end);
}

nlohmann::json ExcerptJson(std::string_view bytes) {
  const std::string_view shown = CutUserText(bytes, kExcerptBytesMax);
  return {{"text", EscapeUserText(shown, "\"")}, {"omitted_bytes", bytes.size() - shown.size()}};
}

nlohmann::json KeyNameJson(std::string_view key) {
  return {{"name", ExcerptJson(key)}, {"id", KeyIdJson(key)}};
}

}  // namespace seshat
