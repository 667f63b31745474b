// Users' bytes and errors in the console's JSON.
#pragma once

#include <cstddef>
#include <expected>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <string_view>

#include "seshat/admin/admin_response.h"
#include "seshat/base/byte_text.h"

namespace seshat {

// The error is the response to send.
template <typename T>
using ConsoleResult = std::expected<T, AdminResponse>;

AdminResponse ConsoleResponse(int status, const nlohmann::json& body);
// `error`: an error reply. 400: a bad request; 401: a login may help; 403: not permitted; 503: try
// again.
std::unexpected<AdminResponse> ConsoleRefusal(std::string_view error);

// At most `bytes_max` bytes, without splitting a UTF-8 character. Pre: `bytes_max` > 3.
std::string_view CutUserText(std::string_view bytes, std::size_t bytes_max);
// {"text", "omitted_bytes"}: the escaped beginning of `bytes`.
nlohmann::json ExcerptJson(std::string_view bytes);
// {"name", "id"}: an excerpt, and the percent-encoded key, or null if no request could carry it.
nlohmann::json KeyNameJson(std::string_view key);

}  // namespace seshat
