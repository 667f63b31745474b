#include "http_message.h"

#include <fmt/format.h>

#include <algorithm>
#include <boost/beast/http/empty_body.hpp>
#include <boost/beast/http/parser.hpp>
#include <filesystem>
#include <nlohmann/json.hpp>

#include "seshat/base/ascii_case.h"
#include "seshat/net/url.h"

namespace seshat {
namespace {

namespace http = boost::beast::http;

// The console runs only its own files, cannot turn text into markup, and cannot be framed.
constexpr std::string_view kBrowserPolicy =
    "Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; "
    "img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; "
    "frame-ancestors 'none'; require-trusted-types-for 'script'\r\n"
    "X-Content-Type-Options: nosniff\r\n"
    "X-Frame-Options: DENY\r\n"
    "Cross-Origin-Resource-Policy: same-origin\r\n"
    "Referrer-Policy: no-referrer\r\n";

}  // namespace

std::optional<std::string> HttpRequest::Header(std::string_view name) const {
  for (const auto& [key, value] : headers) {
    if (EqualsIgnoringCase(key, name)) return value;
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
      response.status,
      std::string(http::obsolete_reason(static_cast<http::status>(response.status))),
      response.content_type, response.body.size(), kBrowserPolicy,
      response.allow.empty() ? "" : fmt::format("Allow: {}\r\n", response.allow),
      request.keeps_alive ? "keep-alive" : "close",
      request.method == "HEAD" ? std::string_view() : std::string_view(response.body));
}

struct HttpRequestParser::Library : http::request_parser<http::empty_body> {};

HttpRequestParser::HttpRequestParser(std::size_t bytes_max)
    : bytes_left_(bytes_max), library_(std::make_unique<Library>()) {
  // Feed applies our own limit.
  library_->header_limit(UINT32_MAX);
  library_->body_limit(UINT64_MAX);
}

HttpRequestParser::~HttpRequestParser() = default;

bool HttpRequestParser::TakeHeader() {
  const auto& header = library_->get();
  request_.method = std::string(header.method_string());
  for (const auto& field : header) {
    request_.headers.emplace_back(std::string(field.name_string()), std::string(field.value()));
  }
  const std::string target(header.target());
  const std::optional<Url> url =
      ParseUrl(target.starts_with('/') ? "http://node" + target : target);
  if (!url) return false;
  request_.path = std::filesystem::path(PercentDecode(url->path)).lexically_normal().string();
  request_.query = url->query;
  // The client may wait for "100 Continue", so the body is not awaited.
  request_.has_body = library_->content_length().value_or(0) > 0;
  return true;
}

HttpRequestParser::State HttpRequestParser::Feed(std::string& input) {
  if (!library_->got_some()) Consume(input, input.find_first_not_of("\r\n"));
  if (!library_->is_header_done()) {
    if (input.empty() || bytes_left_ == 0) return Lacking(input);
    boost::beast::error_code error;
    Consume(input, library_->put(boost::asio::buffer(input, bytes_left_), error));
    if (error == http::error::need_more) return Lacking(input);
    if (error || !TakeHeader()) return State::kMalformed;
  }
  // Only an empty body is read. Beast 1.74 cannot do it: it aborts if the last chunk is split.
  if (library_->chunked()) {
    constexpr std::string_view kLastChunk = "0\r\n";
    request_.has_body = !kLastChunk.starts_with(input.substr(0, kLastChunk.size()));
    if (!request_.has_body) {
      const std::size_t end = std::string_view(input).substr(0, bytes_left_).find("\r\n\r\n");
      if (end == std::string_view::npos) return Lacking(input);
      Consume(input, end + 4);
    }
  }
  request_.keeps_alive = !request_.has_body && library_->keep_alive();
  return State::kComplete;
}

void HttpRequestParser::Consume(std::string& input, std::size_t size) {
  size = std::min({size, input.size(), bytes_left_});
  input.erase(0, size);
  bytes_left_ -= size;
}

}  // namespace seshat
