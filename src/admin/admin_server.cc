#include "seshat/admin/admin_server.h"

#include <fmt/format.h>

#include <atomic>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <nlohmann/json.hpp>
#include <optional>
#include <string_view>
#include <utility>

#include "console_access.h"
#include "console_files.h"
#include "http_message.h"
#include "http_server.h"
#include "request_pool.h"
#include "route_audit.h"
#include "seshat/admin/admin_response.h"
#include "seshat/admin/operator_output.h"
#include "seshat/base/check.h"
#include "seshat/base/try.h"
#include "seshat/v1/cluster.pb.h"

namespace seshat {
namespace {

constexpr std::size_t kParameterBytesMax = 511;

HttpResponse FromHealth(std::string_view good, const HealthAnswer& answer) {
  return JsonResponse(answer.IsGood() ? 200 : 503,
                      {{"status", fmt::format("{}{}", answer.IsGood() ? "" : "not ", good)},
                       {"reasons", answer.reasons}});
}

HttpResponse WrongMethod(std::string_view allowed) {
  HttpResponse response = ErrorResponse(405, fmt::format("allowed: {}", allowed));
  response.allow = allowed;
  return response;
}

// A value that is too long becomes "?", which no parameter allows.
std::optional<std::string> QueryParameter(const HttpRequest& request, const char* name) {
  std::optional<std::string> value = request.Parameter(name);
  if (value && value->size() > kParameterBytesMax) return "?";
  return value;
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

Result<NodeId> NodeParameter(const HttpRequest& request, const char* name) {
  const std::string text = QueryParameter(request, name).value_or("");
  std::uint64_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error == std::errc() && end == text.data() + text.size() && number > 0) return NodeId(number);
  return MakeError(ErrorCode::kInvalidArgument,
                   fmt::format("{}: allowed: a node's number, 1 and above", name));
}

Result<AdminResponse> TransferRoute(const HttpRequest& request, const AdminHandlers& handlers) {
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

Result<MemberAnswer> ChangeMembers(std::string_view path, const HttpRequest& request,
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
Result<AdminResponse> RunChangeRoute(std::string_view path, const HttpRequest& request,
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

HttpResponse ServeChange(const HttpRequest& request, const AdminHandlers& handlers) {
  if (!request.Header("X-Seshat")) {
    return ErrorResponse(403,
                         "a request that changes something must carry the header \"X-Seshat: 1\"");
  }
  if (request.Header("Origin")) {
    return ErrorResponse(403, "requests from web pages are not allowed");
  }
  const std::string refusal =
      handlers.refuse_operator(request.path, request.Header("Authorization").value_or(""),
                               request.client_address, request.server_address, request.is_loopback);
  if (!refusal.empty()) return ErrorResponse(403, refusal);
  if (handlers.auditor != nullptr) AuditStart(request, *handlers.auditor);
  const Result<AdminResponse> answer = RunChangeRoute(request.path, request, handlers);
  if (!answer) return ErrorResponse(400, answer.error().message());
  return {.status = answer->status, .body = answer->body};
}

std::optional<ConsoleList> ListAt(std::string_view path) {
  if (path == "/console/login") return ConsoleList::kLogin;
  if (path == "/console/slowlog") return ConsoleList::kSlowLog;
  if (path == "/console/clients") return ConsoleList::kClients;
  if (path == "/console/cluster-slowlog") return ConsoleList::kClusterSlowLog;
  if (path == "/console/audit") return ConsoleList::kAudit;
  if (path == "/console/top") return ConsoleList::kBusiest;
  if (path == "/console/bigkeys") return ConsoleList::kLargest;
  if (path == "/console/keys") return ConsoleList::kKeys;
  if (path == "/console/key") return ConsoleList::kKey;
  return std::nullopt;
}

// A 401 has no Basic challenge: a browser would open its own dialog, and keep the password.
HttpResponse ServeList(const HttpRequest& request, const AdminHandlers& handlers) {
  const Result<ConsoleCaller> caller = IdentifyCaller(request);
  if (!caller) {
    return ErrorResponse(caller.error().code() == ErrorCode::kInvalidArgument ? 400 : 403,
                         caller.error().message());
  }
  AdminResponse answer = handlers.console->GetList(
      *ListAt(request.path), *caller, std::bind_front(&HttpRequest::Parameter, &request));
  return {.status = answer.status, .body = std::move(answer.body)};
}

bool IsInquiryRoute(std::string_view path) {
  return path == "/console/nodes" || path == "/console/events";
}

HttpResponse ServeInquiry(const HttpRequest& request, const AdminHandlers& handlers) {
  ConsoleSource& console = *handlers.console;
  return {.body = request.path == "/console/nodes" ? console.GetNodes() : console.GetEvents()};
}

HttpResponse ServePage(const HttpRequest& request, const AdminHandlers& handlers) {
  if (request.path == "/metrics") {
    return {.content_type = "text/plain; version=0.0.4", .body = handlers.render_metrics()};
  }
  if (request.path == "/status") return {.body = ToJson(handlers.health.GetStatus())};
  if (request.path == "/console/activity" && handlers.console != nullptr) {
    return {.body = handlers.console->GetActivity()};
  }
  return ErrorResponse(404,
                       "allowed: /, /live, /ready, /health, /metrics, /status, /leader/transfer, "
                       "/snapshot, /node/add, /node/replace, /node/remove");
}

// Health checks and the console's files, which never wait for a thread.
// `health`: null while the node starts.
std::optional<HttpResponse> ServeAtOnce(std::string_view path, const HealthSource* health) {
  const HealthAnswer starting{{"starting"}};
  if (path == "/live") return FromHealth("live", health ? health->GetLiveness() : HealthAnswer());
  if (path == "/ready") return FromHealth("ready", health ? health->GetReadiness() : starting);
  if (path == "/health") return FromHealth("healthy", health ? health->GetHealth() : starting);
  const std::optional<ConsoleFile> file = FindConsoleFile(path);
  if (!file) return std::nullopt;
  return HttpResponse{.content_type = file->content_type, .body = std::string(file->bytes)};
}

// Threads: thread-safe.
class AdminRouter final : public AdminServer {
 public:
  // The pools respond through the server, so they stop first.
  ~AdminRouter() override {
    for (RequestPool* pool : {&pages_, &changes_, &logins_, &inquiries_}) pool->Stop();
  }

  Status Listen(const AdminServerOptions& options) {
    SESHAT_TRY_ASSIGN(http_,
                      HttpServer::Start(options, std::bind_front(&AdminRouter::Route, this)));
    return {};
  }
  void Serve(AdminHandlers handlers) override {
    SESHAT_CHECK(!is_serving_);
    handlers_.emplace(std::move(handlers));
    is_serving_ = true;
  }
  void StopConsoleLists() override {
    logins_.Stop();
    inquiries_.Stop();
  }
  std::uint16_t port() const override { return http_->port(); }

 private:
  void Route(const HttpRequest& request, HttpResponder respond);

  std::optional<AdminHandlers> handlers_;  // immutable once is_serving_
  std::atomic<bool> is_serving_{false};
  RequestPool pages_{"admin-page", 2};
  RequestPool changes_{"admin-change", 4};     // each of the three kinds may block one
  RequestPool logins_{"admin-login", 4};       // without a quorum, a login waits for seconds
  RequestPool inquiries_{"admin-inquiry", 2};  // a silent node makes each wait for a second
  std::unique_ptr<HttpServer> http_;
};

void AdminRouter::Route(const HttpRequest& request, HttpResponder respond) {
  const AdminHandlers* const handlers = is_serving_ ? &*handlers_ : nullptr;
  const bool is_change =
      (handlers == nullptr || handlers->control != nullptr) && IsChangeRoute(request.path);
  const std::string& method = request.method;
  if (is_change && method != "POST") return respond(WrongMethod("POST"));
  if (!is_change && method != "GET" && method != "HEAD") return respond(WrongMethod("GET, HEAD"));
  if (is_change && handlers != nullptr && handlers->auditor != nullptr) {
    respond = WithAudit(request, *handlers->auditor, std::move(respond));
  }
  if (request.has_body) return respond(ErrorResponse(413, "no request here takes a body"));
  if (auto response = ServeAtOnce(request.path, handlers ? &handlers->health : nullptr)) {
    return respond(*std::move(response));
  }
  if (handlers == nullptr) return respond(ErrorResponse(503, "the node is starting"));
  if (request.lacks_certificate && (is_change || ListAt(request.path))) {
    return respond(ErrorResponse(403, "this needs a client certificate (tls.auth_clients)"));
  }
  const auto submit = [&](RequestPool& pool, auto* serve) {
    pool.Submit([serve, request, handlers] { return serve(request, *handlers); },
                std::move(respond));
  };
  if (is_change) return submit(changes_, ServeChange);
  if (handlers->console != nullptr && ListAt(request.path)) return submit(logins_, ServeList);
  if (handlers->console != nullptr && IsInquiryRoute(request.path)) {
    return submit(inquiries_, ServeInquiry);
  }
  submit(pages_, ServePage);
}

}  // namespace

Result<std::unique_ptr<AdminServer>> AdminServer::Start(const AdminServerOptions& options) {
  auto server = std::make_unique<AdminRouter>();
  SESHAT_TRY(server->Listen(options));
  return server;
}

}  // namespace seshat
