#include "seshat/operations/console_json.h"

#include <absl/strings/str_replace.h>

#include <cctype>
#include <nlohmann/json.hpp>
#include "seshat/net/url.h"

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
  // Colons are common in keys, and need no escape in a query.
  const std::string id =
      absl::StrReplaceAll(PercentEncode(key.substr(0, kKeyIdBytesMax + 1)), {{"%3A", ":"}});
  return id.size() > kKeyIdBytesMax ? nlohmann::json() : nlohmann::json(id);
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
