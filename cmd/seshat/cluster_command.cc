// `seshat cluster`: runs several nodes on this machine, each a `seshat serve` process, until SIGINT
// or SIGTERM. If a node dies the others keep running, and the exit status will be 1.
#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <memory>
#include <nlohmann/json.hpp>
#include <vector>

#include "certificate_directory.h"
#include "commands.h"
#include "port_owner.h"
#include "seshat/base/slot.h"
#include "seshat/base/try.h"
#include "seshat/clients/memory_limit.h"
#include "seshat/net/http_client.h"
#include "seshat/objects/open_store.h"
#include "store_flags.h"

namespace seshat {
namespace {

constexpr int kPollMs = 100;
constexpr std::chrono::seconds kStopMax{30};
constexpr std::chrono::seconds kProgressInterval{5};
constexpr std::streamoff kTailBytes = 64 << 10;

struct ClusterOptions {
  std::uint64_t nodes = 3;                    // 1 to 7
  std::uint64_t shards = 0;                   // at least so many; 0: as configured
  std::string data_dir = "./seshat-cluster";  // holds node-1, node-2, ...
  std::uint64_t client_port = 6379;           // of node 1; node N has N - 1 more
  std::uint64_t internal_port = 7379;
  std::uint64_t admin_port = 9090;
  bool uses_tls = false;
  ObjectStoreSettings archive;
};

// The files of the nodes, and a client's certificate for the supervisor and the user.
struct ClusterTls {
  TlsSettings nodes = {};
  TlsSettings client = {};
};

struct ClusterNode {
  std::uint64_t id = 0;
  std::uint16_t client_port = 0;
  std::uint16_t internal_port = 0;
  std::uint16_t admin_port = 0;
  std::filesystem::path data_dir;
  std::string log_file;
  ObjectStoreSettings archive;
  pid_t pid = 0;
  bool is_running = false;
  bool is_ready = false;
};

void Say(const std::string& line) {
  fmt::print("{}\n", line);
  std::fflush(stdout);
}

void Complain(const std::string& line) {
  fmt::print(stderr, "seshat cluster: {}\n", line);
}

// After fork: only calls that are safe there. The child gets a process group of its own, so that
// Ctrl-C reaches only the supervisor, and SIGTERM from the kernel if the supervisor dies.
[[noreturn]] void BecomeChild(const char* executable, char* const* arguments, int log,
                              pid_t supervisor) {
  ::setpgid(0, 0);
  ::prctl(PR_SET_PDEATHSIG, SIGTERM);
  if (::getppid() != supervisor) ::_exit(1);  // it died before the line above
  const int nothing = ::open("/dev/null", O_RDONLY);
  ::dup2(nothing, STDIN_FILENO);
  ::dup2(log, STDOUT_FILENO);
  ::dup2(log, STDERR_FILENO);
  ::execv(executable, arguments);
  ::_exit(127);
}

// Starts this executable with `arguments`, and appends its output to `log_file`. Errors: kIo.
Result<pid_t> StartChild(const std::vector<std::string>& arguments, const std::string& log_file) {
  const int log = ::open(log_file.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
  if (log < 0) {
    return MakeError(ErrorCode::kIo,
                     fmt::format("cannot write {}: {}", log_file, std::strerror(errno)));
  }
  std::vector<std::string> owned = {"seshat"};
  owned.insert(owned.end(), arguments.begin(), arguments.end());
  std::vector<char*> pointers;
  for (std::string& argument : owned) pointers.push_back(argument.data());
  pointers.push_back(nullptr);
  // By its own name, which is what ps and top then show.
  std::error_code unreadable;
  const std::string executable =
      std::filesystem::read_symlink("/proc/self/exe", unreadable).string();
  const pid_t supervisor = ::getpid();
  const pid_t child = ::fork();
  if (child == 0) BecomeChild(executable.c_str(), pointers.data(), log, supervisor);
  const int error = errno;
  ::close(log);
  if (child < 0) {
    return MakeError(ErrorCode::kIo,
                     fmt::format("cannot start a process: {}", std::strerror(error)));
  }
  return child;
}

// How a child ended, such as "exited with status 1". Empty while it runs.
std::optional<std::string> PollChild(pid_t child) {
  int status = 0;
  if (::waitpid(child, &status, WNOHANG) != child) return std::nullopt;
  if (WIFEXITED(status)) return fmt::format("exited with status {}", WEXITSTATUS(status));
  const int number = WTERMSIG(status);
  return fmt::format("was killed by signal {} ({})", number, ::strsignal(number));
}

// The newest error in a log since the node started, or else the last line if that is plain text, as
// from a crash. Empty if there is neither.
std::string LastLoggedError(const std::string& log_file) {
  std::ifstream file(log_file);
  file.seekg(0, std::ios::end);
  file.seekg(std::max<std::streamoff>(0, file.tellg() - kTailBytes));
  std::string last;
  bool is_error = false;
  for (std::string line; std::getline(file, line);) {
    if (line.empty()) continue;
    const nlohmann::json event = nlohmann::json::parse(line, nullptr, false);
    const bool is_event = event.is_object() && event.contains("message") && event.contains("level");
    if (is_event && event["message"] == "started") is_error = false;  // what was before is over
    if (is_error && (!is_event || event["level"] != "error")) continue;
    last = is_event && event["message"].is_string() ? event["message"].get<std::string>() : line;
    is_error = is_event && event["level"] == "error";
    if (is_event && !is_error) last.clear();
  }
  return last;
}

CommandResult CheckOptions(const ClusterOptions& options) {
  if (options.nodes < 1 || options.nodes > 7) {
    return Fail(kExitUsage, fmt::format("--nodes {}: allowed: 1 to 7", options.nodes));
  }
  if (options.shards > kSlotCount) {
    return Fail(kExitUsage,
                fmt::format("--shards {}: allowed: 1 to {}", options.shards, kSlotCount));
  }
  const std::pair<const char*, std::uint64_t> ranges[] = {
      {"--client-port", options.client_port},
      {"--internal-port", options.internal_port},
      {"--admin-port", options.admin_port}};
  for (const auto& [flag, first] : ranges) {
    if (first < 1 || first + options.nodes - 1 > 65535) {
      return Fail(kExitUsage,
                  fmt::format("{} {}: allowed: 1 to {}", flag, first, 65536 - options.nodes));
    }
    for (const auto& [other_flag, other] : ranges) {
      if (flag == other_flag || first > other || other >= first + options.nodes) continue;
      return Fail(
          kExitUsage,
          fmt::format("{} {} and {} {} overlap: each begins a range with a port for each node",
                      flag, first, other_flag, other));
    }
  }
  return 0;
}

// An existing cluster keeps its number of nodes: the others would refuse a fresh one.
CommandResult CheckExistingNodes(const ClusterOptions& options) {
  std::uint64_t existing = 0;
  for (std::uint64_t id = 1; id <= 64; ++id) {
    std::error_code error;
    const auto identity =
        std::filesystem::path(options.data_dir) / fmt::format("node-{}", id) / "IDENTITY";
    if (std::filesystem::exists(identity, error)) existing = id;
  }
  if (existing == 0 || existing == options.nodes) return 0;
  return Fail(
      kExitUsage,
      fmt::format("--nodes {0}: {1} holds a cluster of {2} nodes. Use --nodes {2}, or "
                  "another --data-dir. To resize a running cluster, see `seshat node --help`.",
                  options.nodes, options.data_dir, existing));
}

// Nodes start even if their archive is down. On a terminal, a mistake should show at once.
CommandResult CheckClusterArchive(const ObjectStoreSettings& given) {
  const auto flags = AsServeFlags(given);
  if (flags.empty()) return 0;
  SESHAT_TRY_ASSIGN(const ObjectStoreSettings settings, WithStoreDefaults(given));
  if (settings.url.empty()) return Fail(kExitUsage, flags.front().first + " needs --archive");
  SESHAT_TRY_ASSIGN(const auto store, OpenObjectStore(settings));
  Say("archive: " + store->Location());
  if (const Result<ObjectPage> page = store->List("probe", ""); !page) {
    Complain("warning: nothing is archived until this is fixed: " + page.error().message());
  }
  return 0;
}

bool CheckPorts(const std::vector<ClusterNode>& nodes) {
  bool all_free = true;
  for (const ClusterNode& node : nodes) {
    const std::pair<const char*, std::uint16_t> ports[] = {{"--client-port", node.client_port},
                                                           {"--internal-port", node.internal_port},
                                                           {"--admin-port", node.admin_port}};
    for (const auto& [flag, port] : ports) {
      if (IsPortFree(port)) continue;
      all_free = false;
      const std::optional<PortOwner> owner = FindPortOwner(port);
      const std::string who = owner && owner->pid > 0
                                  ? fmt::format("by {} (pid {})", owner->command, owner->pid)
                                  : std::string("by an unknown process");
      Complain(fmt::format("port {} of node {} is in use {}; change it with {}", port, node.id, who,
                           flag));
    }
  }
  return all_free;
}

std::vector<ClusterNode> PlanNodes(const ClusterOptions& options) {
  std::vector<ClusterNode> nodes;
  std::error_code error;
  const std::filesystem::path root = std::filesystem::weakly_canonical(options.data_dir, error);
  for (std::uint64_t i = 0; i < options.nodes; ++i) {
    ClusterNode node;
    node.id = i + 1;
    node.client_port = static_cast<std::uint16_t>(options.client_port + i);
    node.internal_port = static_cast<std::uint16_t>(options.internal_port + i);
    node.admin_port = static_cast<std::uint16_t>(options.admin_port + i);
    node.data_dir = root / fmt::format("node-{}", node.id);
    node.log_file = (root / fmt::format("node-{}.log", node.id)).string();
    node.archive = options.archive;
    nodes.push_back(std::move(node));
  }
  return nodes;
}

// Keeps the CA of an earlier run, and issues new certificates.
Result<ClusterTls> PrepareTls(const std::filesystem::path& path) {
  constexpr std::int64_t kDays = CertificateDirectory::kDefaultDays;
  SESHAT_TRY_ASSIGN(const CertificateDirectory directory, CertificateDirectory::Open(path));
  SESHAT_TRY_ASSIGN(const IssuedCertificate node,
                    directory.Issue("node", {"localhost", "127.0.0.1", "::1"}, kDays));
  SESHAT_TRY_ASSIGN(const IssuedCertificate client, directory.Issue("client", {}, kDays));
  return ClusterTls{.nodes = {node.cert_file, node.key_file, directory.ca_cert_file()},
                    .client = {client.cert_file, client.key_file, directory.ca_cert_file()}};
}

// For a command that the user may paste.
std::string ShellQuoted(const std::string& word) {
  const auto is_plain = [](unsigned char c) {
    return std::isalnum(c) != 0 || std::string_view("/._-").contains(static_cast<char>(c));
  };
  if (std::ranges::all_of(word, is_plain)) return word;
  std::string quoted = "'";
  for (const char c : word) quoted += c == '\'' ? std::string("'\\''") : std::string(1, c);
  return quoted + "'";
}

void SuggestCommands(const ClusterNode& node, const TlsSettings& tls) {
  if (!tls.IsOn()) {
    return Say(fmt::format("try: redis-cli -p {} SET greeting hello", node.client_port));
  }
  const std::string ca = ShellQuoted(tls.ca_cert_file);
  const std::string cert = ShellQuoted(tls.cert_file);
  const std::string key = ShellQuoted(tls.key_file);
  Say(fmt::format("try: redis-cli -p {} --tls --cacert {} --cert {} --key {} SET greeting hello",
                  node.client_port, ca, cert, key));
  Say(
      fmt::format("try: seshat status --addr 127.0.0.1:{} --tls-ca-cert-file {} --tls-cert-file {} "
                  "--tls-key-file {}",
                  node.internal_port, ca, cert, key));
}

std::vector<std::string> ServeArguments(const ClusterNode& node,
                                        const std::vector<ClusterNode>& nodes,
                                        const TlsSettings& tls) {
  std::string members;
  for (const ClusterNode& member : nodes) {
    members += fmt::format("{}{}=127.0.0.1:{}", members.empty() ? "" : ",", member.id,
                           member.internal_port);
  }
  std::vector<std::string> arguments = {"serve",
                                        "--node-id",
                                        std::to_string(node.id),
                                        "--client-addr",
                                        fmt::format("127.0.0.1:{}", node.client_port),
                                        "--internal-addr",
                                        fmt::format("127.0.0.1:{}", node.internal_port),
                                        "--admin-addr",
                                        fmt::format("127.0.0.1:{}", node.admin_port),
                                        "--data-dir",
                                        node.data_dir.string(),
                                        "--bootstrap",
                                        "--initial-members",
                                        members};
  if (tls.IsOn()) {
    arguments.insert(arguments.end(), {"--tls-cert-file", tls.cert_file, "--tls-key-file",
                                       tls.key_file, "--tls-ca-cert-file", tls.ca_cert_file});
  }
  for (const auto& [flag, value] : AsServeFlags(node.archive)) {
    arguments.insert(arguments.end(), {flag, value});
  }
  return arguments;
}

// The nodes' life, from the first fork to the last wait.
// Threads: owned by the main thread, the only one.
class Supervisor {
 public:
  Supervisor(std::vector<ClusterNode> nodes, ClusterTls tls)
      : nodes_(std::move(nodes)), tls_(std::move(tls)) {}

  int Run();

 private:
  bool StartAll();
  void ReapChildren(bool is_stopping);
  void SignalAll(int number) const;
  std::string AdminUrl(const ClusterNode& node) const;
  void AskWhetherReady();
  void StopAll();
  // True when a signal to end has come within `timeout_ms`.
  bool WasInterrupted(int timeout_ms);
  bool AnyRunning() const { return std::ranges::any_of(nodes_, &ClusterNode::is_running); }

  std::vector<ClusterNode> nodes_;
  const ClusterTls tls_;
  HttpClient http_{tls_.client};
  int signal_descriptor_ = -1;
  bool has_said_ready_ = false;
  bool has_failed_ = false;
  std::chrono::steady_clock::time_point progress_said_at_ = std::chrono::steady_clock::now();
};

bool Supervisor::StartAll() {
  for (ClusterNode& node : nodes_) {
    const Result<pid_t> child = StartChild(ServeArguments(node, nodes_, tls_.nodes), node.log_file);
    if (!child) {
      Complain(fmt::format("node {}: {}", node.id, child.error().message()));
      return false;
    }
    node.pid = *child;
    node.is_running = true;
    Say(fmt::format(
        "node {}  RESP 127.0.0.1:{}  internal 127.0.0.1:{}  admin 127.0.0.1:{}  data {}  "
        "pid {}",
        node.id, node.client_port, node.internal_port, node.admin_port, node.data_dir.string(),
        node.pid));
  }
  Say(fmt::format("logs: {}", nodes_.front().data_dir.parent_path().string() + "/node-*.log"));
  return true;
}

// An exit with status 0 is a failure unless the supervisor asked for it.
void Supervisor::ReapChildren(bool is_stopping) {
  for (ClusterNode& node : nodes_) {
    if (!node.is_running) continue;
    const std::optional<std::string> end = PollChild(node.pid);
    if (!end) continue;
    node.is_running = false;
    if (is_stopping && *end == "exited with status 0") continue;
    has_failed_ = true;
    const std::string error = LastLoggedError(node.log_file);
    Complain(fmt::format("node {} {}; {} {}", node.id, *end, node.log_file,
                         error.empty() ? "shows no error" : "says: " + error));
    if (is_stopping || !AnyRunning()) continue;
    Complain("it is not restarted; stop any remaining nodes with Ctrl-C, and run this again");
  }
}

void Supervisor::SignalAll(int number) const {
  for (const ClusterNode& node : nodes_) {
    if (node.is_running) ::kill(node.pid, number);
  }
}

std::string Supervisor::AdminUrl(const ClusterNode& node) const {
  return fmt::format("{}://127.0.0.1:{}/", tls_.client.IsOn() ? "https" : "http", node.admin_port);
}

void Supervisor::AskWhetherReady() {
  std::string waiting;
  for (ClusterNode& node : nodes_) {
    if (!node.is_running || node.is_ready) continue;
    const Result<HttpCallReply> answer = http_.Send({.method = "GET",
                                                     .url = AdminUrl(node) + "ready",
                                                     .is_direct = true,
                                                     .timeout = std::chrono::seconds(1)});
    node.is_ready = answer && answer->status == 200;
    if (!node.is_ready) {
      waiting = fmt::format("node {} is not ready: {}", node.id,
                            answer ? answer->body : answer.error().message());
    }
  }
  if (std::ranges::all_of(nodes_, &ClusterNode::is_ready)) {
    has_said_ready_ = true;
    Say("ready");
    SuggestCommands(nodes_.front(), tls_.client);
    Say("console: " + AdminUrl(nodes_.front()));
    return;
  }
  const auto now = std::chrono::steady_clock::now();
  if (waiting.empty() || now - progress_said_at_ < kProgressInterval) return;
  progress_said_at_ = now;
  while (waiting.ends_with('\n')) waiting.pop_back();
  Say(waiting);
}

// Kills the nodes after a second signal, or when they take too long.
void Supervisor::StopAll() {
  SignalAll(SIGTERM);
  const auto deadline = std::chrono::steady_clock::now() + kStopMax;
  for (ReapChildren(true); AnyRunning(); ReapChildren(true)) {
    if (WasInterrupted(kPollMs) || std::chrono::steady_clock::now() >= deadline) SignalAll(SIGKILL);
  }
}

bool Supervisor::WasInterrupted(int timeout_ms) {
  pollfd entry{signal_descriptor_, POLLIN, 0};
  if (::poll(&entry, 1, timeout_ms) <= 0) return false;
  signalfd_siginfo taken{};
  return ::read(signal_descriptor_, &taken, sizeof taken) == sizeof taken;
}

int Supervisor::Run() {
  sigset_t signals;
  sigemptyset(&signals);
  for (const int number : {SIGINT, SIGTERM, SIGHUP}) sigaddset(&signals, number);
  ::sigprocmask(SIG_BLOCK, &signals, nullptr);
  signal_descriptor_ = ::signalfd(-1, &signals, SFD_CLOEXEC);
  if (!StartAll()) has_failed_ = true;
  while (!has_failed_ || AnyRunning()) {
    if (WasInterrupted(kPollMs)) {
      Say("stopping");
      break;
    }
    ReapChildren(false);
    if (!has_said_ready_) AskWhetherReady();
  }
  StopAll();
  if (!has_failed_) Say("stopped");
  return has_failed_ ? kExitFailure : 0;
}

CommandResult RunCluster(const ClusterOptions& options) {
  SESHAT_TRY(CheckOptions(options));
  SESHAT_TRY(CheckExistingNodes(options));
  SESHAT_TRY(CheckClusterArchive(options.archive));
  std::error_code error;
  std::filesystem::create_directories(options.data_dir, error);
  if (error) {
    return Fail(kExitFailure,
                fmt::format("cannot create --data-dir {}: {}", options.data_dir, error.message()));
  }
  std::vector<ClusterNode> nodes = PlanNodes(options);
  if (!CheckPorts(nodes)) return kExitFailure;
  // Each would take up to a quarter of the machine's memory for rows.
  const std::string share =
      std::to_string(MemoryLimit() / std::max<std::size_t>(4 * nodes.size(), 8));
  setenv("SESHAT_STORAGE_ROW_CACHE_BYTES", share.c_str(), 0);
  if (options.shards > 0) {
    setenv("SESHAT_SHARDS_COUNT_MIN", std::to_string(options.shards).c_str(), 1);
  }
  ClusterTls tls;
  if (options.uses_tls) {
    SESHAT_TRY_ASSIGN(tls, PrepareTls(nodes.front().data_dir.parent_path() / "certs"));
  }
  return Supervisor(std::move(nodes), std::move(tls)).Run();
}

}  // namespace

void AddClusterCommand(CLI::App& app) {
  CLI::App& cluster =
      *app.add_subcommand("cluster", "Run several nodes on this machine in the foreground");
  const auto options = std::make_shared<ClusterOptions>();
  const auto add = [&](const char* name, auto& value, const char* help) {
    return cluster.add_option(name, value, help)->capture_default_str();
  };
  add("--nodes", options->nodes, "the number of nodes, 1 to 7");
  cluster.add_option("--shards", options->shards, "split until the cluster has this many shards");
  add("--data-dir", options->data_dir, "the directory for node-1, node-2, and so on")
      ->check(LocalPath("DIR"));
  add("--client-port", options->client_port, "the Redis port of node 1; node 2 uses the next");
  add("--internal-port", options->internal_port, "the gRPC port of node 1; node 2 uses the next");
  add("--admin-port", options->admin_port, "the HTTP port of node 1; node 2 uses the next");
  cluster.add_flag("--tls", options->uses_tls,
                   "require TLS on all ports, with certificates created in the data directory");
  AddOption(cluster, "--archive", options->archive.url, "DIR|URL",
            "back up continuously to a directory or to s3://BUCKET/PREFIX")
      ->check(StoreUrl());
  AddStoreFlags(cluster, options->archive);
  SetAction(cluster, [options] { return RunCluster(*options); });
}

}  // namespace seshat
