// `seshat serve`: runs one node until SIGTERM or SIGINT. A second signal ends the process at once.
// SIGHUP reloads the configuration. Under systemd it reports when the node is ready.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <future>
#include <initializer_list>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include "build_commit.h"
#include "commands.h"
#include "config_reloader.h"
#include "service_notifier.h"
#include "seshat/node/node.h"
#include "seshat/runtime/real_ports.h"
#include "seshat/telemetry/log.h"

namespace seshat {
namespace {

// A stop that takes longer is cut off by SIGALRM, whose default is to end the process.
constexpr unsigned kStopSecondsMax = 20;
// How long the start of a service waits for other nodes. Running nodes answer well within it.
constexpr std::chrono::seconds kStartWaitForPeers{10};

sigset_t SignalSet(std::initializer_list<int> numbers) {
  sigset_t signals;
  sigemptyset(&signals);
  for (const int number : numbers) sigaddset(&signals, number);
  return signals;
}

// The unit in packaging/ restarts a node after kExitFailure, and not after the other two.
int ServeExitStatus(const Error& error) {
  switch (error.code()) {
    case ErrorCode::kInvalidArgument:     // a bad setting
    case ErrorCode::kFailedPrecondition:  // an unsuitable directory, a removed or refused node
    case ErrorCode::kCancelled:           // removed while it ran
      return kExitUsage;
    case ErrorCode::kCorruption:
      return ProcessFatalHandler::kExitStatus;
    default:  // may pass, such as a port that is in use
      return kExitFailure;
  }
}

void ReportServeFailure(const ServiceNotifier& notifier, std::string_view target,
                        const std::string& message) {
  Log(LogLevel::kFatal, target, message);
  notifier.Status(message);
}

// Decides when the start of the service is complete: once the node is ready, so that a rolling
// restart waits for it. The first node of a cluster cannot be ready before the others have been
// started, so the wait for other nodes is bounded. The wait for a node that catches up is not.
// Threads: owned by the main thread.
class ReadinessReporter {
 public:
  ReadinessReporter(const Node& node, const ServiceNotifier& notifier)
      : node_(node), notifier_(notifier) {}

  // For poll(2): when to call Update again.
  int IntervalMs() const {
    if (!notifier_.IsEnabled()) return -1;
    return has_started_ ? 1000 : 100;
  }

  void Update() {
    if (!notifier_.IsEnabled()) return;
    const auto [reasons, is_catching_up] = node_.GetReadiness();
    const std::string status =
        reasons.empty() ? "ready" : fmt::format("not ready: {}", fmt::join(reasons, "; "));
    const bool is_new = std::exchange(status_, status) != status;
    if (has_started_) {
      if (is_new) notifier_.Status(status);
      return;
    }
    const auto now = std::chrono::steady_clock::now();
    if (is_catching_up) waiting_since_ = now;
    has_started_ = reasons.empty() || now - waiting_since_ >= kStartWaitForPeers;
    if (has_started_) {
      notifier_.Ready(status);
    } else {
      notifier_.Starting(status);
    }
  }

  void Reload(const std::function<void()>& reload) const {
    // READY=1 ends a reload, but would also end the start too early.
    if (has_started_) notifier_.Reloading();
    reload();
    if (has_started_) notifier_.Ready(status_);
  }

 private:
  const Node& node_;
  const ServiceNotifier& notifier_;
  std::chrono::steady_clock::time_point waiting_since_ = std::chrono::steady_clock::now();
  bool has_started_ = false;
  std::string status_;
};

// Node::Start, while another thread keeps systemd from timing out a long recovery.
// The value of `failure_event` becomes the exit status if the node fails later.
Result<std::unique_ptr<Node>> StartServedNode(const NodeConfig& config,
                                              const ServiceNotifier& notifier, int failure_event) {
  std::promise<void> opened;
  std::jthread extender;
  if (notifier.IsEnabled()) {
    extender = std::jthread([&notifier, is_open = opened.get_future()] {
      ::pthread_setname_np(::pthread_self(), "notify");
      do {
        notifier.Starting("opening the data directory");
      } while (is_open.wait_for(std::chrono::seconds(1)) == std::future_status::timeout);
    });
  }
  Result<std::unique_ptr<Node>> node =
      Node::Start(config, [&notifier, failure_event](const Error& why) {
        if (why.code() == ErrorCode::kCancelled) {
          Log(LogLevel::kInfo, "node", why.message());
          notifier.Status(why.message());
        } else {
          ReportServeFailure(notifier, "node", "cannot go on: " + why.message());
        }
        ::eventfd_write(failure_event, ServeExitStatus(why));
      });
  opened.set_value();
  return node;
}

void AuditSignal(Node& node, const signalfd_siginfo& signal, bool has_succeeded) {
  // SHUTDOWN signals its own process, and has been audited as a command.
  if (static_cast<pid_t>(signal.ssi_pid) == ::getpid()) return;
  const bool has_sender = signal.ssi_code != SI_KERNEL;  // Ctrl-C has none
  node.auditor().Record({.user = has_sender ? "uid " + std::to_string(signal.ssi_uid) : "",
                         .address = has_sender ? "pid " + std::to_string(signal.ssi_pid) : "",
                         .via = "signal",
                         .action = signal.ssi_signo == SIGHUP ? "reload" : "shutdown",
                         .outcome = has_succeeded ? AuditOutcome::kOk : AuditOutcome::kFailed});
}

// Returns the exit status, once the node has failed or is asked to stop.
int ServeUntilEnd(Node& node, const ConfigReloader& reloader, const ServiceNotifier& notifier,
                  int signal_descriptor, int failure_event) {
  ReadinessReporter reporter(node, notifier);
  while (true) {
    pollfd entries[] = {{signal_descriptor, POLLIN, 0}, {failure_event, POLLIN, 0}};
    ::poll(entries, 2, reporter.IntervalMs());
    signalfd_siginfo signal{};
    const bool has_signal = ::read(signal_descriptor, &signal, sizeof signal) > 0;
    if (has_signal && signal.ssi_signo != SIGHUP) {
      AuditSignal(node, signal, /*has_succeeded=*/true);
      Log(LogLevel::kInfo, "node", "asked to stop");
      notifier.Stopping("stopping");
      return 0;
    }
    if (eventfd_t status = 0; ::eventfd_read(failure_event, &status) == 0) {
      return static_cast<int>(status);
    }
    if (has_signal) reporter.Reload([&] { AuditSignal(node, signal, reloader.Reload(node)); });
    reporter.Update();
  }
}

// Pre: no thread has been started.
int RunServe(const ConfigSources& sources) {
  // Blocked before any thread exists, so that all inherit it and only ServeUntilEnd sees them.
  const sigset_t signals = SignalSet({SIGTERM, SIGINT, SIGHUP});
  ::sigprocmask(SIG_BLOCK, &signals, nullptr);
  ::signal(SIGPIPE, SIG_IGN);
  const int signal_descriptor = ::signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK);
  const int failure_event = ::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  const ServiceNotifier notifier;

  Result<LoadedConfig> loaded = LoadNodeConfig(sources);
  if (!loaded) {
    ReportServeFailure(notifier, "config", loaded.error().message());
    return kExitUsage;
  }
  loaded->config.commit = BuildCommit();
  const ConfigReloader reloader(sources, loaded->config);
  StartLog(loaded->config.log_level, loaded->config.log_format, loaded->config.node_id);
  for (const std::string& warning : loaded->warnings) Log(LogLevel::kWarn, "config", warning);
  const Result<std::unique_ptr<Node>> node =
      StartServedNode(loaded->config, notifier, failure_event);
  if (!node) {
    ReportServeFailure(notifier, "node", "cannot start: " + node.error().message());
    return ServeExitStatus(node.error());
  }
  const int status = ServeUntilEnd(**node, reloader, notifier, signal_descriptor, failure_event);
  // From here on these have their default effect: a second signal ends the process at once.
  const sigset_t end_signals = SignalSet({SIGTERM, SIGINT});
  ::sigprocmask(SIG_UNBLOCK, &end_signals, nullptr);
  ::alarm(kStopSecondsMax);
  (*node)->Stop();
  return status;
}

}  // namespace

void AddServeCommand(CLI::App& app) {
  CLI::App& serve = *app.add_subcommand("serve", "Run one node in the foreground");
  const auto values = std::make_shared<std::map<std::string, std::string>>();  // by flag
  const auto file = std::make_shared<std::string>();
  AddOption(serve, "--config", *file, "FILE", "a TOML file; docs/settings.md lists the settings");
  for (const ConfigField& field : ConfigFields()) {
    if (field.flag.empty()) continue;
    const std::string flag(field.flag);
    const std::string help(field.meaning);
    std::string& value = (*values)[flag];
    if (field.is_switch) {
      serve.add_flag_callback(flag, [&value] { value = "yes"; }, help);
    } else {
      // LoadNodeConfig checks the value.
      serve.add_option(flag, value, help)
          ->option_text(std::string(field.hint))
          ->multi_option_policy(CLI::MultiOptionPolicy::TakeLast);
    }
  }
  SetAction(serve, [&serve, values, file] {
    ConfigSources sources = EnvironmentSources();
    sources.file = *file;
    for (const auto& [flag, value] : *values) {
      if (serve.count(flag) > 0) sources.flags.emplace_back(flag, value);
    }
    return RunServe(sources);
  });
}

}  // namespace seshat
