#include "seshat/admin/admin_server.h"

#include <civetweb.h>
#include <fmt/format.h>

#include <atomic>
#include <charconv>
#include <cstdint>
#include <nlohmann/json.hpp>
#include <optional>
#include <string_view>
#include <thread>

#include "seshat/admin/admin_client.h"
#include "seshat/admin/operator_output.h"
#include "seshat/base/try.h"
#include "seshat/v1/cluster.pb.h"

namespace seshat {
namespace {

struct HttpAnswer {
  int status = 200;
  std::string content_type = "application/json";
  std::string body;
  std::string_view allow = {};  // with 405: the methods of the path
};

using Json = nlohmann::ordered_json;

std::string_view ReasonPhrase(int status) {
  switch (status) {
    case 200:
      return "OK";
    case 400:
      return "Bad Request";
    case 403:
      return "Forbidden";
    case 404:
      return "Not Found";
    case 405:
      return "Method Not Allowed";
    case 409:
      return "Conflict";
    case 413:
      return "Payload Too Large";
    case 421:
      return "Misdirected Request";
    default:
      return "Service Unavailable";
  }
}

HttpAnswer JsonLine(int status, const Json& body) {
  return {status, "application/json",
          body.dump(-1, ' ', false, Json::error_handler_t::replace) + "\n"};
}

HttpAnswer FromHealth(std::string_view good, const HealthAnswer& answer) {
  return JsonLine(answer.IsGood() ? 200 : 503,
                  {{"status", fmt::format("{}{}", answer.IsGood() ? "" : "not ", good)},
                   {"reasons", answer.reasons}});
}

HttpAnswer Problem(int status, std::string_view text) {
  return JsonLine(status, {{"error", std::string(text)}});
}

HttpAnswer WrongMethod(std::string_view allowed) {
  HttpAnswer answer = Problem(405, fmt::format("allowed: {}", allowed));
  answer.allow = allowed;
  return answer;
}

bool IsLoopbackPeer(std::string_view address) {
  return address == "::1" || address.starts_with("127.") || address.starts_with("::ffff:127.");
}

// A value that is too long becomes "?", which no parameter allows.
std::optional<std::string> QueryParameter(const mg_request_info& request, const char* name) {
  const std::string_view query = request.query_string == nullptr ? "" : request.query_string;
  char value[512];
  const int length = mg_get_var(query.data(), query.size(), name, value, sizeof value);
  if (length == -1) return std::nullopt;
  return length < 0 ? "?" : std::string(value, static_cast<std::size_t>(length));
}

int HttpStatusOf(ControlOutcome outcome) {
  switch (outcome) {
    case ControlOutcome::kDone:
      return 200;
    case ControlOutcome::kNotLeader:
      return 421;
    case ControlOutcome::kTryAgain:
    case ControlOutcome::kRefused:
      return 409;
    case ControlOutcome::kFailed:
    case ControlOutcome::kUnknown:
      break;
  }
  return 503;
}

Result<NodeId> NodeParameter(const mg_request_info& request, const char* name) {
  const std::string text = QueryParameter(request, name).value_or("");
  std::uint64_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error == std::errc() && end == text.data() + text.size() && number > 0) return NodeId(number);
  return MakeError(ErrorCode::kInvalidArgument,
                   fmt::format("{}: allowed: a node's number, 1 and above", name));
}

Result<AdminResponse> TransferRoute(const mg_request_info& request, const AdminHandlers& handlers) {
  const std::optional<GroupId> group =
      ParseGroupName(QueryParameter(request, "group").value_or(""));
  if (!group) {
    return MakeError(ErrorCode::kInvalidArgument,
                     "group: allowed: data, system, or a group's number");
  }
  NodeId to = kNoNode;
  if (QueryParameter(request, "to")) {
    SESHAT_TRY_ASSIGN(to, NodeParameter(request, "to"));
  }
  const TransferAnswer answer = handlers.control->Transfer(*group, to);
  return AdminResponse{HttpStatusOf(answer.outcome),
                       ToJson(answer, *group, handlers.health.GetStatus())};
}

Result<MemberAnswer> ChangeMembers(std::string_view path, const mg_request_info& request,
                                   NodeControl& control) {
  SESHAT_TRY_ASSIGN(const NodeId node, NodeParameter(request, "node"));
  if (path == "/node/add") {
    return control.AddMember(node, QueryParameter(request, "internal_addr").value_or(""));
  }
  if (path == "/node/remove") return control.RemoveMember(node);
  SESHAT_TRY_ASSIGN(const NodeId by, NodeParameter(request, "by"));
  return control.ReplaceMember(node, by);
}

// The POST routes are aliases of the gRPC calls in cluster.proto and snapshots.proto.
bool IsChangeRoute(std::string_view path) {
  return path == "/leader/transfer" || path == "/snapshot" || path == "/node/add" ||
         path == "/node/remove" || path == "/node/replace";
}

// Blocks until the node has answered. Errors: kInvalidArgument, naming the parameter.
Result<AdminResponse> RunChangeRoute(std::string_view path, const mg_request_info& request,
                                     const AdminHandlers& handlers) {
  if (path == "/leader/transfer") return TransferRoute(request, handlers);
  if (path == "/snapshot") {
    const SnapshotAnswer answer = handlers.control->TakeSnapshot();
    return AdminResponse{HttpStatusOf(answer.outcome), ToJson(answer)};
  }
  const NodeId self(handlers.health.GetStatus().node_id());
  SESHAT_TRY_ASSIGN(const MemberAnswer answer, ChangeMembers(path, request, *handlers.control));
  return AdminResponse{HttpStatusOf(answer.outcome), ToJson(answer, self)};
}

// Threads: immutable after Start; civetweb's threads call Serve.
class CivetwebServer final : public AdminServer {
 public:
  explicit CivetwebServer(AdminHandlers handlers) : handlers_(std::move(handlers)) {}
  ~CivetwebServer() override {
    if (context_ != nullptr) StopListening();
    mg_exit_library();
  }

  Status Listen(const AdminServerOptions& options);
  void StopListening();
  std::uint16_t port() const override { return port_; }

 private:
  static int OnLogLine(const mg_connection* connection, const char* message);
  static int OnRequest(mg_connection* connection, void* self);
  HttpAnswer Serve(const mg_connection* connection) const;
  HttpAnswer ServePage(std::string_view path) const;
  HttpAnswer ServeChange(const mg_connection* connection) const;

  const AdminHandlers handlers_;
  mg_context* context_ = nullptr;
  std::uint16_t port_ = 0;
  std::string own_address_;  // with the port really bound
  std::string start_problem_;
};

// civetweb says why it cannot start only here, the cause first; what single clients do wrong is of
// no interest.
int CivetwebServer::OnLogLine(const mg_connection* connection, const char* message) {
  CivetwebServer* const self =
      static_cast<CivetwebServer*>(mg_get_user_data(mg_get_context(connection)));
  if (self->context_ == nullptr && self->start_problem_.empty()) self->start_problem_ = message;
  return 1;  // nothing for civetweb to print
}

Status CivetwebServer::Listen(const AdminServerOptions& options) {
  mg_init_library(0);
  const std::string threads = std::to_string(options.threads);
  const std::string request_bytes_max = std::to_string(options.request_bytes_max);
  const std::string timeout = std::to_string(options.request_timeout_ms);
  const char* settings[] = {"listening_ports",
                            options.address.c_str(),
                            "num_threads",
                            threads.c_str(),
                            "max_request_size",
                            request_bytes_max.c_str(),
                            "request_timeout_ms",
                            timeout.c_str(),
                            "enable_keep_alive",
                            "no",
                            nullptr};
  mg_callbacks callbacks{};
  callbacks.log_message = &OnLogLine;
  mg_context* const context = mg_start(&callbacks, this, settings);
  if (context == nullptr) {
    return MakeError(ErrorCode::kIo, fmt::format("admin endpoint cannot listen on {}: {}",
                                                 options.address, start_problem_));
  }
  context_ = context;
  mg_server_port bound{};
  if (mg_get_server_ports(context_, 1, &bound) == 1) {
    port_ = static_cast<std::uint16_t>(bound.port);
  }
  own_address_ = fmt::format("{}:{}", options.address.substr(0, options.address.rfind(':')), port_);
  mg_set_request_handler(context_, "/", &CivetwebServer::OnRequest, this);
  return {};
}

// civetweb's acceptor looks for the stop only between two polls of 2 s: knock until it has seen it.
void CivetwebServer::StopListening() {
  std::atomic<bool> stopped{false};
  std::thread stopper([this, &stopped] {
    mg_stop(context_);
    stopped = true;
  });
  while (!stopped) {
    [[maybe_unused]] const auto answer =
        AdminGet(own_address_, "/live", std::chrono::milliseconds(20));
  }
  stopper.join();
}

int CivetwebServer::OnRequest(mg_connection* connection, void* self) {
  const mg_request_info& request = *mg_get_request_info(connection);
  const HttpAnswer answer = static_cast<const CivetwebServer*>(self)->Serve(connection);
  const bool head_only = std::string_view(request.request_method) == "HEAD";
  const std::string response = fmt::format(
      "HTTP/1.1 {} {}\r\nContent-Type: {}\r\nContent-Length: {}\r\nCache-Control: no-store\r\n"
      "{}Connection: close\r\n\r\n{}",
      answer.status, ReasonPhrase(answer.status), answer.content_type, answer.body.size(),
      answer.allow.empty() ? "" : fmt::format("Allow: {}\r\n", answer.allow),
      head_only ? "" : answer.body);
  mg_write(connection, response.data(), response.size());
  return answer.status;
}

HttpAnswer CivetwebServer::Serve(const mg_connection* connection) const {
  const mg_request_info& request = *mg_get_request_info(connection);
  const std::string_view method = request.request_method;
  const bool is_change = handlers_.control != nullptr && IsChangeRoute(request.local_uri);
  if (is_change && method != "POST") return WrongMethod("POST");
  if (!is_change && method != "GET" && method != "HEAD") return WrongMethod("GET, HEAD");
  if (request.content_length > 0) return Problem(413, "no request here takes a body");
  return is_change ? ServeChange(connection) : ServePage(request.local_uri);
}

HttpAnswer CivetwebServer::ServeChange(const mg_connection* connection) const {
  if (mg_get_header(connection, "X-Seshat") == nullptr) {
    return Problem(403, "a request that changes something must carry the header \"X-Seshat: 1\"");
  }
  if (mg_get_header(connection, "Origin") != nullptr) {
    return Problem(403, "requests from web pages are not allowed");
  }
  const mg_request_info& request = *mg_get_request_info(connection);
  const char* const proof = mg_get_header(connection, "Authorization");
  const std::string refusal = handlers_.refuse_operator(
      request.local_uri, proof == nullptr ? "" : proof, IsLoopbackPeer(request.remote_addr));
  if (!refusal.empty()) return Problem(403, refusal);
  const Result<AdminResponse> answer = RunChangeRoute(request.local_uri, request, handlers_);
  if (!answer) return Problem(400, answer.error().message());
  return {answer->status, "application/json", answer->body};
}

HttpAnswer CivetwebServer::ServePage(std::string_view path) const {
  if (path == "/live") return FromHealth("live", handlers_.health.GetLiveness());
  if (path == "/ready") return FromHealth("ready", handlers_.health.GetReadiness());
  if (path == "/health") return FromHealth("healthy", handlers_.health.GetHealth());
  if (path == "/metrics") return {200, "text/plain; version=0.0.4", handlers_.render_metrics()};
  if (path == "/status") return {200, "application/json", ToJson(handlers_.health.GetStatus())};
  return Problem(404,
                 "allowed: /live, /ready, /health, /metrics, /status, /leader/transfer, /snapshot, "
                 "/node/add, /node/replace, /node/remove");
}

}  // namespace

Result<std::unique_ptr<AdminServer>> AdminServer::Start(const AdminServerOptions& options,
                                                        AdminHandlers handlers) {
  auto server = std::make_unique<CivetwebServer>(std::move(handlers));
  SESHAT_TRY(server->Listen(options));
  return server;
}

}  // namespace seshat
