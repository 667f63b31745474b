#include "seshat/node/node.h"

#include <fmt/format.h>
#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <system_error>
#include <vector>

#include "membership/cluster_steward.h"
#include "membership/joining.h"
#include "membership/listener_options.h"
#include "membership/peer_admission.h"
#include "membership/peer_dispatch.h"
#include "seshat/admin/admin_server.h"
#include "seshat/balance/balancer.h"
#include "seshat/base/byte_text.h"
#include "seshat/base/check.h"
#include "seshat/base/hmac.h"
#include "seshat/base/size_limits.h"
#include "seshat/base/try.h"
#include "seshat/base/unique_function.h"
#include "seshat/clients/cpu_meter.h"
#include "seshat/clients/memory_limit.h"
#include "seshat/config/component_options.h"
#include "seshat/config/config_rewrite.h"
#include "seshat/operations/backup_requests.h"
#include "seshat/operations/cluster_inquiry.h"
#include "seshat/operations/cluster_timeline.h"
#include "seshat/operations/credential_report.h"
#include "seshat/operations/export_requests.h"
#include "seshat/operations/node_console.h"
#include "seshat/operations/node_diagnostics.h"
#include "seshat/operations/node_health.h"
#include "seshat/operations/operator_requests.h"
#include "seshat/operations/setting_requests.h"
#include "seshat/ports/periodic_task.h"
#include "seshat/ports/transport.h"
#include "seshat/protocol/tcp_server.h"
#include "seshat/raft/group_registry.h"
#include "seshat/raft/snapshot_sender.h"
#include "seshat/rpc/operator_proof.h"
#include "seshat/rpc/rpc_server.h"
#include "seshat/runtime/certificate_monitor.h"
#include "seshat/runtime/data_directory.h"
#include "seshat/runtime/disk_guard.h"
#include "seshat/runtime/group_host.h"
#include "seshat/runtime/node_archive.h"
#include "seshat/runtime/node_memory.h"
#include "seshat/runtime/open_files.h"
#include "seshat/runtime/real_ports.h"
#include "seshat/runtime/retry.h"
#include "seshat/runtime/secret_monitor.h"
#include "seshat/runtime/server_calls.h"
#include "seshat/runtime/timeline_file.h"
#include "seshat/service/service.h"
#include "seshat/storage/storage_engine.h"
#include "seshat/telemetry/audit_log.h"
#include "seshat/telemetry/log.h"
#include "seshat/telemetry/metric_registry.h"
#include "seshat/transport/tcp_transport.h"
#include "seshat/transport/transport_options.h"

namespace seshat {
namespace {

constexpr Duration kDrainMax = std::chrono::seconds(5);
constexpr Duration kIdleMax = std::chrono::seconds(2);
constexpr std::chrono::seconds kCompactionDelayMax{15};

void LogOpenReport(const OpenReport& report) {
  for (const std::optional<TornTail>& torn : {report.torn_manifest, report.torn_tail}) {
    if (!torn) continue;
    Log(LogLevel::kWarn, "storage", "dropped a torn tail that had never been synced",
        {{"file", torn->file.string()},
         {"offset", torn->offset},
         {"bytes_dropped", torn->bytes_dropped},
         {"kept_aside", torn->kept_aside.string()},
         {"damage", torn->damage}});
  }
  if (report.gave_up_reserve) {
    Log(LogLevel::kWarn, "storage",
        "the disk is full: removed the file RESERVE to have room to start; it is made again once "
        "there is room");
  }
  for (const std::string& family : report.dropped_families) {
    Log(LogLevel::kInfo, "storage", "dropped a left-over family", {{"family", family}});
  }
  for (const std::string& why : report.unusable_snapshots) {
    Log(LogLevel::kWarn, "storage", "a snapshot cannot be used", {{"why", why}});
  }
}

// "host:port" as bound, with the host as configured.
Endpoint WithBoundPort(Endpoint configured, const std::string& bound) {
  if (const Result<Endpoint> address = ParseEndpoint(bound)) configured.port = address->port;
  return configured;
}

// Members stand in the order of dependence: each uses only those above it, so that destruction is
// safe at any point of a start that fails half-way.
class RunningNode final : public Node {
 public:
  RunningNode(const NodeConfig& config, std::function<void(const Error&)> on_failure)
      : config_(config), on_failure_(std::move(on_failure)) {}
  ~RunningNode() override { Stop(); }

  Status Open();
  HealthAnswer GetReadiness() const override { return health_->GetReadiness(); }
  Status Reload(const NodeConfig& config) override;
  Auditor& auditor() override { return audit_; }
  void Stop() override;
  NodeAddresses addresses() const override {
    return {config_.client_addr, config_.internal_addr, config_.admin_addr};
  }

 private:
  void ShareOutFiles();
  Status OpenAdminPort();
  Status OpenStorage();
  Status OpenIdentity();
  Status OpenTransport();
  void MakeGroups();
  std::map<NodeId, PeerLink> PeerLinks() const;
  std::optional<std::string> WriteRefusal() const;
  void MakeService();
  void StartExportThreads(ServicePorts& ports);
  void StartAudit();
  void MakeBackups();
  void StartArchive();
  void StartBalancer();
  void StartStorageMaintenance();
  Status StartListeners();
  Status StartOperatorListeners();
  void ServeAdminPort();
  void ServeInquiries();
  void DoHousekeeping();
  BalanceOptions Balancing() const { return BalanceOptionsOf(config_, service_->SharedSettings()); }
  // Null: plain text.
  std::shared_ptr<const TlsContext> Tls() const {
    return certificates_ ? certificates_->context() : nullptr;
  }
  // Null: nothing is traced.
  Tracer* Tracing() const {
    const TelemetrySettings& telemetry = config_.telemetry;
    return telemetry.trace_one_in > 0 || telemetry.trace_slow_ms > 0 ? exporter_.get() : nullptr;
  }

  NodeConfig config_;  // ports are filled in as they are bound
  const std::function<void(const Error&)> on_failure_;
  bool is_stopped_ = false;
  OpenFiles open_files_;

  SystemClock clock_;
  SystemRng rng_;
  ProcessFatalHandler fatal_;
  MetricRegistry metrics_;
  Timeline timeline_{clock_};
  std::optional<TimelineFile> timeline_file_;  // once the directory is this node's
  AuditLog audit_{timeline_};
  ClusterTimeline cluster_timeline_{config_.node_id, timeline_};
  std::shared_ptr<OtlpExporter> exporter_;            // null: none is configured
  std::unique_ptr<CertificateMonitor> certificates_;  // null without TLS
  std::unique_ptr<SecretMonitor> secrets_;
  DiskGuard disk_{config_.node_id, config_.limits.free_disk_bytes_min,
                  config_.limits.free_disk_percent_min};
  DiskMeter disk_meter_{clock_};
  ClusterStateSource cluster_;
  PeerDispatch dispatch_;
  LinkLog link_log_{config_.node_id, config_.join.has_value(), clock_, cluster_};
  NodeIdentity identity_;
  std::unique_ptr<StorageEngine> engine_;
  std::unique_ptr<NodeMemory> memory_;
  std::unique_ptr<PeerAdmission> admission_;
  std::unique_ptr<TcpTransport> transport_;
  std::unique_ptr<ClusterInquiry> inquiry_;  // its handlers use later members, so it stops first
  std::unique_ptr<NodeArchive> archive_;     // null: none is set
  std::unique_ptr<GroupHost> groups_;
  std::unique_ptr<JoinRequests> joins_;
  std::unique_ptr<Service> service_;
  std::vector<std::unique_ptr<ThreadExecutor>> read_pool_;
  std::unique_ptr<ThreadExecutor> background_;
  std::unique_ptr<ThreadExecutor> bulk_;
  std::unique_ptr<ThreadExecutor> exporting_;
  std::unique_ptr<ServerCalls> server_calls_;
  std::unique_ptr<ThreadExecutor> scripts_;
  std::unique_ptr<ThreadExecutor> calls_;  // of gRPC, and reads of other nodes
  std::unique_ptr<ThreadExecutor> compactions_;
  std::unique_ptr<ThreadExecutor> balancing_;
  std::shared_ptr<Balancer> balancer_;
  std::unique_ptr<TcpServer> clients_;
  std::unique_ptr<ClusterSteward> steward_;
  std::unique_ptr<NodeHealth> health_;
  std::unique_ptr<OperatorRequests> requests_;
  std::unique_ptr<BackupRequests> backups_;
  std::unique_ptr<ExportRequests> exports_;
  std::unique_ptr<RpcServer> rpc_;
  std::unique_ptr<NodeConsole> console_;
  std::unique_ptr<AdminServer> admin_;
};

Status RunningNode::Open() {
  SetThreadStackBytes(kThreadStackBytes);
  ShareOutFiles();
  if (!config_.telemetry.otlp_endpoint.empty()) {
    exporter_ = std::make_shared<OtlpExporter>(OtlpOptionsOf(config_), metrics_, clock_);
    SetLogListener([exporter = exporter_](const LogEvent& event) { exporter->Export(event); });
  }
  secrets_ = std::make_unique<SecretMonitor>(config_, clock_, metrics_, audit_);
  if (config_.tls.IsOn()) {
    SESHAT_TRY_ASSIGN(certificates_, CertificateMonitor::Start(config_, clock_, metrics_, audit_));
  }
  // /live answers during a long recovery. A failure is reported by the second attempt, so that a
  // data directory in use is named before a port in use.
  [[maybe_unused]] const Status is_open_early = OpenAdminPort();
  SESHAT_TRY_ASSIGN(archive_, NodeArchive::Open(config_.archive, clock_));
  SESHAT_TRY(OpenStorage());
  SESHAT_TRY(OpenIdentity());
  timeline_file_.emplace(config_.data_dir, timeline_);
  SESHAT_TRY(OpenTransport());
  MakeGroups();
  MakeService();
  StartAudit();
  MakeBackups();
  if (archive_) StartArchive();
  StartBalancer();
  dispatch_.Connect({.groups = &groups_->registry(),
                     .service = service_.get(),
                     .snapshots = &groups_->snapshot_sender(),
                     .joins = joins_.get(),
                     .balancer = balancer_.get(),
                     .fitness = &groups_->fitness(),
                     .archive = archive_.get(),
                     .on_inquiry = std::bind_front(&ClusterInquiry::OnCall, inquiry_.get())});
  if (Status set = service_->SetParameters(config_.redis_parameters); !set) {
    return std::unexpected(std::move(set).error().WithContext(config_.file + ": [redis]"));
  }
  WatchOverriddenConfig(cluster_, *service_, config_.shards);
  SESHAT_TRY(StartListeners());
  ServeInquiries();
  steward_->Start();
  dispatch_.Connect(*steward_);
  StartStorageMaintenance();
  Log(LogLevel::kInfo, "node", "started",
      {{"node_id", config_.node_id.value()},
       {"version", LogText(SESHAT_VERSION)},
       {"commit", LogText::Shareable(config_.commit)},
       {"client_addr", config_.client_addr.ToString()},
       {"internal_addr", config_.internal_addr.ToString()},
       {"admin_addr", config_.admin_addr.ToString()},
       {"data_dir", config_.data_dir},
       {"store_id", ToHex(identity_.store_id)}});
  return {};
}

void RunningNode::ShareOutFiles() {
  const std::size_t wanted = config_.limits.clients_max;
  const std::size_t allowed = RaiseFileLimit(wanted + kTableFiles + kOtherFiles);
  open_files_ = ShareOpenFiles(allowed, wanted);
  if (open_files_.clients_max == wanted) return;
  Log(LogLevel::kWarn, "node",
      "fewer clients than limits.clients_max may connect, as the system allows too few open files: "
      "raise that limit (ulimit -n, or LimitNOFILE= of systemd)",
      {{"files_allowed", allowed}, {"clients_max", open_files_.clients_max}, {"wanted", wanted}});
  config_.limits.clients_max = open_files_.clients_max;
}

Status RunningNode::OpenAdminPort() {
  if (admin_) return {};
  Result<std::unique_ptr<AdminServer>> admin =
      AdminServer::Start({.address = config_.admin_addr.ToString(), .tls = Tls()});
  if (!admin) return std::unexpected(std::move(admin).error().WithContext("admin_addr"));
  admin_ = *std::move(admin);
  return {};
}

Status RunningNode::OpenStorage() {
  SESHAT_TRY(CheckDataDirectory(config_.data_dir));
  if (const Status restricted = RestrictToOwner(config_.data_dir); !restricted) {
    Log(LogLevel::kWarn, "storage", restricted.error().message());
  }
  StorageOptions options;
  options.data_dir = config_.data_dir;
  options.memory = PlanMemory(config_, MemoryLimit()).storage;
  options.open_tables_max = static_cast<int>(open_files_.tables_max);
  options.log_write_bytes_max = config_.limits.log_memory_bytes_max;
  options.meter = &disk_meter_;
  options.compaction_delay_max = kCompactionDelayMax;
  SESHAT_TRY_ASSIGN(engine_, StorageEngine::Open(options, fatal_, metrics_, config_.node_id));
  memory_ = std::make_unique<NodeMemory>(config_, *engine_, clock_, metrics_);
  LogOpenReport(engine_->open_report());
  SESHAT_TRY_ASSIGN(const DiskSpace space, engine_->MeasureDisk());
  SESHAT_TRY(disk_.CheckAttainable(space));
  const Result<std::unique_ptr<StateView>> system = engine_->state().View(kSystemGroup);
  return system ? CheckDirectoryFormat(**system, config_.data_dir) : Status();
}

// After OpenStorage, which makes sure that no other process has the directory.
Status RunningNode::OpenIdentity() {
  SESHAT_TRY_ASSIGN(const std::optional<NodeIdentity> on_disk, ReadIdentity(config_.data_dir));
  SESHAT_TRY_ASSIGN(const IdentityDecision decision,
                    DecideIdentity(config_, on_disk, !engine_->log().Groups().empty(), rng_));
  identity_ = decision.identity;
  return decision.is_new ? WriteIdentity(config_.data_dir, identity_) : Status();
}

Status RunningNode::OpenTransport() {
  admission_ = std::make_unique<PeerAdmission>(config_.node_id, config_.FounderIds(), cluster_,
                                               [this](NodeId peer, std::string_view store_id) {
                                                 return engine_->RememberPeer(peer, store_id);
                                               });
  admission_->SetClusterId(identity_.cluster_id);
  Result<std::unique_ptr<TcpTransport>> transport = TcpTransport::Start(
      TransportOptionsOf(config_, dispatch_, link_log_, secrets_->secrets(), Tls()),
      DescribeSelf(config_, identity_), dispatch_, *admission_, clock_, rng_, metrics_);
  if (!transport) {
    return std::unexpected(std::move(transport).error().WithContext("internal_addr"));
  }
  transport_ = *std::move(transport);
  inquiry_ = std::make_unique<ClusterInquiry>(
      config_.node_id, InquiryPorts{.clock = &clock_,
                                    .transport = transport_.get(),
                                    .members = [this] { return admission_->KnownNodes(); }});
  return {};
}

void RunningNode::MakeGroups() {
  groups_ = std::make_unique<GroupHost>(
      config_,
      GroupHostPorts{
          .clock = &clock_,
          .rng = &rng_,
          .log = &engine_->log(),
          .snapshots = &engine_->snapshots(),
          .state = &engine_->state(),
          .transport = transport_.get(),
          .fatal = &fatal_,
          .metrics = &metrics_,
          .memory = memory_.get(),
          .tracer = Tracing(),
          .may_take_snapshot =
              [this] {
                const StorageMemory memory = PlanMemory(config_, MemoryLimit()).storage;
                return CheckRoomForSnapshot(*engine_, disk_, memory.write_buffer_bytes);
              },
          .write_delay = [this](GroupId group) { return engine_->WriteDelay(group, clock_.Now()); },
          .input_current_until = &dispatch_.input_current_until(),
          .disk = &disk_meter_,
          .links = [this] { return PeerLinks(); },
          .is_low_on_space = [this] { return disk_.Refusal().has_value(); },
          .retention = archive_ ? &archive_->retention() : nullptr,
          .on_leadership = std::bind_front(&ClusterTimeline::OnLeadership, &cluster_timeline_)});
}

std::map<NodeId, PeerLink> RunningNode::PeerLinks() const {
  std::map<NodeId, PeerLink> links;
  const std::shared_ptr<const ClusterState> state = cluster_.Get();
  for (const ClusterMember& member : state->members) {
    if (const auto link = transport_->LinkTo(member.id)) links[member.id] = *link;
  }
  return links;
}

std::optional<std::string> RunningNode::WriteRefusal() const {
  const FitnessMonitor& fitness = groups_->fitness();
  if (auto own = disk_.Refusal(); own && !fitness.DefersWriteRefusal()) return own;
  return fitness.QuorumWriteRefusal();
}

void RunningNode::MakeService() {
  // Two per core, so that a core has work while a reader waits for the disk.
  const std::size_t readers = config_.read_threads > 0
                                  ? config_.read_threads
                                  : 2 * std::clamp<std::size_t>(CpuLimit(), 1, 8);
  ServicePorts ports;
  for (std::size_t i = 0; i < readers; ++i) {
    read_pool_.push_back(std::make_unique<ThreadExecutor>(fmt::format("read-{}", i), clock_));
    ports.read_pool.push_back(read_pool_.back().get());
  }
  background_ = std::make_unique<ThreadExecutor>("background", clock_);
  bulk_ = std::make_unique<ThreadExecutor>("bulk", clock_, ThreadPriority::kBackground);
  SetThreadStackBytes(kScriptStackBytes);
  scripts_ = std::make_unique<ThreadExecutor>("scripts", clock_);
  SetThreadStackBytes(kThreadStackBytes);
  calls_ = std::make_unique<ThreadExecutor>("calls", clock_, ThreadPriority::kNormal,
                                            TaskBatching::kTurn);
  ports.clock = &clock_;
  ports.store = &engine_->state();
  ports.transport = transport_.get();
  ports.metrics = &metrics_;
  ports.tracer = Tracing();
  ports.auditor = &audit_;
  ports.groups = &groups_->registry();
  ports.cluster = &cluster_;
  ports.snapshots = &groups_->snapshot_keeper();
  ports.fatal = &fatal_;
  ports.background = background_.get();
  ports.scripts = scripts_.get();
  ports.peers = calls_.get();
  ports.bulk = bulk_.get();
  ports.preload_here = [this](std::string request, UniqueFunction<void(std::string)> reply) {
    steward_->OnPreloadCall(std::move(request), std::move(reply));
  };
  StartExportThreads(ports);
  ports.delays_hand_over = [this](GroupId target) {
    return archive_ && archive_->archiver().DelaysHandOver(target);
  };
  ports.log_of_clients = [](LogLevel level, std::string_view text) { Log(level, "client", text); };
  ports.log_of_shards = LogOfShard;
  ports.set_log_level = SetLogLevel;
  ports.memory = memory_->account();
  ports.set_memory_max = [this](std::uint64_t bytes) { memory_->SetMaxMemory(bytes); };
  ports.write_refusal = [this] { return WriteRefusal(); };
  if (!config_.file.empty()) {
    ports.rewrite_config = [file = config_.file](const RedisParameters& changed) {
      return RewriteConfigFile(file, changed);
    };
  }
  // Whoever runs the node waits for this signal, and then stops it.
  ports.request_stop = [] { ::kill(::getpid(), SIGTERM); };
  service_ = std::make_unique<Service>(ServiceOptionsOf(config_, rng_), ports);
  joins_ = std::make_unique<JoinRequests>(
      config_.node_id, !config_.cluster_secret.empty(), cluster_,
      std::bind_front(&ShardHost::ProposeSystemCommand, service_.get()));
}

void RunningNode::StartAudit() {
  cluster_.Subscribe([this](const std::shared_ptr<const ClusterState>& state) {
    cluster_timeline_.OnState(state, /*is_starting=*/!service_->HasLoadedUsers());
  });
  RunPeriodically(*background_, clock_, AuditLog::kFlushInterval, [this] {
    audit_.Flush();
    return true;
  });
}

void RunningNode::StartArchive() {
  archive_->Start(config_.node_id, {.engine = engine_.get(),
                                    .disk = &disk_,
                                    .transport = transport_.get(),
                                    .groups = groups_.get(),
                                    .cluster = &cluster_,
                                    .service = service_.get(),
                                    .metrics = &metrics_});
}

void RunningNode::StartBalancer() {
  compactions_ = std::make_unique<ThreadExecutor>("compact", clock_);
  balancing_ = std::make_unique<ThreadExecutor>("balancer", clock_);
  BalancerPorts ports{.clock = &clock_,
                      .executor = balancing_.get(),
                      .transport = transport_.get(),
                      .groups = &groups_->registry(),
                      .cluster = &cluster_,
                      .service = service_.get(),
                      .metrics = &metrics_,
                      .fitness = &groups_->fitness()};
  ports.bytes_of = [this](GroupId shard) { return engine_->StateBytes(shard); };
  ports.compact = [this](GroupId shard, UniqueFunction<void()> done) {
    compactions_->Post([this, shard, done = std::move(done)]() mutable {
      if (!disk_.Refusal()) engine_->CompactState(shard);  // it needs room before it frees any
      done();
    });
  };
  ports.delays_removal = [this](GroupId shard) {
    return archive_ && archive_->archiver().DelaysRemoval(shard);
  };
  ports.is_full = [this] { return disk_.Refusal().has_value(); };
  ports.log = [](GroupId shard, std::string_view step) {
    Log(LogLevel::kInfo, "balancer", LogText::Shareable(step), {}, {.group = shard});
  };
  ports.disk_bytes = [this] { return engine_->MeasureDisk().value_or(DiskSpace()).total_bytes; };
  ports.cpu = [this, meter = CpuMeter()]() mutable { return meter.Read(clock_.Now()); };
  ports.options = [this] { return Balancing(); };
  balancer_ = Balancer::Start(config_.node_id, Balancing(), std::move(ports));
}

void RunningNode::StartStorageMaintenance() {
  RunPeriodically(*compactions_, clock_, std::chrono::milliseconds(500), [this] {
    const bool is_ready = health_->GetReadiness().IsGood();
    if (is_ready) engine_->StartCompacting();
    return !is_ready;
  });
  StartReclaimingSpace(*engine_, disk_, groups_->snapshot_keeper(), *compactions_, clock_,
                       std::chrono::seconds(config_.snapshots.interval_seconds));
  RunPeriodically(*compactions_, clock_, std::chrono::seconds(2), [this] {
    engine_->MaintainKeyFilters();
    timeline_file_->Save();
    return true;
  });
}

void RunningNode::DoHousekeeping() {
  service_->RefreshMetrics();
  engine_->AgeRowCaches();
  engine_->RefreshMetrics();
  CheckDiskSpace(*engine_, disk_, metrics_, config_.node_id);
  groups_->RecordClockLags();
}

void RunningNode::StartExportThreads(ServicePorts& ports) {
  exporting_ = std::make_unique<ThreadExecutor>("export", clock_, ThreadPriority::kBackground);
  server_calls_ = std::make_unique<ServerCalls>(clock_);
  ports.export_to_client = [this](ClientExport client, UniqueFunction<void(Status)> done) {
    exporting_->Post([this, client = std::move(client), done = std::move(done)]() mutable {
      done(exports_->ExportToClient(client));
    });
  };
  ports.call_server = std::bind_front(&ServerCalls::Call, server_calls_.get());
}

void RunningNode::MakeBackups() {
  backups_ = std::make_unique<BackupRequests>(
      config_.node_id, BackupRequestPorts{.clock = &clock_,
                                          .state = &engine_->state(),
                                          .cluster = &cluster_,
                                          .service = service_.get(),
                                          .transport = transport_.get(),
                                          .cluster_secret = secrets_->secrets(),
                                          .tls = Tls()});
  exports_ = std::make_unique<ExportRequests>(config_.node_id, *backups_,
                                              OperatorClient({}, secrets_->secrets(), Tls()));
}

Status RunningNode::StartListeners() {
  clients_ =
      std::make_unique<TcpServer>(TcpServerOptionsOf(config_, Tls()), *service_, clock_, metrics_);
  if (Status started = clients_->Start(); !started) {
    const bool is_unix = !clients_->bound_addresses().empty();  // the TCP port comes first
    return std::unexpected(
        std::move(started).error().WithContext(is_unix ? "unix_socket" : "client_addr"));
  }
  config_.client_addr = WithBoundPort(config_.client_addr, clients_->bound_address());
  steward_ = std::make_unique<ClusterSteward>(
      config_, identity_,
      StewardPorts{.clock = &clock_,
                   .rng = &rng_,
                   .engine = engine_.get(),
                   .transport = transport_.get(),
                   .admission = admission_.get(),
                   .groups = groups_.get(),
                   .cluster = &cluster_,
                   .service = service_.get(),
                   .fatal = &fatal_,
                   .metrics = &metrics_,
                   .housekeeping = [this] { DoHousekeeping(); },
                   .write_refusal = [this] { return disk_.Refusal(); }},
      on_failure_);
  const auto is_expiry_held = [this] {
    const std::shared_ptr<const DataGroupInfo> first = service_->InfoOf(kFirstDataGroup);
    return first != nullptr && first->changes.applied()->holds_expiry;
  };
  const auto is_out_of_memory = [this] { return service_->IsAboveMaxMemory(); };
  const auto archive_status = [this] { return archive_->archiver().GetStatus(); };
  health_ = std::make_unique<NodeHealth>(
      config_, identity_.store_id,
      NodeHealthPorts{.clock = &clock_,
                      .groups = &groups_->registry(),
                      .cluster = &cluster_,
                      .transport = transport_.get(),
                      .obstacles = [this] { return steward_->Obstacles(); },
                      .last_round = [this] { return steward_->LastRound(); },
                      .disk = &disk_,
                      .balancer = balancer_.get(),
                      .fitness = &groups_->fitness(),
                      .replicas = [this] { return Balancing().replicas; },
                      .is_expiry_held = is_expiry_held,
                      .is_out_of_memory = is_out_of_memory,
                      .archive_status = archive_status});
  metrics_.SetRefresh([this] { health_->ExportMetrics(metrics_); });
  requests_ = std::make_unique<OperatorRequests>(
      config_.node_id,
      OperatorRequestPorts{
          .groups = &groups_->registry(),
          .keeper = &groups_->snapshot_keeper(),
          .cluster = &cluster_,
          .is_connected = [this](NodeId peer) { return transport_->Connected(peer); },
          .propose = std::bind_front(&ShardHost::ProposeSystemCommand, service_.get()),
          .balancer = balancer_.get(),
          .replicas = [this] { return Balancing().replicas; },
          .change_setting = std::bind_front(RequestSettingChange, std::ref(*service_))});
  return StartOperatorListeners();
}

Status RunningNode::StartOperatorListeners() {
  SetRpcLog([](std::string_view text) { Log(LogLevel::kWarn, "rpc", text); });
  Result<std::unique_ptr<RpcServer>> rpc =
      RpcServer::Start({.address = config_.internal_addr.ToString(),
                        .request_bytes_max = RequestBytesMax(config_),
                        .cluster_secret = secrets_->secrets(),
                        .snapshots_dir = std::filesystem::path(config_.data_dir) / "snapshots",
                        .tls = Tls()},
                       {.node = *service_,
                        .executor = *calls_,
                        .clock = clock_,
                        .health = *health_,
                        .control = *requests_,
                        .snapshots = engine_->snapshots(),
                        .backups = backups_.get(),
                        .exports = exports_.get(),
                        .inquiries = inquiry_.get(),
                        .auditor = &audit_,
                        .is_setting_name = IsSettingName,
                        .is_open_to_all = [this] { return service_->IsOpenToAll(); }});
  if (!rpc) return std::unexpected(std::move(rpc).error().WithContext("internal_addr"));
  rpc_ = *std::move(rpc);
  config_.internal_addr.port = rpc_->port();
  transport_->SetIdentity(DescribeSelf(config_, identity_));
  SESHAT_TRY(OpenAdminPort());
  ServeAdminPort();
  config_.admin_addr.port = admin_->port();
  steward_->SetPorts(rpc_->port(), admin_->port());
  return {};
}

void RunningNode::ServeAdminPort() {
  console_ = std::make_unique<NodeConsole>(NodeConsolePorts{.clock = &clock_,
                                                            .health = health_.get(),
                                                            .service = service_.get(),
                                                            .commands = calls_.get(),
                                                            .backups = backups_.get(),
                                                            .engine = engine_.get(),
                                                            .timeline = &timeline_,
                                                            .inquiry = inquiry_.get()});
  const auto refuse_operator = [this, secrets = secrets_->secrets()](
                                   std::string_view path, std::string_view proof,
                                   const std::string& remote, std::string_view local,
                                   bool is_loopback) {
    return RefuseOperator(secrets.Get(), {path, proof, remote, SplitHostPort(local), is_loopback},
                          service_->IsOpenToAll(), clock_.WallNow());
  };
  admin_->Serve({.health = *health_,
                 .render_metrics = [this] { return metrics_.Render(); },
                 .control = requests_.get(),
                 .refuse_operator = refuse_operator,
                 .console = console_.get(),
                 .auditor = &audit_});
}

void RunningNode::ServeInquiries() {
  inquiry_->AddHandler(
      std::bind_front(AnswerSettingsQuestion, std::cref(*service_), config_.shards));
  inquiry_->AddHandler(DiagnosticsHandler(config_, *health_, metrics_, *service_));
  inquiry_->AddHandler([this](const v1::InquiryRequest& request, v1::InquiryAnswer& answer) {
    if (!request.has_credentials()) return;
    *answer.mutable_credentials() = ReportCredentials(*secrets_, certificates_.get());
  });
  inquiry_->AddHandler([this](const v1::InquiryRequest& request, v1::InquiryAnswer& answer) {
    if (request.has_traffic()) *answer.mutable_traffic() = service_->ReportTraffic();
    if (request.has_key_scan()) *answer.mutable_key_scan() = service_->ScanKeys(request.key_scan());
  });
  inquiry_->AddHandler(std::bind_front(&NodeConsole::Answer, console_.get()));
  inquiry_->Start();
}

Status RunningNode::Reload(const NodeConfig& config) {
  SESHAT_TRY(secrets_->Reload());
  const Status reloaded = certificates_ ? certificates_->Reload() : Status();
  if (Status set = service_->SetParameters(config.redis_parameters, config.log_level); !set) {
    return std::unexpected(std::move(set).error().WithContext(config.file + ": [redis]"));
  }
  WarnOfOverriddenConfig(*service_, config_.shards);
  return reloaded;
}

void RunningNode::Stop() {
  if (std::exchange(is_stopped_, true)) return;
  if (health_) health_->SetStopping();
  if (inquiry_) inquiry_->Stop();
  if (console_) console_->Stop();
  if (admin_) admin_->StopConsoleLists();
  if (backups_) backups_->Stop();
  if (exports_) exports_->Stop();
  if (server_calls_) server_calls_->Cancel();
  if (requests_) requests_->Stop();
  if (memory_) memory_->Stop();
  if (balancing_) balancing_->Stop();
  if (archive_) archive_->Stop();
  if (steward_) steward_->Stop();
  if (groups_) groups_->RecordClockLags();
  // A successor that is told so saves the cluster the wait until an election begins by itself.
  if (groups_) groups_->HandOverLeadership();
  // Then the clients get their answers, while the groups can still give them.
  if (rpc_) rpc_->Stop(kDrainMax);
  if (service_) service_->ReleaseBlockedClients();
  if (clients_) clients_->Stop(kDrainMax);
  if (service_) {
    service_->StopAccepting();
    // Commands that other nodes have forwarded may still be in flight.
    Retry poll({.delay = std::chrono::milliseconds(5), .timeout = kIdleMax});
    while (!service_->IsIdle() && poll.Wait()) continue;
  }
  if (groups_) groups_->Stop();
  if (transport_) transport_->Stop();
  for (const auto& reader : read_pool_) reader->Stop();
  if (background_) background_->Stop();
  if (bulk_) bulk_->Stop();
  if (exporting_) exporting_->Stop();
  if (server_calls_) server_calls_->Stop();
  if (scripts_) scripts_->Stop();
  if (calls_) calls_->Stop();
  if (engine_) engine_->StopCompacting();
  if (compactions_) compactions_->Stop();
  if (timeline_file_) timeline_file_->Save();
  if (engine_) engine_->Stop();
  admin_.reset();
  certificates_.reset();
  secrets_.reset();
  audit_.Flush();
  SetLogListener({});
  exporter_.reset();
  metrics_.SetRefresh({});
  Log(LogLevel::kInfo, "node", "stopped");
  FlushLog();
}

}  // namespace

Result<std::unique_ptr<Node>> Node::Start(const NodeConfig& config,
                                          std::function<void(const Error&)> on_failure) {
  auto node = std::make_unique<RunningNode>(config, std::move(on_failure));
  SESHAT_TRY(node->Open());
  return node;
}

}  // namespace seshat
