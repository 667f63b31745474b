// HTTP/1 requests and responses of the admin port, without sockets. Boost.Beast does the parsing.
#pragma once

#include <cstddef>
#include <memory>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace seshat {

using HttpHeaders = std::vector<std::pair<std::string, std::string>>;

struct HttpRequest {
  std::string method = {};
  std::string path = {};   // decoded and normalized
  std::string query = {};  // as sent
  HttpHeaders headers = {};
  bool has_body = false;  // it is never read, so the connection cannot be reused
  bool keeps_alive = false;
  std::string client_address = {};  // "host:port"
  std::string server_address = {};  // likewise
  bool is_loopback = false;
  bool lacks_certificate = false;  // the Redis and gRPC ports would have refused this client

  // The first one of that name, in any letter case.
  std::optional<std::string> Header(std::string_view name) const;
  std::optional<std::string> Parameter(std::string_view name) const;
};

struct HttpResponse {
  int status = 200;
  std::string_view content_type = "application/json";
  std::string body = {};
  std::string_view allow = {};  // with 405: the methods of the path
};

HttpResponse JsonResponse(int status, const nlohmann::ordered_json& body);
HttpResponse ErrorResponse(int status, std::string_view text);

// The bytes to send, with the headers that restrict what a browser may do with them.
std::string EncodeResponse(const HttpResponse& response, const HttpRequest& request);

// Parses one request. Threads: owned by its user.
class HttpRequestParser {
 public:
  enum class State { kIncomplete, kComplete, kMalformed, kTooLarge };

  explicit HttpRequestParser(std::size_t bytes_max);
  ~HttpRequestParser();

  // Removes the bytes that belong to the request from the front of `input`.
  // Pre: all earlier calls returned kIncomplete.
  State Feed(std::string& input);
  // Pre: Feed returned kComplete.
  HttpRequest Take() { return std::move(request_); }

 private:
  struct Library;

  // False: the target is malformed.
  bool TakeHeader();
  // Removes up to `size` bytes, and counts them against the limit.
  void Consume(std::string& input, std::size_t size);
  // The state of a request that does not end within `input`.
  State Lacking(const std::string& input) const {
    return input.size() >= bytes_left_ ? State::kTooLarge : State::kIncomplete;
  }

  std::size_t bytes_left_;
  const std::unique_ptr<Library> library_;
  HttpRequest request_;
};

}  // namespace seshat
