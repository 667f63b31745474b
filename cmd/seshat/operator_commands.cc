#include "operator_commands.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdio>
#include <memory>
#include <utility>

#include "seshat/base/host_port.h"
#include "seshat/base/try.h"
#include "seshat/net/blocking_connection.h"
#include "seshat/net/tls_context.h"
#include "seshat/rpc/rpc_server.h"
#include "seshat/runtime/retry.h"

namespace seshat {
namespace {

constexpr Duration kPollInterval = std::chrono::milliseconds(500);
constexpr Duration kPortProbeTimeout = std::chrono::seconds(2);
constexpr char kInstalledConfigFile[] = "/etc/seshat/seshat.toml";

struct OperatorFlags {
  std::string address;
  std::string config_file;
  std::string secret_file;
  TlsSettings tls;
  bool as_json = false;
};

// Without flags, finds the settings as `seshat serve` would find its own.
Result<NodeConfig> OperatorConfigOf(const OperatorFlags& flags) {
  ConfigSources sources = EnvironmentSources();
  sources.file = flags.config_file;
  for (const auto& [flag, value] : {std::pair("--internal-addr", flags.address),
                                    std::pair("--cluster-secret-file", flags.secret_file),
                                    std::pair("--tls-ca-cert-file", flags.tls.ca_cert_file),
                                    std::pair("--tls-cert-file", flags.tls.cert_file),
                                    std::pair("--tls-key-file", flags.tls.key_file)}) {
    if (!value.empty()) sources.flags.emplace_back(flag, value);
  }
  return LoadOperatorConfig(sources);
}

// Null for plain text.
Result<std::shared_ptr<TlsContext>> TlsOfOperator(const TlsSettings& settings) {
  if (settings == TlsSettings()) return nullptr;
  return TlsContext::ForClient(settings);
}

Result<OperatorClient> NodeToAsk(const OperatorFlags& flags) {
  SESHAT_TRY_ASSIGN(const NodeConfig config, OperatorConfigOf(flags));
  SESHAT_TRY_ASSIGN(const auto tls, TlsOfOperator(config.tls));
  Endpoint internal = config.internal_addr;
  // No certificate names a wildcard address.
  if (internal.IsWildcard()) internal.host = internal.host == "::" ? "::1" : "127.0.0.1";
  return OperatorClient(internal.ToString(),
                        SharedSecrets(config.cluster_secret, config.next_cluster_secret), tls);
}

Result<BlockingConnection> DialNode(const OperatorClient& node) {
  const auto [host, port] = SplitHostPort(node.address());
  return BlockingConnection::Dial(host, fmt::to_string(port), node.tls(), kPortProbeTimeout);
}

bool HasConnectionSettings(const OperatorFlags& flags) {
  constexpr std::string_view kVariables[] = {
      "SESHAT_CONFIG",           "SESHAT_INTERNAL_ADDR", "SESHAT_CLUSTER_SECRET_FILE",
      "SESHAT_TLS_CA_CERT_FILE", "SESHAT_TLS_CERT_FILE", "SESHAT_TLS_KEY_FILE"};
  const auto is_setting = [&](const auto& variable) {
    return std::ranges::count(kVariables, variable.first) > 0;
  };
  return !(flags.address + flags.config_file + flags.secret_file).empty() ||
         flags.tls != TlsSettings() ||
         std::ranges::any_of(EnvironmentSources().variables, is_setting);
}

// The installed file is the last resort. It must not redirect a command that works without it: one
// for a test node on the default address would otherwise reach the installed cluster.
bool NeedsInstalledConfig(OperatorFlags flags) {
  if (HasConnectionSettings(flags) || ::access(kInstalledConfigFile, F_OK) != 0) return false;
  const Result<OperatorClient> by_default = NodeToAsk(flags);
  if (!by_default) return false;
  flags.config_file = kInstalledConfigFile;
  const Result<OperatorClient> installed = NodeToAsk(flags);
  if (installed && installed->address() != by_default->address()) {
    const Result<BlockingConnection> dialed = DialNode(*by_default);
    return !dialed && dialed.error().code() == ErrorCode::kUnavailable;
  }
  SetRpcLog([](std::string_view) {});
  return (installed && installed->GetStatus()) || !by_default->GetStatus();
}

// The start of the port's reply to a Redis command.
Result<std::string> ProbePort(const OperatorClient& node) {
  SESHAT_TRY_ASSIGN(BlockingConnection connection, DialNode(node));
  SESHAT_TRY(connection.Send("PING\r\n", kPortProbeTimeout));
  std::array<char, 64> reply{};
  SESHAT_TRY_ASSIGN(const std::size_t size, connection.Receive(reply, kPortProbeTimeout));
  return std::string(reply.data(), size);
}

// gRPC does not tell why a connection failed, so this makes another one.
CommandResult WithConnectionReason(CommandResult result, const OperatorClient& node) {
  if (result || result.error().status != kExitUsage) return result;
  if (node.tls() == nullptr && !result.error().message.contains(node.address())) return result;
  const Result<std::string> reply = ProbePort(node);
  if (!reply) {
    if (reply.error().code() != ErrorCode::kPermissionDenied) return result;
    return Fail(kExitUsage, fmt::format("no TLS connection to {}: {}\nCheck --tls-ca-cert-file, "
                                        "--tls-cert-file and --tls-key-file.",
                                        node.address(), reply.error().message()));
  }
  const bool is_redis = reply->starts_with("+PONG") || reply->starts_with('-');
  if (!is_redis && !reply->starts_with("HTTP/1.")) return result;
  return Fail(
      kExitUsage,
      fmt::format("{} is {} port. --addr needs a node's internal address, by default on port 7379.",
                  node.address(), is_redis ? "a Redis" : "an HTTP"));
}

}  // namespace

void SetOperatorAction(CLI::App& command,
                       std::function<CommandResult(const OperatorClient&, bool)> action) {
  const auto flags = std::make_shared<OperatorFlags>();
  const CLI::Validator is_endpoint =
      Allow("HOST:PORT", [](const std::string& text) { return ParseEndpoint(text).has_value(); });
  AddOption(command, "--addr", flags->address, "H:P",
            "a node's internal address; default: SESHAT_INTERNAL_ADDR, else 127.0.0.1:7379")
      ->check(is_endpoint);
  AddOption(command, "--cluster-secret-file", flags->secret_file, "F",
            "the file with the cluster secret; default: SESHAT_CLUSTER_SECRET_FILE");
  AddOption(command, "--tls-ca-cert-file", flags->tls.ca_cert_file, "F",
            "use TLS, and trust these CAs; default: SESHAT_TLS_CA_CERT_FILE");
  AddOption(command, "--tls-cert-file", flags->tls.cert_file, "F",
            "the certificate to present; default: SESHAT_TLS_CERT_FILE");
  AddOption(command, "--tls-key-file", flags->tls.key_file, "F",
            "the key of that certificate; default: SESHAT_TLS_KEY_FILE");
  AddOption(command, "--config", flags->config_file, "FILE",
            "a node's TOML file, for the defaults of the flags above; default: SESHAT_CONFIG, or "
            "without any of them /etc/seshat/seshat.toml");
  command.add_flag("--json", flags->as_json, "print JSON");
  SetAction(command, [&command, flags, action = std::move(action)]() -> CommandResult {
    if (NeedsInstalledConfig(*flags)) {
      flags->config_file = kInstalledConfigFile;
      command.get_option("--config")->add_result(flags->config_file);  // the action may read it
    }
    const Result<OperatorClient> node = NodeToAsk(*flags);
    if (!node) return Fail(kExitUsage, node.error().message());
    if (node->tls() != nullptr) SetRpcLog([](std::string_view) {});
    return WithConnectionReason(action(*node, flags->as_json), *node);
  });
}

std::unexpected<CommandFailure> NoAnswer(const Error& why) {
  const bool is_silent =
      why.code() == ErrorCode::kUnavailable || why.code() == ErrorCode::kDeadlineExceeded;
  const char* const advice =
      "\nIs a node running there? Use --addr to give its internal address."
      "\nIf it uses TLS, check the flags --tls-*; its log tells why it refused a connection.";
  return Fail(kExitUsage, why.message() + (is_silent ? advice : ""));
}

bool IsDone(const Result<OperatorAnswer>& answer) {
  return answer && answer->outcome == ControlOutcome::kDone;
}

CommandResult PrintAnswer(const Result<OperatorAnswer>& answer, std::string_view success,
                          const AnswerAsJson& to_json) {
  if (!answer) return NoAnswer(answer.error());
  if (to_json) {
    fmt::print("{}", to_json(*answer));
  } else if (IsDone(answer)) {
    fmt::print("{}\n", success);
  }
  if (IsDone(answer)) return 0;
  const bool is_unknown = answer->outcome == ControlOutcome::kUnknown;
  return Fail(kExitFailure, (is_unknown ? "outcome unknown: " : "") + answer->problem);
}

ProgressLine::ProgressLine() : is_terminal_(::isatty(STDERR_FILENO) == 1) {}

ProgressLine::~ProgressLine() {
  if (is_terminal_ && !last_text_.empty()) fmt::print(stderr, "\r\x1b[K");
}

void ProgressLine::Show(const ChangeProgress& progress) {
  constexpr int kWidth = 30;
  if (!is_terminal_ && progress.text == last_text_) return;
  last_text_ = progress.text;
  if (!is_terminal_) {
    fmt::print(stderr, "{}\n", progress.text);
  } else if (progress.done) {
    const int full = static_cast<int>(*progress.done * kWidth);
    fmt::print(stderr, "\r\x1b[K[{:#<{}}{:.<{}}] {}", "", full, "", kWidth - full, progress.text);
  } else {
    fmt::print(stderr, "\r\x1b[K{}", progress.text);
  }
  std::fflush(stderr);
}

Result<OperatorAnswer> SendWithRetries(Idempotent idempotent, const SendRequest& send) {
  const bool may_repeat = idempotent == Idempotent::kYes;
  Retry retry(may_repeat ? RetryPolicy{.delay = kPollInterval, .timeout = std::chrono::seconds(5)}
                         : RetryPolicy{.delay = kPollInterval, .attempts_max = 10});
  ProgressLine line;
  bool may_be_done = false;
  while (true) {
    SESHAT_TRY_ASSIGN(OperatorAnswer answer, send());
    if (answer.outcome == ControlOutcome::kUnknown && may_repeat) {
      may_be_done = true;
    } else if (answer.outcome != ControlOutcome::kFailed) {
      return answer;
    }
    if (!retry.Wait()) {
      if (may_be_done) answer.outcome = ControlOutcome::kUnknown;
      return answer;
    }
    line.Show({"retrying: " + answer.problem});
  }
}

Result<OperatorAnswer> SendInTurn(Idempotent idempotent, const SendRequest& send) {
  ProgressLine line;
  for (Retry retry({.delay = kPollInterval});; retry.Wait()) {
    Result<OperatorAnswer> answer = SendWithRetries(idempotent, send);
    if (!answer || answer->outcome != ControlOutcome::kTryAgain) return answer;
    line.Show({"waiting: " + answer->problem});
  }
}

Result<OperatorAnswer> AwaitChange(
    const OperatorClient& node,
    const std::function<std::optional<ChangeProgress>(const v1::StatusReport&)>& progress_of) {
  ProgressLine line;
  Retry poll({.delay = kPollInterval, .timeout = std::chrono::seconds(30)});
  while (true) {
    const Result<v1::StatusReport> status = node.GetStatus();
    if (status) {
      const std::optional<ChangeProgress> progress = progress_of(*status);
      if (!progress) return OperatorAnswer{.outcome = ControlOutcome::kDone};
      line.Show(*progress);
      poll.Reset();
    }
    if (!poll.Wait() && !status) return std::unexpected(status.error());
  }
}

}  // namespace seshat
