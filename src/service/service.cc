#include "seshat/service/service.h"

#include <fmt/format.h>

#include <functional>
#include <ranges>
#include <utility>
#include <vector>

#include "connection/client_connection.h"
#include "credential_sync.h"
#include "cross_shard/shard_transaction.h"
#include "cross_shard/shard_upkeep.h"
#include "events/event_feeds.h"
#include "handlers/config_report.h"
#include "routing/forward_receiver.h"
#include "routing/io_lane.h"
#include "routing/node_survey.h"
#include "scripts/remote_scripts.h"
#include "service_context.h"
#include "seshat/base/check.h"
#include "seshat/cluster/system_state_machine.h"
#include "seshat/replica/outcome_replies.h"
#include "seshat/replica/proposal_batch.h"
#include "seshat/resp/reply_decoder.h"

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

Result<Reply> ToResult(CommandOutcome outcome) {
  switch (outcome.kind) {
    case CommandOutcome::Kind::kApplied:
      return std::move(outcome.reply);
    case CommandOutcome::Kind::kOutcomeUnknown:
      return MakeError(ErrorCode::kOutcomeUnknown, outcome.error.message());
    default:
      return MakeError(ErrorCode::kUnavailable, outcome.error.message());
  }
}

Result<Reply> ToResult(Result<std::string> answer) {
  if (!answer) return std::unexpected(std::move(answer).error());
  Result<ForwardReply> reply = DecodeForwardReply(*answer);
  if (!reply) return MakeError(ErrorCode::kOutcomeUnknown, reply.error().message());
  switch (reply->status) {
    case ForwardReply::Status::kNotLeader:
      return MakeError(ErrorCode::kUnavailable, "the node asked does not lead the system group");
    case ForwardReply::Status::kRefused:
    case ForwardReply::Status::kBusy:
      return MakeError(ErrorCode::kUnavailable, reply->message);
    case ForwardReply::Status::kOutcomeUnknown:
      return MakeError(ErrorCode::kOutcomeUnknown, reply->message);
    case ForwardReply::Status::kDone:
      break;
  }
  if (reply->replies.size() != 1) {
    return MakeError(ErrorCode::kOutcomeUnknown, "the leader's answer has no reply in it");
  }
  RespDecoder decoder;
  decoder.Feed(reply->replies.front());
  Result<std::optional<Reply>> only = decoder.Next();
  if (!only || !only->has_value()) {
    return MakeError(ErrorCode::kOutcomeUnknown, "the leader's reply does not decode");
  }
  return **std::move(only);
}

// For the rates in INFO and for maxmemory, as long as the service lives.
void TakeSamples(const std::shared_ptr<ServiceContext>& context) {
  const MonotonicTime now = context->ports.clock->Now();
  context->metrics.Sample(now);
  for (const auto& [group, replica] : context->router.Replicas()) {
    replica.gate->LookAfterScripts();
  }
  context->feeds->Tick();
  if (context->settings.memory_bytes_max.load(std::memory_order_relaxed) != 0) {
    context->settings.MeasureMemory();
  }
  context->ports.background->PostAt(now + RequestMetrics::kSampleInterval,
                                    [weak = std::weak_ptr(context)] {
                                      if (const auto alive = weak.lock()) TakeSamples(alive);
                                    });
}

ReleaseShards ReleaseOf(const ShardCalls& calls, const std::shared_ptr<ShardTransaction>& locks) {
  return [calls, locks](UniqueFunction<void(Status)> released) {
    calls.lane().Push([locks, released = std::move(released)]() mutable {
      locks->Commit({}, [released = std::move(released)](const Reply& reply) mutable {
        released(reply.IsError() ? MakeError(ErrorCode::kUnavailable, reply.text) : Status());
      });
    });
  };
}

}  // namespace

Service::Service(const ServiceOptions& options, const ServicePorts& ports)
    : context_(std::make_shared<ServiceContext>(options, ports)) {
  SESHAT_CHECK_MSG(ports.store != nullptr && ports.transport != nullptr &&
                       ports.groups != nullptr && ports.fatal != nullptr &&
                       ports.background != nullptr && ports.scripts != nullptr &&
                       !ports.read_pool.empty(),
                   "every port of ServicePorts but snapshots and the functions must be set");
  context_->ReadUsers(kFirstDataGroup);  // before anybody connects
  context_->feeds = std::make_shared<EventFeeds>(context_, LaneOf(*ports.background));
  context_->survey = std::make_shared<NodeSurvey>();
  context_->remote_scripts = std::make_shared<RemoteScripts>(context_);
  TakeSamples(context_);
  forwards_ = std::make_shared<ForwardReceiver>(
      context_, LaneOf(ports.peers != nullptr ? *ports.peers : *ports.background));
  upkeep_ = std::make_shared<ShardUpkeep>(
      ShardCalls(context_, LaneOf(*ports.background)),
      [this](std::string command, UniqueFunction<void(Result<Reply>)> done) {
        ProposeSystemCommand(std::move(command), std::move(done));
      });
  upkeep_->Start();
  credentials_ = std::make_shared<CredentialSync>(ShardCalls(context_, LaneOf(*ports.background)));
}

Service::~Service() {
  for (const auto& [group, replica] : context_->router.Replicas()) replica.gate->Clear();
  MutexLock lock(mutex_);
  for (auto& [executor, lane] : lanes_) lane->Clear();
}

void Service::AddDataGroup(GroupId group, std::shared_ptr<GroupDriver> driver,
                           std::shared_ptr<DataGroupInfo> info) {
  AddDataGroup(group, MakeShardGroup(std::move(driver)), std::move(info));
}

void Service::AddDataGroup(GroupId id, std::shared_ptr<ShardGroup> group,
                           std::shared_ptr<DataGroupInfo> info) {
  const ServicePorts& ports = context_->ports;
  auto gate = std::make_shared<ProposalGate>(*context_, id, group, info->limits, *ports.scripts);
  const auto propose = std::bind_front(&ProposalGate::ProposeInternal, gate);
  auto expiry = std::make_shared<ExpiryDriver>(id, group, info,
                                               ExpiryPorts{.clock = ports.clock,
                                                           .store = ports.store,
                                                           .background = ports.background,
                                                           .fatal = ports.fatal,
                                                           .propose = propose});
  auto comparer = std::make_shared<StateComparer>(
      context_->options.node, id, group, info, context_->options.state_comparison_interval,
      StateComparerPorts{.clock = ports.clock,
                         .background = ports.background,
                         .propose = propose,
                         .report = [this](const StateReport& report) {
                           ProposeSystemCommand(EncodeReportState(report),
                                                [](const Result<Reply>&) {});
                         }});
  context_->router.AddReplica(id, {.group = std::move(group),
                                   .info = std::move(info),
                                   .expiry = expiry,
                                   .comparer = comparer,
                                   .gate = std::move(gate)});
  context_->feeds->Refresh();
  context_->ReadUsers(id);  // what was applied before nobody was told
  if (id == kFirstDataGroup) credentials_->Start();
  expiry->Start();
  comparer->Start();
}

void Service::RemoveDataGroup(GroupId group) {
  const GroupReplica replica = context_->router.RemoveReplica(group);
  if (replica.group == nullptr) return;
  replica.info->hints.Close();
  replica.expiry->Stop();
  replica.comparer->Stop();
}

void Service::NoteLeader(GroupId group, NodeId leader) {
  context_->router.NoteLeader(group, leader);
}

void Service::HoldShards(UniqueFunction<void(Result<std::vector<HeldShard>>, ReleaseShards)> held) {
  if (!context_->ports.cluster->Get()->IsBootstrapped()) {
    return held(MakeError(ErrorCode::kUnavailable, kNoClusterState), nullptr);
  }
  const ShardCalls calls(context_, LaneOf(*context_->ports.background));
  auto on_held = [calls, held = std::move(held)](
                     const Reply& reply, const std::shared_ptr<ShardTransaction>& locks) mutable {
    if (reply.IsError()) return held(MakeError(ErrorCode::kUnavailable, reply.text), nullptr);
    std::vector<HeldShard> shards;
    for (const auto& [group, fetched] : locks->fetched()) {
      shards.push_back({group, SlotSet::Decode(fetched.foreign_slots())->Complement(),
                        LogIndex(fetched.index())});
    }
    held(std::move(shards), ReleaseOf(calls, locks));
  };
  calls.lane().Push([calls, on_held = std::move(on_held)]() mutable {
    HoldAllShards(calls, std::move(on_held));
  });
}

Status Service::SetParameters(const std::map<std::string, std::string>& parameters) {
  if (parameters.empty()) return {};
  std::vector<std::string_view> arguments{"config", "set"};
  // Some have an older name, too, which comes later in the alphabet: the last one counts.
  for (const auto& [name, value] : parameters | std::views::reverse) {
    arguments.insert(arguments.end(), {name, value});
  }
  const Reply reply = ExecuteConfigSet(arguments, *context_);
  if (reply.IsError()) return MakeError(ErrorCode::kInvalidArgument, reply.text);
  context_->settings.ForgetChanges();
  return {};
}

std::unique_ptr<RequestHandler> Service::Accept(const PeerAddress& peer, ReplySink& sink,
                                                Executor& executor, std::string& refusal) {
  const ServiceOptions& options = context_->options;
  // Whether protected mode applies depends on the users.
  if (options.protected_mode && !peer.is_loopback && !options.default_user_recovery &&
      !HasLoadedUsers()) {
    refusal = NotApplied(kUsersNotLoaded).text;
    return nullptr;
  }
  const bool has_password = !context_->users.default_user()->rules()->needs_no_password();
  if (options.protected_mode && !has_password && !peer.is_loopback) {
    refusal = kProtectedMode;
    return nullptr;
  }
  std::shared_ptr<ClientRecord> record = context_->clients.Add(peer, context_->ports.clock->Now());
  if (record == nullptr) {
    refusal = "ERR max number of clients reached";
    return nullptr;
  }
  return std::make_unique<ClientConnection>(context_, LaneOf(executor), std::move(record), sink);
}

bool Service::HasLoadedUsers() const {
  return context_->users.IsLoaded();
}

std::shared_ptr<IoLane> Service::LaneOf(Executor& executor) {
  MutexLock lock(mutex_);
  std::shared_ptr<IoLane>& lane = lanes_[&executor];
  if (lane == nullptr) {
    const std::uint64_t session = context_->options.first_session + lanes_.size();
    lane = std::make_shared<IoLane>(executor, *context_->ports.clock, session);
  }
  return lane;
}

void Service::CountTraffic(std::size_t bytes_in, std::size_t bytes_out) {
  context_->metrics.AddTraffic(bytes_in, bytes_out);
}

void Service::OnCall(NodeId from, std::string request, UniqueFunction<void(std::string)> reply) {
  if (IsPeerQuestion(request)) return context_->feeds->OnQuestion(from, request, std::move(reply));
  forwards_->OnCall(from, std::move(request), std::move(reply));
}

void Service::ProposeSystemCommand(std::string command, UniqueFunction<void(Result<Reply>)> done) {
  std::shared_ptr<GroupDriver> driver = context_->ports.groups->Find(kSystemGroup);
  ProposeSystemCommand(driver == nullptr ? nullptr : MakeShardGroup(std::move(driver)),
                       std::move(command), std::move(done));
}

void Service::ProposeSystemCommand(std::shared_ptr<ShardGroup> group, std::string command,
                                   UniqueFunction<void(Result<Reply>)> done) {
  if (group == nullptr) {
    return done(MakeError(ErrorCode::kUnavailable, "the system group has not started"));
  }
  if (group->IsLeader()) {
    std::vector<std::string> commands;
    commands.push_back(std::move(command));
    return ProposeBatch(*group, std::move(commands), TraceContext(),
                        [done = std::move(done)](std::vector<CommandOutcome> outcomes) mutable {
                          done(ToResult(std::move(outcomes.front())));
                        });
  }
  const NodeId leader = group->Leader();
  if (leader == kNoNode || leader == context_->options.node) {
    return done(MakeError(ErrorCode::kUnavailable, "the system group has no leader"));
  }
  const Duration timeout = context_->options.leaderless_wait;
  const ForwardRequest request{.group = kSystemGroup,
                               .commands = {{std::move(command)}},
                               .version = RespVersion::kResp3,
                               .user = "",
                               .time_left = timeout,
                               .request_id = context_->last_request_id.fetch_add(1) + 1};
  context_->ports.transport->Call(leader, CallKind::kForward, EncodeForwardRequest(request),
                                  context_->ports.clock->Now() + timeout,
                                  [done = std::move(done)](Result<std::string> answer) mutable {
                                    done(ToResult(std::move(answer)));
                                  });
}

std::shared_ptr<const DataGroupInfo> Service::InfoOf(GroupId group) const {
  const std::shared_ptr<const RoutingTable> table = context_->router.Table();
  const ShardRoute* const route = table->FindGroup(group);
  return route == nullptr ? nullptr : route->replica.info;
}

void Service::RefreshMetrics() const {
  Metrics& metrics = *context_->ports.metrics;
  const MetricLabels labels{{"node_id", fmt::to_string(context_->options.node.value())}};
  const auto set = [&](const char* name, const char* help, std::uint64_t value) {
    metrics.GetGauge(name, help, labels).Set(static_cast<double>(value));
  };
  const ProcessUsage usage = ReadProcessUsage();
  const std::uint64_t limit = context_->settings.memory_bytes_max.load(std::memory_order_relaxed);
  set("process_resident_memory_bytes", "Memory that the process has from the operating system.",
      usage.resident_bytes);
  set("memory_allocated_bytes", "Memory in use, which maxmemory limits.", usage.allocated_bytes);
  set("memory_limit_bytes", "maxmemory; without it the memory of the machine or container.",
      limit == 0 ? usage.memory_total_bytes : limit);

  std::uint64_t blocked = 0;
  for (const auto& client : context_->clients.All()) {
    if (client->is_waiting.load(std::memory_order_relaxed)) ++blocked;
  }
  std::size_t proposals = 0;
  std::uint64_t queued = 0;
  for (const auto& [group, replica] : context_->router.Replicas()) {
    proposals += replica.gate->bytes_in_flight();
    queued += replica.info->waiting_clients.load(std::memory_order_relaxed);
  }
  GetMemoryGauge(metrics, labels, "proposals").Set(static_cast<double>(proposals));
  set("client_connections_blocked", "Clients that wait in a blocking command.", blocked);
  set("shard_blocked_clients", "Blocked clients of all nodes in the replicas of this node.",
      queued);
  set("storage_snapshot_failed", "1 while the last attempt to take a snapshot has failed, else 0.",
      context_->ports.snapshots != nullptr && context_->ports.snapshots->status().has_last_failed);
}

void Service::ReleaseBlockedClients() {
  context_->feeds->Leave();
}

void Service::StopAccepting() {
  context_->stopping.store(true, std::memory_order_release);
  context_->running_script.StopAll();
  ReleaseBlockedClients();
  for (const auto& [group, replica] : context_->router.Replicas()) {
    replica.expiry->Stop();
    replica.comparer->Stop();
  }
}

bool Service::IsIdle() const {
  return context_->metrics.in_flight() == 0 && forwards_->in_flight() == 0;
}

}  // namespace seshat
