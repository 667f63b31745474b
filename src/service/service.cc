#include "seshat/service/service.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <map>
#include <ranges>
#include <utility>
#include <variant>
#include <vector>

#include "connection/admission.h"
#include "connection/client_connection.h"
#include "credential_sync.h"
#include "handlers/node_commands.h"
#include "handlers/shared_settings.h"
#include "seshat/base/check.h"
#include "seshat/clients/process_usage.h"
#include "seshat/cluster/system_state_machine.h"
#include "seshat/cross_shard/bundler.h"
#include "seshat/cross_shard/coordinator.h"
#include "seshat/cross_shard/guarded_runner.h"
#include "seshat/cross_shard/key_scanner.h"
#include "seshat/cross_shard/shard_transaction.h"
#include "seshat/cross_shard/shard_upkeep.h"
#include "seshat/ports/periodic_task.h"
#include "seshat/resp/outcome_replies.h"
#include "seshat/routing/event_feeds.h"
#include "seshat/routing/forward_receiver.h"
#include "seshat/routing/io_lane.h"
#include "seshat/routing/redirected_invalidations.h"
#include "seshat/routing/script_lease.h"

namespace seshat {
namespace {

// It begins with Redis's words: clients and operators search for them.
constexpr std::string_view kProtectedMode =
    "DENIED Redis is running in protected mode because protected mode is enabled and no password "
    "is set for the default user. In this mode connections are only accepted from the loopback "
    "interface. To accept other connections, do one of the following: 1) Set a password from the "
    "loopback interface with 'ACL SETUSER default >PASSWORD'. 2) If no untrusted host can reach "
    "this "
    "node, restart it with '--protected-mode no', or with protected_mode set to false in its "
    "configuration file.";

// Runs a few times a second, as long as the service lives.
void DoHousekeeping(Subsystems& node) {
  node.clients.metrics.Sample(node.env.Now());
  for (const auto& [group, replica] : node.routing->router.Replicas()) replica.gate->Tick();
  node.feeds.Tick();
  node.routing->leaders.ForgetEndedShards();
  // In these modes clients are told which nodes have failed.
  if (node.sentinel != nullptr || node.env.options.redis_mode == RedisMode::kCluster) {
    node.routing->leaders.IsSurveyedSince(node.env.Now());
  }
  if (node.sentinel != nullptr) node.sentinel->Tick();
  if (node.env.settings.memory_bytes_max.load() != 0) node.env.settings.MeasureMemory();
  if (node.env.snapshot_is_scheduled.exchange(false) &&
      !node.env.ports.snapshots->CatchUpAndTake([](const Status&) {})) {
    node.env.snapshot_is_scheduled = true;
  }
}

void FollowClusterSettings(const std::shared_ptr<Subsystems>& subsystems) {
  const auto follow =
      [weak = std::weak_ptr(subsystems)](const std::shared_ptr<const ClusterState>& state) {
        if (state->settings.version == 0) return;
        const std::shared_ptr<Subsystems> node = weak.lock();
        if (node && node->env.parameters.SetCluster(state->settings)) OnParametersChanged(*node);
      };
  subsystems->env.ports.cluster->Subscribe(follow);
  follow(subsystems->env.Cluster());
}

using OnHeld = UniqueFunction<void(Result<std::vector<HeldShard>>, ReleaseShards)>;

std::unexpected<Error> NotHeld(const Reply& why) {
  constexpr char kSlotsBusy[] =
      "the shards could not be held: slots were moving or locked; try again";
  return MakeError(ErrorCode::kUnavailable, why.turned_away ? kSlotsBusy : why.text);
}

Future<Reply> HoldAllShards(ShardCalls calls, OnHeld held) {
  const auto locks =
      std::make_shared<ShardTransaction>(calls, kFirstDataGroup, /*needs_room=*/false);
  const Reply reply = ToReply(co_await locks->LockAll());
  if (reply.IsError()) {
    held(NotHeld(reply), nullptr);
    co_return reply;
  }
  std::vector<HeldShard> shards;
  for (const auto& [group, fetched] : locks->fetched()) {
    shards.push_back(
        {group, SlotSet::Decode(fetched.foreign_slots())->Complement(), LogIndex(fetched.index())});
  }
  held(std::move(shards), calls.lane().Bind([locks](UniqueFunction<void(Status)> released) {
    locks->Commit().Then([locks, released = std::move(released)](const CallStatus& end) mutable {
      released(end ? Status() : NotHeld(end.error().reply));
    });
  }));
  co_return reply;
}

void AnswerPinnedRead(const ShardCalls& calls, PinnedRead read,
                      UniqueFunction<void(std::string)> reply) {
  ServePinnedRead(calls, std::move(read))
      .Then([reply = std::move(reply)](const Reply& part) mutable {
        ForwardReply answer{.status = ForwardReply::Status::kDone};
        EncodeReply(part, RespVersion::kResp3, answer.replies.emplace_back());
        reply(EncodeForwardReply(answer));
      });
}

}  // namespace

Service::Service(const ServiceOptions& options, const ServicePorts& ports) {
  SESHAT_CHECK_MSG(ports.store != nullptr && ports.transport != nullptr &&
                       ports.groups != nullptr && ports.fatal != nullptr &&
                       ports.background != nullptr && ports.scripts != nullptr &&
                       !ports.read_pool.empty(),
                   "every port of ServicePorts but snapshots and the functions must be set");
  const auto env = std::make_shared<Environment>(options, ports, AllCommands());
  const auto clients = std::make_shared<LocalClients>(*env);
  clients->ReadUsers(kFirstDataGroup);  // before anybody connects
  const auto routing = std::make_shared<Routing>(env, clients);
  const std::shared_ptr<IoLane> background = LaneOf(*ports.background, *env);
  const auto feeds = std::make_shared<EventFeeds>(*routing, background);
  routing->events = feeds;
  const auto lease = std::make_shared<ScriptLease>(*routing, background);
  node_ = std::make_shared<Subsystems>(Subsystems{
      *env, *clients, routing, *feeds, std::make_shared<ScriptRunner>(*env, *clients, lease),
      options.redis_mode == RedisMode::kSentinel ? std::make_shared<SentinelWatch>(*routing)
                                                 : nullptr});
  const std::shared_ptr<IoLane> peers =
      ports.peers != nullptr ? LaneOf(*ports.peers, *env) : background;
  forwards_ = std::make_shared<ForwardReceiver>(*routing, peers);
  coordinator_ = std::make_shared<Coordinator>(ShardCalls(routing, peers), node_->scripts);
  routing->coordinator = coordinator_.get();
  bundler_ = std::make_shared<Bundler>(ShardCalls(routing, peers));
  routing->bundler = bundler_.get();
  guarded_ = std::make_shared<GuardedRunner>(ShardCalls(routing, peers), node_->scripts, bundler_);
  routing->guarded = guarded_.get();
  upkeep_ = std::make_shared<ShardUpkeep>(ShardCalls(routing, background));
  scanner_ = std::make_shared<KeyScanner>(ShardCalls(routing, background));
  credentials_ = std::make_shared<CredentialSync>(ShardCalls(routing, peers));

  peer_lane_ = peers;
  redirects_ = std::make_shared<RedirectedInvalidations>(ShardCalls(routing, peers));
  clients->tracking.SetRedirect([lane = peers.get(), weak = std::weak_ptr(redirects_)](
                                    std::uint64_t tracker, Invalidation invalidation) {
    const std::shared_ptr<RedirectedInvalidations> redirects = weak.lock();
    if (redirects == nullptr) return;
    lane->Bind(std::bind_front(&RedirectedInvalidations::Add, redirects))(tracker,
                                                                          std::move(invalidation));
  });

  FollowClusterSettings(node_);
  DoHousekeeping(*node_);
  RunPeriodically(*ports.background, *ports.clock, RequestMetrics::kSampleInterval,
                  std::weak_ptr(node_), DoHousekeeping);
  upkeep_->Start();
}

void Service::DropQueuedWrites() {
  node_->routing->order_turns->Clear();
  for (const auto& [group, replica] : node_->routing->router.Replicas()) replica.gate->Clear();
  node_->routing->windows.Clear();
}

Service::~Service() {
  DropQueuedWrites();
  node_->routing->pinned_views.Clear();
  MutexLock lock(mutex_);
  for (auto& [executor, lane] : lanes_) lane->Clear();
}

void Service::AddDataGroup(GroupId group, std::shared_ptr<GroupDriver> driver,
                           std::shared_ptr<DataGroupInfo> info) {
  AddDataGroup(group, MakeShardGroup(std::move(driver)), std::move(info));
}

void Service::AddDataGroup(GroupId id, std::shared_ptr<ShardGroup> group,
                           std::shared_ptr<DataGroupInfo> info) {
  const ServicePorts& ports = node_->env.ports;
  auto gate = std::make_shared<ProposalGate>(
      *node_->routing, id, group,
      [scripts = node_->scripts, id, group, limits = info->limits](const auto& commands,
                                                                   bool is_early) {
        return scripts->Run(commands, is_early, id, *group, limits);
      },
      node_->scripts->lease());
  const auto propose = std::bind_front(&ProposalGate::ProposeInternal, gate);
  auto expiry = std::make_shared<ExpiryDriver>(id, group, info,
                                               ExpiryPorts{.clock = ports.clock,
                                                           .store = ports.store,
                                                           .background = ports.background,
                                                           .fatal = ports.fatal,
                                                           .propose = propose});
  auto comparer = std::make_shared<StateComparer>(
      node_->env.options.node, id, group, info, node_->env.options.state_comparison_interval,
      StateComparerPorts{.clock = ports.clock,
                         .background = ports.background,
                         .propose = propose,
                         .report = [this](const StateReport& report) {
                           ProposeSystemCommand(EncodeReportState(report),
                                                [](const Result<Reply>&) {});
                         }});
  node_->routing->router.AddReplica(id, {.group = std::move(group),
                                         .info = std::move(info),
                                         .expiry = expiry,
                                         .comparer = comparer,
                                         .gate = std::move(gate)});
  node_->feeds.Refresh();
  node_->clients.ReadUsers(id);  // what was applied before nobody was told
  if (id == kFirstDataGroup) credentials_->Start();
  expiry->Start();
  comparer->Start();
}

void Service::RemoveDataGroup(GroupId group) {
  const GroupReplica replica = node_->routing->router.RemoveReplica(group);
  if (replica.group == nullptr) return;
  replica.info->hints.Close();
  replica.expiry->Stop();
  replica.comparer->Stop();
}

void Service::NoteLeader(GroupId group, NodeId leader) {
  node_->routing->leaders.Note(group, leader);
}

void Service::HoldShards(UniqueFunction<void(Result<std::vector<HeldShard>>, ReleaseShards)> held) {
  if (!node_->env.Cluster()->IsBootstrapped()) {
    return held(MakeError(ErrorCode::kUnavailable, kNoClusterState), nullptr);
  }
  const ShardCalls calls(node_->routing, LaneOf(*node_->env.ports.background, node_->env));
  calls.lane().Bind(HoldAllShards)(calls, std::move(held));
}

Status Service::SetParameters(const std::map<std::string, std::string>& parameters,
                              std::optional<LogLevel> log_level) {
  std::vector<std::string_view> arguments{"config", "set"};
  // Some have an older name, too, which comes later in the alphabet: the last one counts.
  for (const auto& [name, value] : parameters | std::views::reverse) {
    arguments.insert(arguments.end(), {name, value});
  }
  const Reply reply =
      SetConfig(*node_, arguments, log_level.value_or(node_->env.options.log_level));
  if (reply.IsError()) return MakeError(ErrorCode::kInvalidArgument, reply.text);
  return {};
}

void Service::ChangeClusterSetting(const std::string& name, const std::optional<std::string>& value,
                                   UniqueFunction<void(Status)> done) {
  const Result<SettingsChange> change = PlanSettingsChange(name, value);
  if (!change) return done(std::unexpected(change.error()));
  ChangeClusterSettings(*change, std::move(done));
}

void Service::ChangeClusterSettings(SettingsChange change, UniqueFunction<void(Status)> done) {
  const ServicePorts& ports = node_->env.ports;
  const ShardCalls calls(
      node_->routing,
      LaneOf(ports.peers != nullptr ? *ports.peers : *ports.background, node_->env));
  calls.lane().Push(
      [node = node_, calls, planned = std::move(change), done = std::move(done)]() mutable {
        ShareSettings(node, calls, planned).Then(std::move(done));
      });
}

std::vector<ParameterState> Service::DescribeParameters() const {
  return node_->env.parameters.Describe();
}

ClusterSettings Service::SharedSettings() const {
  return node_->env.parameters.Shared();
}

ServiceDiagnostics Service::Diagnose() const {
  const Environment& env = node_->env;
  Session session{
      .node = node_,
      .record = std::make_shared<ClientRecord>(0, PeerAddress(), env.Now(), env.ports.memory)};
  ServiceDiagnostics diagnostics{.info = ShareableInfo(session)};
  const std::vector<std::string_view> arguments{"config", "get", "*"};
  const Reply pairs = env.commands.FindByFullName("config|get")->serve(session, arguments);
  for (std::size_t i = 0; i + 1 < pairs.items.size(); i += 2) {
    diagnostics.parameters.emplace(pairs.items[i].text, pairs.items[i + 1].text);
  }
  return diagnostics;
}

std::unique_ptr<RequestHandler> Service::Accept(const PeerAddress& peer, ReplySink& sink,
                                                Executor& executor, std::string& refusal) {
  const ServiceOptions& options = node_->env.options;
  // Whether protected mode applies depends on the users.
  if (options.protected_mode && !peer.is_loopback && !options.default_user_recovery &&
      !HasLoadedUsers()) {
    refusal = node_->env.Cluster()->IsBootstrapped() ? NotApplied(kUsersNotLoaded).text
                                                     : NoStateReply(node_->env).text;
    return nullptr;
  }
  const bool has_password = !node_->clients.users.default_user()->rules()->needs_no_password();
  if (options.protected_mode && !has_password && !peer.is_loopback) {
    refusal = kProtectedMode;
    return nullptr;
  }
  std::shared_ptr<ClientRecord> record = node_->clients.registry.Add(peer, node_->env.Now());
  if (record == nullptr) {
    refusal = "ERR max number of clients reached";
    return nullptr;
  }
  return std::make_unique<ClientConnection>(node_, LaneOf(executor, node_->env), std::move(record),
                                            sink);
}

bool Service::HasLoadedUsers() const {
  return node_->clients.users.IsLoaded();
}

bool Service::IsOpenToAll() const {
  const Users& users = node_->clients.users;
  const User& anyone = *users.default_user();
  return users.IsLoaded() && users.IsOpen() && anyone.MayDoEverything() && !anyone.IsOutdated();
}

bool Service::NeedsPassword(std::string_view user) const {
  const auto found = node_->clients.users.Find(user);
  return found != nullptr && !found->rules()->needs_no_password();
}

Permission Service::PermissionOf(std::string_view user,
                                 const std::vector<std::string>& command) const {
  const CommandSpec* spec = node_->env.commands.Find(command[0]);
  if (spec != nullptr && !spec->subcommands.empty() && command.size() > 1) {
    spec = node_->env.commands.FindByFullName(command[0] + "|" + command[1]);
  }
  const auto found = node_->clients.users.Find(user);
  if (found == nullptr || spec == nullptr || !FitsArity(*spec, command.size())) {
    return Permission::kCommandDenied;
  }
  const std::vector<std::string_view> arguments(command.begin(), command.end());
  const auto rules = found->rules();
  if (const std::optional<Denial> denial = rules->Check(*spec, arguments)) {
    return denial->reason == Denial::Reason::kCommand ? Permission::kCommandDenied
                                                      : Permission::kKeyDenied;
  }
  const std::vector<UsedKey> keys = UsedKeysOf(*spec, arguments);
  for (const Selector& selector : rules->selectors()) {
    if (selector.AllowsToReadAllKeys() && !selector.Check(*spec, arguments, keys)) {
      return Permission::kGrantedForAllKeys;
    }
  }
  return Permission::kGranted;
}

std::vector<SlowCommand> Service::SlowCommands(std::size_t count) const {
  return node_->clients.slow_log.Newest(count);
}

ResourceUsage Service::MeasureUsage() {
  const ProcessUsage usage = ReadProcessUsage();
  return {.cpu_seconds = usage.user_seconds + usage.system_seconds,
          .resident_bytes = usage.resident_bytes,
          .memory_total_bytes = usage.memory_total_bytes};
}

RequestTotals Service::CountRequests() const {
  std::map<std::string_view, const CommandSpec*> specs;
  for (const CommandSpec* spec : node_->env.commands.commands()) {
    specs[spec->full_name] = spec;
    for (const CommandSpec& subcommand : spec->subcommands)
      specs[subcommand.full_name] = &subcommand;
  }
  RequestTotals totals{.errors = node_->clients.metrics.errors()};
  for (const CommandStats& stats : node_->clients.metrics.ByCommand()) {
    const CommandSpec* const spec = specs[stats.name];  // null: an unknown command
    const auto has = [spec](CommandFlag flag) { return spec != nullptr && Has(spec->flags, flag); };
    const bool may_write = has(CommandFlag::kWrite) || has(CommandFlag::kRunsScripts) ||
                           (spec != nullptr && spec->node.runs_queue);
    RequestTotals::Kind& kind = has(CommandFlag::kReadOnly) ? totals.reads
                                : may_write                 ? totals.writes
                                                            : totals.others;
    kind.calls += stats.calls;
    if (has(CommandFlag::kBlocking)) continue;
    kind.by_duration.resize(kDurationBuckets);
    for (std::size_t i = 0; i < kDurationBuckets; ++i) kind.by_duration[i] += stats.by_duration[i];
  }
  return totals;
}

TrafficByShard Service::TakeTraffic() {
  return node_->clients.load.Take();
}

v1::TrafficReport Service::ReportTraffic() const {
  const Environment& env = node_->env;
  v1::TrafficReport report = node_->clients.traffic.Report(env.Now());
  if (const auto table = node_->routing->router.Table(); !table->shards().empty()) {
    for (v1::KeyTraffic& key : *report.mutable_keys())
      key.set_shard_id(table->ShardOf(Slot(static_cast<std::uint16_t>(key.slot()))).value());
  }
  v1::NodeTraffic& node = *report.add_nodes();
  node.set_node_id(env.options.node.value());
  node.set_calls(report.calls());
  if (env.settings.samples_per_second == 0) node.set_missing("traffic-samples-per-second is 0");
  return report;
}

v1::KeyScan Service::ScanKeys(const v1::KeyScanQuestion& question) {
  return scanner_->Ask(question);
}

std::shared_ptr<IoLane> Service::LaneOf(Executor& executor, const Environment& env) {
  MutexLock lock(mutex_);
  std::shared_ptr<IoLane>& lane = lanes_[&executor];
  if (lane == nullptr) {
    const std::uint64_t session = env.options.first_session + lanes_.size();
    lane = std::make_shared<IoLane>(executor, *env.ports.clock, session);
  }
  return lane;
}

void Service::CountTraffic(std::size_t bytes_in, std::size_t bytes_out) {
  node_->clients.metrics.AddTraffic(bytes_in, bytes_out);
}

void Service::OnCall(NodeId from, std::string request, UniqueFunction<void(std::string)> reply) {
  using enum ForwardReply::Status;
  Result<PeerRequest> decoded = DecodePeerRequest(request);
  if (!decoded) {
    reply(EncodeForwardReply(
        {.status = kRefused, .message = NotApplied(decoded.error().message()).text}));
  } else if (auto* const forwarded = std::get_if<ForwardRequest>(&*decoded)) {
    forwards_->OnRequest(from, request.size(), std::move(*forwarded), std::move(reply));
  } else if (const auto* const poll = std::get_if<EventPoll>(&*decoded)) {
    node_->feeds.OnPoll(from, *poll, std::move(reply));
  } else if (const auto* const question = std::get_if<NodeQuestion>(&*decoded)) {
    if (question->wants_keys) node_->feeds.RecordKeysForOthers();
    NodeAnswer answer = node_->routing->Answer(*question);
    answer.is_adopting_settings =
        !question->settings.empty() && !AdoptSettings(*node_, question->settings);
    auto send = [bytes = EncodeNodeAnswer(answer), reply = std::move(reply)]() mutable {
      reply(std::move(bytes));
    };
    if (question->awaited_index == LogIndex()) return send();
    // The feed calls back under its lock.
    node_->feeds.AwaitMessages(question->awaited_group, question->awaited_index,
                               peer_lane_->Bind(std::move(send)));
  } else if (auto* const read = std::get_if<PinnedRead>(&*decoded)) {
    peer_lane_->Bind(AnswerPinnedRead)(ShardCalls(node_->routing, peer_lane_), std::move(*read),
                                       std::move(reply));
  } else if (const auto* const transaction = std::get_if<TransactionQuestion>(&*decoded)) {
    // Aborting is always safe, and better than holding locks while this node waits for its disk.
    const auto first = node_->routing->router.FindReplica(kFirstDataGroup).group;
    const bool is_stuck =
        first != nullptr && first->impairment() == Impairment::kDiskStall && !first->IsLeader();
    const bool is_open = !is_stuck && node_->routing->transactions.Has(transaction->name);
    reply(EncodeForwardReply({.status = is_open ? kDone : kRefused}));
  } else {
    reply("");
  }
}

void Service::ProposeSystemCommand(std::string command, UniqueFunction<void(Result<Reply>)> done) {
  const Routing& routing = *node_->routing;
  routing.ProposeSystemCommand(routing.SystemGroup(), std::move(command), std::move(done));
}

std::shared_ptr<const DataGroupInfo> Service::InfoOf(GroupId group) const {
  const std::shared_ptr<const RoutingTable> table = node_->routing->router.Table();
  const ShardRoute* const route = table->FindGroup(group);
  return route == nullptr ? nullptr : route->replica.info;
}

void Service::RefreshMetrics() const {
  Metrics& metrics = *node_->env.ports.metrics;
  const MetricLabels labels{{"node_id", fmt::to_string(node_->env.options.node.value())}};
  const auto set = [&](const char* name, const char* help, std::uint64_t value) {
    metrics.GetGauge(name, help, labels).Set(static_cast<double>(value));
  };
  const ProcessUsage usage = ReadProcessUsage();
  const std::uint64_t limit = node_->env.settings.memory_bytes_max.load(std::memory_order_relaxed);
  set("process_resident_memory_bytes", "Memory that the process has from the operating system.",
      usage.resident_bytes);
  set("memory_allocated_bytes", "Memory in use, which maxmemory limits.", usage.allocated_bytes);
  set("memory_limit_bytes", "The lesser of maxmemory and the memory of the machine or container.",
      limit == 0 ? usage.memory_total_bytes : std::min(limit, usage.memory_total_bytes));

  std::uint64_t blocked = 0;
  for (const auto& client : node_->clients.registry.All()) {
    if (client->IsBlocked()) ++blocked;
  }
  std::size_t proposals = 0;
  std::uint64_t queued = 0;
  for (const auto& [group, replica] : node_->routing->router.Replicas()) {
    proposals += replica.gate->bytes_in_flight();
    queued += replica.info->waiting_clients.load(std::memory_order_relaxed);
  }
  GetMemoryGauge(metrics, labels, "proposals").Set(static_cast<double>(proposals));
  set("client_connections_blocked", "Clients that wait in a blocking command.", blocked);
  set("shard_blocked_clients", "Blocked clients of all nodes in the replicas of this node.",
      queued);
  set("storage_snapshot_failed", "1 while the last attempt to take a snapshot has failed, else 0.",
      node_->env.ports.snapshots != nullptr &&
          node_->env.ports.snapshots->status().has_last_failed);
}

void Service::ReleaseBlockedClients() {
  node_->feeds.Leave();
}

void Service::StopAccepting() {
  node_->env.stopping.store(true, std::memory_order_release);
  node_->clients.running_script.StopAll();
  ReleaseBlockedClients();
  for (const auto& [group, replica] : node_->routing->router.Replicas()) {
    replica.expiry->Stop();
    replica.comparer->Stop();
  }
}

bool Service::IsAboveMaxMemory() const {
  return node_->env.settings.IsOutOfMemory();
}

bool Service::IsIdle() const {
  return node_->clients.metrics.in_flight() == 0 && forwards_->in_flight() == 0 &&
         !coordinator_->is_busy() && !bundler_->is_busy();
}

}  // namespace seshat
