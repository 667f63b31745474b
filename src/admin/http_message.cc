#include "http_message.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <filesystem>
#include <nlohmann/json.hpp>

#include "seshat/base/ascii_case.h"

namespace seshat {
namespace {

// The console runs only its own files, cannot turn text into markup, and cannot be framed.
constexpr std::string_view kBrowserPolicy =
    "Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; "
    "img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; "
    "frame-ancestors 'none'; require-trusted-types-for 'script'\r\n"
    "X-Content-Type-Options: nosniff\r\n"
    "X-Frame-Options: DENY\r\n"
    "Cross-Origin-Resource-Policy: same-origin\r\n"
    "Referrer-Policy: no-referrer\r\n";

HttpRequestParser& OwnerOf(const http_parser* parser) {
  return *static_cast<HttpRequestParser*>(parser->data);
}

}  // namespace

std::optional<std::string> HttpRequest::Header(std::string_view name) const {
  for (const auto& [key, value] : headers) {
    if (EqualsIgnoringCase(key, name)) return value.substr(0, value.find_last_not_of(" \t") + 1);
  }
  return std::nullopt;
}

std::optional<std::string> HttpRequest::Parameter(std::string_view name) const {
  for (std::string_view rest = query; !rest.empty();) {
    const std::string_view pair = rest.substr(0, rest.find('&'));
    rest.remove_prefix(std::min(rest.size(), pair.size() + 1));
    const std::size_t equals = pair.find('=');
    if (equals == pair.npos || !EqualsIgnoringCase(pair.substr(0, equals), name)) continue;
    std::string value(pair.substr(equals + 1));
    std::ranges::replace(value, '+', ' ');
    return PercentDecode(value);
  }
  return std::nullopt;
}

HttpResponse JsonResponse(int status, const nlohmann::ordered_json& body) {
  return {
      .status = status,
      .body = body.dump(-1, ' ', false, nlohmann::ordered_json::error_handler_t::replace) + "\n"};
}

HttpResponse ErrorResponse(int status, std::string_view text) {
  return JsonResponse(status, {{"error", std::string(text)}});
}

std::string EncodeResponse(const HttpResponse& response, const HttpRequest& request) {
  return fmt::format(
      "HTTP/1.1 {} {}\r\nContent-Type: {}\r\nContent-Length: {}\r\nCache-Control: no-store\r\n"
      "{}{}Connection: {}\r\n\r\n{}",
      response.status, http_status_str(static_cast<http_status>(response.status)),
      response.content_type, response.body.size(), kBrowserPolicy,
      response.allow.empty() ? "" : fmt::format("Allow: {}\r\n", response.allow),
      request.keeps_alive ? "keep-alive" : "close",
      request.method == "HEAD" ? std::string_view() : std::string_view(response.body));
}

std::string PercentDecode(std::string_view text) {
  std::string decoded;
  while (!text.empty()) {
    unsigned char byte = 0;
    const bool is_escape =
        text.size() >= 3 && text[0] == '%' &&
        std::from_chars(text.data() + 1, text.data() + 3, byte, 16).ptr == text.data() + 3;
    decoded += is_escape ? static_cast<char>(byte) : text[0];
    text.remove_prefix(is_escape ? 3 : 1);
  }
  return decoded;
}

HttpRequestParser::HttpRequestParser(std::size_t bytes_max) : bytes_left_(bytes_max) {
  http_parser_init(&parser_, HTTP_REQUEST);
  parser_.data = this;
}

const http_parser_settings& HttpRequestParser::Callbacks() {
  static const http_parser_settings callbacks = [] {
    http_parser_settings settings = {};
    settings.on_url = [](http_parser* parser, const char* at, std::size_t size) {
      OwnerOf(parser).target_.append(at, size);
      return 0;
    };
    settings.on_header_field = [](http_parser* parser, const char* at, std::size_t size) {
      OwnerOf(parser).AddToHeader({at, size}, /*is_value=*/false);
      return 0;
    };
    settings.on_header_value = [](http_parser* parser, const char* at, std::size_t size) {
      OwnerOf(parser).AddToHeader({at, size}, /*is_value=*/true);
      return 0;
    };
    settings.on_headers_complete = [](http_parser* parser) {
      OwnerOf(parser).EndHeaders();
      return 0;
    };
    settings.on_body = [](http_parser* parser, const char* /*at*/, std::size_t /*size*/) {
      OwnerOf(parser).End(/*has_body=*/true);
      return 0;
    };
    settings.on_message_complete = [](http_parser* parser) {
      OwnerOf(parser).End(/*has_body=*/false);
      return 0;
    };
    return settings;
  }();
  return callbacks;
}

// Names and values arrive in pieces. Trailers of a chunked request are not headers.
void HttpRequestParser::AddToHeader(std::string_view text, bool is_value) {
  if (has_all_headers_) return;
  if (request_.headers.empty() || (!is_value && !is_in_name_)) request_.headers.emplace_back();
  is_in_name_ = !is_value;
  (is_value ? request_.headers.back().second : request_.headers.back().first).append(text);
}

void HttpRequestParser::EndHeaders() {
  has_all_headers_ = true;
  // The client may wait for "100 Continue", so the body is not awaited.
  if ((parser_.flags & F_CONTENTLENGTH) != 0 && parser_.content_length > 0) End(/*has_body=*/true);
}

void HttpRequestParser::End(bool has_body) {
  request_.method = http_method_str(static_cast<http_method>(parser_.method));
  request_.has_body = has_body;
  request_.keeps_alive = !has_body && http_should_keep_alive(&parser_) != 0;
  http_parser_pause(&parser_, 1);
}

bool HttpRequestParser::SplitTarget() {
  http_parser_url url;
  http_parser_url_init(&url);
  if (http_parser_parse_url(target_.data(), target_.size(), 0, &url) != 0) return false;
  const auto part = [&](http_parser_url_fields field) {
    return target_.substr(url.field_data[field].off, url.field_data[field].len);
  };
  const std::string path = PercentDecode(part(UF_PATH));
  request_.path = path.empty() ? "/" : std::filesystem::path(path).lexically_normal().string();
  request_.query = part(UF_QUERY);
  return true;
}

HttpRequestParser::State HttpRequestParser::Feed(std::string& input) {
  // To the library, no bytes mean the end of the stream.
  if (input.empty()) return State::kIncomplete;
  const std::size_t used = http_parser_execute(&parser_, &Callbacks(), input.data(),
                                               std::min(input.size(), bytes_left_));
  input.erase(0, used);
  bytes_left_ -= used;
  if (parser_.http_errno == HPE_PAUSED) return SplitTarget() ? State::kComplete : State::kMalformed;
  if (parser_.http_errno != HPE_OK) return State::kMalformed;
  return bytes_left_ == 0 ? State::kTooLarge : State::kIncomplete;
}

}  // namespace seshat
