#include "call_status.h"

#include <string>
#include <string_view>

#include "seshat/base/host_port.h"
#include "seshat/net/tls_relay.h"

namespace seshat {
namespace {

struct CodeOf {
  std::string_view prefix;
  grpc::StatusCode code;
};

constexpr CodeOf kCodes[] = {
    {"UNKNOWN", grpc::StatusCode::UNKNOWN},
    {"CLUSTERDOWN", grpc::StatusCode::UNAVAILABLE},
    {"LOADING", grpc::StatusCode::UNAVAILABLE},
    {"TRYAGAIN", grpc::StatusCode::UNAVAILABLE},
    {"BUSY", grpc::StatusCode::UNAVAILABLE},
    {"MISCONF", grpc::StatusCode::RESOURCE_EXHAUSTED},
    {"OOM", grpc::StatusCode::RESOURCE_EXHAUSTED},
    {"ERR max number of clients", grpc::StatusCode::RESOURCE_EXHAUSTED},
    {"WRONGTYPE", grpc::StatusCode::FAILED_PRECONDITION},
    {"NOPERM", grpc::StatusCode::PERMISSION_DENIED},
    {"DENIED", grpc::StatusCode::PERMISSION_DENIED},
    {"NOAUTH", grpc::StatusCode::UNAUTHENTICATED},
    {"WRONGPASS", grpc::StatusCode::UNAUTHENTICATED},
};

// gRPC writes a URI, such as "ipv4:127.0.0.1:80" or "ipv6:%5B::1%5D:80".
std::string RemoteAddressOf(std::string uri) {
  for (const auto& [code, text] :
       {std::pair("%5B", "["), std::pair("%5D", "]"), std::pair("%3A", ":")}) {
    for (std::size_t at = 0; (at = uri.find(code)) != std::string::npos;) uri.replace(at, 3, text);
  }
  return TlsRelay::RemoteOf(uri).value_or(uri.substr(uri.find(':') + 1));
}

}  // namespace

grpc::Status ToStatus(const Reply& error, grpc::ServerContextBase& context) {
  grpc::StatusCode code = grpc::StatusCode::INVALID_ARGUMENT;
  for (const CodeOf& each : kCodes) {
    if (error.text.starts_with(each.prefix)) code = each.code;
  }
  if (code != grpc::StatusCode::UNKNOWN) context.AddTrailingMetadata(kOutcomeKey, kNotApplied);
  return {code, error.text};
}

grpc::Status ToStatus(ControlOutcome outcome, const std::string& problem,
                      grpc::ServerContextBase& context) {
  switch (outcome) {
    case ControlOutcome::kDone:
      return grpc::Status::OK;
    case ControlOutcome::kFailed:
      return {grpc::StatusCode::ABORTED, problem};
    case ControlOutcome::kUnknown:
      return {grpc::StatusCode::UNKNOWN, problem};
    case ControlOutcome::kNotLeader:
    case ControlOutcome::kRefused:
    case ControlOutcome::kTryAgain:
      break;
  }
  context.AddTrailingMetadata(kOutcomeKey, kNotApplied);
  return {outcome == ControlOutcome::kTryAgain ? grpc::StatusCode::UNAVAILABLE
                                               : grpc::StatusCode::FAILED_PRECONDITION,
          problem};
}

PeerAddress PeerOf(const grpc::ServerContextBase& context) {
  const std::string remote = RemoteAddressOf(context.peer());
  const std::string host = SplitHostPort(remote).host;
  return {.remote = remote,
          .local = "grpc",
          .is_loopback = host.starts_with("127.") || host == "::1" || host == "::ffff:127.0.0.1",
          .can_be_redirected = false};
}

}  // namespace seshat
