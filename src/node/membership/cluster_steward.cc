#include "membership/cluster_steward.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>

#include "seshat/base/size_limits.h"
#include "seshat/cluster/system_state_machine.h"
#include "seshat/node/data_directory.h"
#include "seshat/service/memory_limit.h"
#include "seshat/telemetry/log.h"

namespace seshat {
namespace {

constexpr Duration kRoundInterval = std::chrono::milliseconds(50);
constexpr Duration kProgressInterval = std::chrono::seconds(5);
constexpr Duration kMeasureInterval = std::chrono::seconds(2);
constexpr Duration kProposeRetry = std::chrono::milliseconds(500);

std::vector<NodeId> NodesOf(const std::vector<FoundingMember>& members) {
  std::vector<NodeId> nodes;
  for (const FoundingMember& member : members) nodes.push_back(member.node);
  return nodes;
}

std::uint64_t CommandBytesMax(const NodeLimits& limits) {
  if (limits.command_bytes_max != 0) return limits.command_bytes_max;
  return std::max<std::uint64_t>(kCommandBytesFloor, MemoryLimit() / 3);
}

}  // namespace

ClusterSteward::ClusterSteward(const NodeConfig& config, NodeIdentity identity,
                               const StewardPorts& ports,
                               std::function<void(const Error&)> on_failure)
    : config_(config),
      ports_(ports),
      on_failure_(std::move(on_failure)),
      command_bytes_max_(CommandBytesMax(config.limits)),
      identity_(std::move(identity)),
      dialer_(
          config.node_id, config.initial_members,
          [this](NodeId peer, const std::string& address) {
            ports_.transport->SetPeer(peer, PeerAddressOf(address));
          },
          [transport = ports.transport](NodeId peer) { transport->RemovePeer(peer); },
          [transport = ports.transport](NodeId peer) { return transport->Connected(peer); }),
      progress_logged_at_(ports.clock->Now()),
      last_round_ns_(ports.clock->Now().since_boot.count()),
      executor_("steward", *ports.clock) {
  if (!config.join) return;
  const std::string member = PeerAddressOf(config.join->ToString());
  joining_.emplace(
      member,
      [transport = ports.transport, member](std::string request, MonotonicTime deadline,
                                            UniqueFunction<void(Result<std::string>)> done) {
        transport->AskToJoin(member, std::move(request), deadline, std::move(done));
      },
      executor_, *ports.clock);
}

std::string ClusterSteward::PeerAddressOf(const std::string& internal_address) const {
  const Result<Endpoint> address = ParseEndpoint(internal_address);
  return address ? config_.PeerAddressOf(*address).ToString() : internal_address;
}

ClusterSteward::~ClusterSteward() {
  Stop();
}

void ClusterSteward::Start() {
  replicas_.emplace(
      ReplicaStewardOptions{
          .node = config_.node_id,
          .catch_up_max = std::chrono::milliseconds(config_.election_timeout_min_ms)},
      ReplicaStewardPorts{.clock = ports_.clock,
                          .executor = &executor_,
                          .log = &ports_.engine->log(),
                          .groups = &ports_.groups->registry(),
                          .cluster = ports_.cluster,
                          .service = ports_.service,
                          .open = std::bind_front(&GroupHost::OpenDataGroup, ports_.groups),
                          .on_closed = std::bind_front(&GroupHost::OnClosed, ports_.groups),
                          .log_of_shards = LogOfShard});
  executor_.Post([this] { Round(); });
}

void ClusterSteward::Stop() {
  is_stopping_ = true;
  executor_.Stop();
}

std::vector<std::string> ClusterSteward::Obstacles() const {
  const MutexLock lock(mutex_);
  if (obstacles_.empty() && !ports_.service->HasLoadedUsers())
    return {"loading the cluster's users"};
  return obstacles_;
}

MonotonicTime ClusterSteward::LastRound() const {
  return {std::chrono::nanoseconds(last_round_ns_.load())};
}

void ClusterSteward::Round() {
  if (is_stopping_ || has_failed_) return;
  const std::shared_ptr<const ClusterState> state = ports_.cluster->Get();
  dialer_.Update(*state, ports_.admission->Announced(*state), ports_.clock->Now());
  // Before a group opens, so that no write is let through to a disk that was full at the start.
  const MonotonicTime now = ports_.clock->Now();
  if (now - measured_at_ >= kMeasureInterval) {
    measured_at_ = now;
    ports_.service->RefreshMetrics();
    ports_.engine->AgeRowCaches();
    MeasureDisk();
  }
  if (Status advanced = Advance(); !advanced) {
    has_failed_ = true;
    SetObstacles({advanced.error().message()});
    on_failure_(advanced.error());
    return;
  }
  ReportRepeats();
  last_round_ns_ = ports_.clock->Now().since_boot.count();
  executor_.PostAt(ports_.clock->Now() + kRoundInterval, [this] { Round(); });
}

Status ClusterSteward::Advance() {
  if (!has_system_group_) {
    const Result<bool> may_open = MayOpenSystemGroup();
    if (!may_open) return std::unexpected(may_open.error());
    if (!*may_open) return {};
    if (Status opened = OpenSystemGroup(); !opened) return opened;
  }
  const std::shared_ptr<const ClusterState> state = ports_.cluster->Get();
  if (!state->IsBootstrapped()) return AwaitState();
  if (Status adopted = AdoptClusterId(state->cluster_id); !adopted) return adopted;
  if (Status stays = CheckNotRemoved(*state); !stays) return stays;
  if (Status allowed = CheckLevel(*state); !allowed) return allowed;
  if (Status kept = replicas_->Round(); !kept) return kept;
  RegisterIfNeeded(*state);
  RaiseLevelIfSupported(*state);
  CompareWithJoin();
  return {};
}

Result<bool> ClusterSteward::MayOpenSystemGroup() {
  if (!ports_.engine->log().Groups().empty()) return true;
  if (joining_) return HasJoined();
  if (WasAboutToJoin()) return false;
  Result<bool> met = HasMetFounders();
  if (met && *met) {
    Log(LogLevel::kInfo, "node", "every founding member is here: starting the system group");
  }
  return met;
}

Status ClusterSteward::OpenSystemGroup() {
  Status opened = ports_.groups->OpenSystemGroup(
      NodesOf(config_.FoundingMembers()), *ports_.cluster, [this](const StateVerdict& verdict) {
        executor_.Post([this, verdict] { OnStateVerdict(verdict); });
      });
  has_system_group_ = opened.has_value();
  return opened;
}

Status ClusterSteward::AwaitState() {
  if (joining_) {
    // Once more after a restart: this node has to know where the members are, to answer their
    // leader.
    const Result<bool> joined = HasJoined();
    if (!joined) return std::unexpected(joined.error());
    if (*joined) Report({"waiting for the cluster's leader to send its state"});
    return {};
  }
  if (WasAboutToJoin()) return {};
  SetObstacles({"the cluster is being founded"});
  if (ports_.groups->registry().Find(kSystemGroup)->view().is_leader) ProposeCluster();
  return {};
}

// Without the cluster's state, only who joins has its id: founders get both at once.
bool ClusterSteward::WasAboutToJoin() {
  if (identity_.cluster_id.empty()) return false;
  Report(
      {"this node was about to join a cluster and knows nobody in it: start it with join "
       "(--join H:P)"});
  return true;
}

Result<bool> ClusterSteward::HasJoined() {
  if (has_joined_) return true;
  const Result<std::optional<JoinReply>> reply = joining_->Round(OwnEntry());
  if (!reply) return std::unexpected(reply.error());
  if (!*reply) {
    Report({fmt::format("waiting to be let into the cluster of {}: {}", config_.join->ToString(),
                        joining_->problem().empty() ? "no answer yet" : joining_->problem())});
    return false;
  }
  if (Status adopted = AdoptClusterId((*reply)->cluster_id); !adopted) {
    return std::unexpected(adopted.error());
  }
  std::vector<FoundingMember> members;
  for (const ClusterMember& member : (*reply)->members) {
    const Result<Endpoint> address = ParseEndpoint(member.internal_address);
    if (address) members.push_back({member.id, *address});
  }
  dialer_.Configure(std::move(members));
  has_joined_ = true;
  Log(LogLevel::kInfo, "node", "a member let this node in: its data will come from the leader");
  return true;
}

void ClusterSteward::CompareWithJoin() {
  if (!joining_ || has_joined_ || has_compared_) return;
  const Result<std::optional<JoinReply>> reply = joining_->Round(OwnEntry());
  has_compared_ = !reply || *reply || !joining_->problem().empty();
  if (reply) return;
  Log(LogLevel::kWarn, "node",
      "this node is part of a cluster, and stays in it: who is asked to let it join refuses it",
      {{"why", reply.error().message()}});
}

Result<bool> ClusterSteward::HasMetFounders() {
  std::vector<std::string> missing;
  for (const FoundingMember& member : config_.FoundingMembers()) {
    if (member.node == config_.node_id || founders_met_.contains(member.node)) continue;
    if (ports_.transport->Connected(member.node)) {
      founders_met_.insert(member.node);
      continue;
    }
    const std::string why = ports_.transport->LastError(member.node);
    const std::string cluster_id = ports_.admission->ClusterIdOf(member.node);
    if (!cluster_id.empty() && IsWipedDiskRefusal(why)) {
      return MakeError(ErrorCode::kFailedPrecondition,
                       fmt::format("data_dir = \"{}\" is empty, but node {} at {} already belongs "
                                   "to cluster {} and knows this node with other data: {}",
                                   config_.data_dir, member.node.value(),
                                   member.internal_address.ToString(), ToHex(cluster_id), why));
    }
    // The transport's reason begins with the address.
    missing.push_back(fmt::format("waiting for founding member {}: {}", member.node.value(),
                                  why.empty() ? member.internal_address.ToString() : why));
  }
  const bool has_met_all = missing.empty();
  if (!has_met_all) Report(std::move(missing));  // else the next step says what is missing
  return has_met_all;
}

void ClusterSteward::Report(std::vector<std::string> obstacles) {
  const MonotonicTime now = ports_.clock->Now();
  if (now - progress_logged_at_ >= kProgressInterval) {
    progress_logged_at_ = now;
    for (const std::string& line : obstacles) Log(LogLevel::kInfo, "node", line);
  }
  SetObstacles(std::move(obstacles));
}

Status ClusterSteward::AdoptClusterId(const std::string& cluster_id) {
  if (identity_.cluster_id == cluster_id) return {};
  if (!identity_.cluster_id.empty()) {
    return MakeError(ErrorCode::kCorruption,
                     fmt::format("data_dir = \"{}\": IDENTITY says cluster {}, the database says "
                                 "cluster {}: files of two clusters are mixed",
                                 config_.data_dir, ToHex(identity_.cluster_id), ToHex(cluster_id)));
  }
  NodeIdentity adopted = identity_;
  adopted.cluster_id = cluster_id;
  if (Status written = WriteIdentity(config_.data_dir, adopted); !written) return written;
  identity_ = adopted;
  ports_.transport->SetIdentity(DescribeSelf(config_, identity_));
  ports_.admission->SetClusterId(cluster_id);
  Log(LogLevel::kInfo, "node", "part of a cluster", {{"cluster_id", ToHex(cluster_id)}});
  return {};
}

// By what it has applied itself, or, as nobody sends it anything any more, by what it is told when
// it knocks.
Status ClusterSteward::CheckNotRemoved(const ClusterState& state) const {
  bool is_removed = state.WasRemoved(config_.node_id);
  for (const ClusterMember& member : state.members) {
    is_removed = is_removed || IsRemovalRefusal(ports_.transport->LastError(member.id));
  }
  if (!is_removed) return {};
  return MakeError(
      ErrorCode::kFailedPrecondition,
      fmt::format("node {} was removed from this cluster; data_dir = \"{}\" may be given up, and a "
                  "node on this machine joins again with an empty one and a new id",
                  config_.node_id.value(), config_.data_dir));
}

void ClusterSteward::OnStateVerdict(const StateVerdict& verdict) {
  if (is_stopping_ || has_failed_) return;
  MetricLabels labels{{"node_id", fmt::to_string(config_.node_id.value())},
                      {"shard", fmt::to_string(verdict.group.value())}};
  if (verdict.kind == StateVerdict::Kind::kEqual) {
    return ports_.metrics
        ->GetCounter("state_comparisons_total",
                     "Comparisons that found the state of all replicas equal.", labels)
        .Increment();
  }
  const std::string replica = verdict.node == kNoNode ? "?" : fmt::to_string(verdict.node.value());
  labels.emplace_back("replica", replica);
  ports_.metrics
      ->GetCounter("state_mismatches_total",
                   "Replicas found to differ from a majority; \"?\": no majority agrees.", labels)
      .Increment();
  Log(LogLevel::kError, "node", "replicas differ in their state",
      {{"index", verdict.index.value()}, {"replica", replica}}, {.group = verdict.group});
  if (verdict.node == config_.node_id) Quarantine(verdict);
}

void ClusterSteward::Quarantine(const StateVerdict& verdict) {
  identity_.quarantine = fmt::format(
      "its state of group {} differed from that of a majority of the replicas at index {}",
      verdict.group.value(), verdict.index.value());
  has_failed_ = true;
  SetObstacles({identity_.quarantine});
  const Error why(ErrorCode::kCorruption, fmt::format("data_dir = \"{}\" is put in quarantine: {}",
                                                      config_.data_dir, identity_.quarantine));
  if (Status written = WriteIdentity(config_.data_dir, identity_); !written) {
    Log(LogLevel::kError, "node", written.error().message());
  }
  ports_.fatal->StopNode(why);
}

void ClusterSteward::ProposeCluster() {
  std::vector<ClusterMember> members;
  for (const FoundingMember& founder : config_.FoundingMembers()) {
    ClusterMember member;
    member.id = founder.node;
    member.internal_address = founder.internal_address.ToString();
    member.feature_level_max = ports_.admission->LevelOf(founder.node);
    if (founder.node == config_.node_id) member = OwnEntry();
    members.push_back(std::move(member));
  }
  const ReplicatedLimits limits{.key_bytes_max = config_.limits.key_bytes_max,
                                .value_bytes_max = config_.limits.value_bytes_max};
  Propose("found the cluster",
          EncodeBootstrapCluster(InitialClusterState(NewClusterId(*ports_.rng), members, limits)));
}

void ClusterSteward::RegisterIfNeeded(const ClusterState& state) {
  ClusterMember own = OwnEntry();
  // An older release would drop the field, and its membership row would differ.
  if (state.feature_level >= kFeatureLevelBounded) own.command_bytes_max = command_bytes_max_;
  const ClusterMember* const known = state.FindMember(config_.node_id);
  if (known != nullptr) {
    own.is_leaving = known->is_leaving;
    own.replaces = known->replaces;
  }
  if (known != nullptr && *known == own) {
    SetObstacles({});
    return;
  }
  Propose("register this node", EncodeRegisterNode(own));
  // A budget that is not registered yet does not make the node unready.
  if (known != nullptr) own.command_bytes_max = known->command_bytes_max;
  if (known != nullptr && *known == own) return;
  SetObstacles({"the cluster does not know this node's addresses yet"});
}

Status ClusterSteward::CheckLevel(const ClusterState& state) const {
  if (state.feature_level.value() <= config_.feature_level_max) return {};
  return MakeError(
      ErrorCode::kFailedPrecondition,
      fmt::format("feature_level_max = {}, but the cluster is already at feature level {}, "
                  "which cannot be lowered: remove the setting",
                  config_.feature_level_max, state.feature_level.value()));
}

void ClusterSteward::RaiseLevelIfSupported(const ClusterState& state) {
  const FeatureLevel level = state.SupportedLevel();
  if (level <= state.feature_level || level < kFeatureLevelBounded) return;
  if (level.value() > config_.feature_level_max) return;
  if (!ports_.groups->registry().Find(kSystemGroup)->view().is_leader) return;
  // A member may have been downgraded since it registered.
  for (const ClusterMember& member : state.members) {
    if (member.id == config_.node_id) continue;
    if (!ports_.transport->Connected(member.id) || ports_.admission->LevelOf(member.id) < level)
      return;
  }
  Propose("raise the feature level", EncodeRaiseFeatureLevel(level));
}

void ClusterSteward::Propose(std::string what, std::string command) {
  if (is_proposing_ || ports_.clock->Now() < propose_not_before_) return;
  is_proposing_ = true;
  ports_.service->ProposeSystemCommand(
      std::move(command), [this, what = std::move(what)](Result<Reply> reply) mutable {
        std::string refusal;
        if (!reply) {
          refusal = reply.error().message();
        } else if (reply->IsError()) {
          refusal = reply->text;
        }
        executor_.Post([this, what = std::move(what), refusal = std::move(refusal)] {
          is_proposing_ = false;
          if (refusal.empty()) return;
          propose_not_before_ = ports_.clock->Now() + kProposeRetry;
          Log(LogLevel::kWarn, "node", "cannot " + what + " yet", {{"why", refusal}});
        });
      });
}

void ClusterSteward::MeasureDisk() {
  ports_.engine->RefreshMetrics();
  const Result<DiskSpace> space = ports_.engine->MeasureDisk();
  if (!space) {
    Log(LogLevel::kWarn, "storage", "cannot measure the free space",
        {{"why", space.error().message()}});
    return;
  }
  ports_.metrics
      ->GetGauge("storage_disk_free_min_bytes", "With less free space writes are refused.",
                 {{"node_id", fmt::to_string(config_.node_id.value())}})
      .Set(static_cast<double>(ports_.disk->Needed(*space)));
  // Best effort: without the reserve a start on a full disk has to wait for room.
  if (ports_.disk->CanSpare(ports_.engine->ReserveBytes(), *space)) {
    [[maybe_unused]] const Status kept = ports_.engine->KeepReserve();
  }
  if (!ports_.disk->Update(*space)) return;
  if (const std::optional<std::string> refusal = ports_.disk->Refusal()) {
    Log(LogLevel::kError, "storage", "writes are refused: " + *refusal);
  } else {
    Log(LogLevel::kInfo, "storage", "writes are accepted again");
  }
}

ClusterMember ClusterSteward::OwnEntry() const {
  ClusterMember own;
  own.id = config_.node_id;
  own.store_id = identity_.store_id;
  own.client_address = config_.AdvertisedClient().ToString();
  own.internal_address = config_.AdvertisedInternal().ToString();
  own.admin_address = config_.AdvertisedAdmin().ToString();
  own.feature_level_max = FeatureLevel(static_cast<std::uint32_t>(config_.feature_level_max));
  return own;
}

void ClusterSteward::SetObstacles(std::vector<std::string> obstacles) {
  const MutexLock lock(mutex_);
  obstacles_ = std::move(obstacles);
}

}  // namespace seshat
