#include "call_audit.h"

#include <absl/status/status.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <google/protobuf/message.h>
#include <google/protobuf/text_format.h>

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "call_status.h"
#include "seshat/admin/operator_output.h"
#include "seshat/base/host_port.h"
#include "seshat/v1/inquiry.pb.h"

namespace seshat {
namespace {

// Reports, and the steps of a backup or an export, are audited only if they are denied.
bool IsRoutineMethod(std::string_view name) {
  constexpr std::string_view kPrefixes[] = {"Get",       "List",     "Status",        "Inquire",
                                            "PinGroups", "ReadRows", "ReadExportPart"};
  return std::ranges::any_of(kPrefixes, [&](auto prefix) { return name.starts_with(prefix); });
}

// In a call that has not succeeded, any malformed text may be a misplaced secret.
bool IsAuditedText(const RpcServerPorts& ports, std::string_view field, const std::string& text,
                   bool is_valid) {
  if (field == "group") return is_valid || ParseGroupName(text).has_value();
  if (field == "internal_address") return is_valid || SplitHostPort(text).port != 0;
  if (field == "slots")
    return is_valid || text.find_first_not_of("0123456789-, ") == std::string::npos;
  return field == "name" &&
         (is_valid || (ports.is_setting_name != nullptr && ports.is_setting_name(text)));
}

// Numbers, switches, and the texts that are known to hold no value.
std::string AuditedFields(const RpcServerPorts& ports, const google::protobuf::Message& request,
                          bool is_valid) {
  using Field = google::protobuf::FieldDescriptor;
  std::vector<const Field*> fields;
  request.GetReflection()->ListFields(request, &fields);
  std::vector<std::string> parts;
  for (const Field* const field : fields) {
    if (field->is_repeated() || field->cpp_type() == Field::CPPTYPE_MESSAGE) continue;
    std::string text;
    if (field->cpp_type() != Field::CPPTYPE_STRING) {
      google::protobuf::TextFormat::PrintFieldValueToString(request, field, -1, &text);
    } else {
      text = request.GetReflection()->GetString(request, field);
      if (!IsAuditedText(ports, field->name(), text, is_valid)) continue;
    }
    if (!text.empty()) parts.push_back(fmt::format("{} {}", field->name(), text));
  }
  return fmt::format("{}", fmt::join(parts, ", "));
}

AuditOutcome AuditOutcomeOf(grpc::StatusCode code) {
  switch (code) {
    case grpc::StatusCode::OK:
      return AuditOutcome::kOk;
    case grpc::StatusCode::UNAUTHENTICATED:
    case grpc::StatusCode::PERMISSION_DENIED:
      return AuditOutcome::kDenied;
    case grpc::StatusCode::UNKNOWN:
    case grpc::StatusCode::DEADLINE_EXCEEDED:
      return AuditOutcome::kUnknown;
    default:
      return AuditOutcome::kFailed;
  }
}

// Threads: owned by its call.
class AuditInterceptor final : public grpc::experimental::Interceptor {
 public:
  AuditInterceptor(const RpcServerPorts& ports, const OperatorPorts& operators,
                   const grpc::ServerContextBase& context, std::string_view method)
      : ports_(ports),
        operators_(operators),
        context_(context),
        method_(method),
        event_{.user = kAuditedAnonymous,
               .via = "grpc",
               .action = std::string(method.substr(method.rfind('/') + 1))} {}

  void Intercept(grpc::experimental::InterceptorBatchMethods* step) override {
    using Hook = grpc::experimental::InterceptionHookPoints;
    if (step->QueryInterceptionHookPoint(Hook::POST_RECV_MESSAGE)) {
      OnRequest(static_cast<const google::protobuf::Message*>(step->GetRecvMessage()));
    }
    // After a redirect, the leader audits the call.
    if (step->QueryInterceptionHookPoint(Hook::PRE_SEND_STATUS) &&
        !step->GetSendTrailingMetadata()->contains(kLeaderKey)) {
      OnStatus(step->GetSendStatus().error_code());
    }
    step->Proceed();
  }

 private:
  // `request` is null if it is malformed. The caller's proof is then never checked.
  void OnRequest(const google::protobuf::Message* request) {
    event_.address = PeerOf(context_).remote;
    if (request == nullptr) return;
    const auto* const inquiry = dynamic_cast<const v1::InquiryRequest*>(request);
    if (inquiry != nullptr && inquiry->has_diagnostics()) event_.action = "diagnose";
    event_.user = kAuditedOperator;
    event_.object = AuditedFields(ports_, *request, /*is_valid=*/false);
    object_if_ok_ = AuditedFields(ports_, *request, /*is_valid=*/true);
    if (IsRoutineMethod(event_.action) || !RefusalOfCaller(context_, method_, operators_).empty())
      return;
    event_.outcome = AuditOutcome::kStarted;
    ports_.auditor->Record(event_);
  }

  void OnStatus(grpc::StatusCode code) {
    event_.outcome = AuditOutcomeOf(code);
    if (event_.outcome == AuditOutcome::kDenied) {
      event_.user = kAuditedAnonymous;
    } else if (IsRoutineMethod(event_.action)) {
      return;
    }
    if (event_.outcome == AuditOutcome::kOk) {
      event_.object = object_if_ok_;
    } else {
      event_.reason = absl::StatusCodeToString(static_cast<absl::StatusCode>(code));
    }
    ports_.auditor->Record(event_);
  }

  const RpcServerPorts& ports_;
  const OperatorPorts& operators_;
  const grpc::ServerContextBase& context_;
  const std::string method_;
  AuditEvent event_;
  std::string object_if_ok_;
};

class CallAudit final : public grpc::experimental::ServerInterceptorFactoryInterface {
 public:
  CallAudit(const RpcServerPorts& ports, const OperatorPorts& operators)
      : ports_(ports), operators_(operators) {}

  grpc::experimental::Interceptor* CreateServerInterceptor(
      grpc::experimental::ServerRpcInfo* call) override {
    const std::string_view method = call->method() == nullptr ? "" : call->method();
    // KeyValue logs in with AUTH, which is audited as a command.
    if (!method.starts_with("/seshat.") || method.starts_with("/seshat.v1.KeyValue/")) {
      return nullptr;
    }
    return new AuditInterceptor(ports_, operators_, *call->server_context(), method);
  }

 private:
  const RpcServerPorts ports_;
  const OperatorPorts& operators_;
};

}  // namespace

std::unique_ptr<grpc::experimental::ServerInterceptorFactoryInterface> MakeCallAudit(
    const RpcServerPorts& ports, const OperatorPorts& operators) {
  return std::make_unique<CallAudit>(ports, operators);
}

}  // namespace seshat
