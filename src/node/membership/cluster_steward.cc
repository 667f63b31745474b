#include "membership/cluster_steward.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>

#include "seshat/base/byte_text.h"
#include "seshat/base/size_limits.h"
#include "seshat/base/try.h"
#include "seshat/clients/memory_limit.h"
#include "seshat/cluster/system_state_machine.h"
#include "seshat/ports/periodic_task.h"
#include "seshat/raft/group_preload.h"
#include "seshat/runtime/data_directory.h"
#include "seshat/telemetry/log.h"

namespace seshat {
namespace {

constexpr Duration kRoundInterval = std::chrono::milliseconds(50);
// Once the node has its part in the cluster, and the cluster's state has not changed for a while.
constexpr Duration kSettledRoundInterval = std::chrono::milliseconds(250);
constexpr Duration kSettlingTime = std::chrono::seconds(3);
constexpr Duration kProgressInterval = std::chrono::seconds(5);
constexpr Duration kHousekeepingInterval = std::chrono::seconds(2);
constexpr Duration kProposeRetry = std::chrono::milliseconds(500);
// Longer than a stopping node waits for its clients. A node of an older release does not stop by
// itself, so its removal takes this long.
constexpr Duration kStopWaitMax = std::chrono::seconds(15);

std::uint64_t CommandBytesMax(const NodeLimits& limits) {
  if (limits.command_bytes_max != 0) return limits.command_bytes_max;
  return std::max<std::uint64_t>(kCommandBytesFloor, MemoryLimit() / 3);
}

void WarnOfIgnoredLimits(const NodeConfig& config, const ReplicatedLimits& fixed) {
  const auto compare = [&](const char* name, std::uint64_t given, std::uint64_t cluster) {
    if (given == cluster || !config.given_fields.contains(name)) return;
    Log(LogLevel::kWarn, "node", "ignored a limit that was fixed at bootstrap",
        {{"setting", name}, {"given", given}, {"cluster", cluster}});
  };
  compare("limits.key_bytes_max", config.limits.key_bytes_max, fixed.key_bytes_max);
  compare("limits.value_bytes_max", config.limits.value_bytes_max, fixed.value_bytes_max);
}

Error OtherCluster(const NodeConfig& config, std::string_view setting, std::string_view why) {
  return {ErrorCode::kFailedPrecondition,
          fmt::format("data_dir = \"{0}\" belongs to another cluster than {1} describes: {2}. To "
                      "keep this data, remove {1}. To become a member of the other cluster, use an "
                      "empty data_dir; `seshat export` and `seshat import` can copy the keys",
                      config.data_dir, setting, why)};
}

// Addresses may change, and a restored cluster has another bootstrap hash, so only ids can tell.
Status CompareWithSettings(const NodeConfig& config, const ClusterState& state) {
  for (const FoundingMember& member : config.initial_members) {
    if (state.FindMember(member.node) != nullptr || state.WasRemoved(member.node)) continue;
    return std::unexpected(OtherCluster(
        config, "initial_members", fmt::format("it has never had node {}", member.node.value())));
  }
  if (!config.join || state.members.size() > 1 || !state.removed.empty()) return {};
  return std::unexpected(OtherCluster(config, "join", "it has never had a second node"));
}

// A call from this node has no connection that would break if it is dropped.
struct OwedReply {
  ~OwedReply() {
    if (reply) reply(EncodePreloadReply(MakeError(ErrorCode::kUnavailable, "it is not running")));
  }
  UniqueFunction<void(std::string)> reply;
};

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
          [transport = ports.transport](NodeId peer) {
            // A relayed link says nothing about the address that was dialed.
            return transport->Connected(peer) && transport->RelayOf(peer) == kNoNode;
          }),
      progress_logged_at_(ports.clock->Now()),
      last_round_ns_(ports.clock->Now().since_boot.count()),
      executor_("steward", *ports.clock) {
  if (!config.join) return;
  const std::string member = PeerAddressOf(config.join->ToString());
  joining_.emplace(
      config.join->ToString(),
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
          .catch_up_max = std::chrono::milliseconds(config_.election_timeout_min_ms),
          .stop_wait_max = kStopWaitMax},
      ReplicaStewardPorts{.clock = ports_.clock,
                          .executor = &executor_,
                          .log = &ports_.engine->log(),
                          .groups = &ports_.groups->registry(),
                          .cluster = ports_.cluster,
                          .service = ports_.service,
                          .snapshots = &ports_.engine->snapshots(),
                          .snapshot_worker = &ports_.groups->snapshot_worker(),
                          .write_refusal = ports_.write_refusal,
                          .open = std::bind_front(&GroupHost::OpenDataGroup, ports_.groups),
                          .on_closed = std::bind_front(&GroupHost::OnClosed, ports_.groups),
                          .log_of_shards = LogOfShard});
  // Housekeeping comes first, so that no write reaches a disk that was full at the start.
  Repeat(kHousekeepingInterval, ports_.housekeeping);
  const auto unsettle = [this](const std::shared_ptr<const ClusterState>& /*state*/) {
    executor_.Post([this] {
      const MonotonicTime now = ports_.clock->Now();
      if (now >= std::exchange(settled_at_, now + kSettlingTime)) RepeatRounds(++round_series_);
    });
  };
  ports_.cluster->Subscribe(unsettle);
  unsettle(nullptr);
}

void ClusterSteward::RepeatRounds(std::uint64_t series) {
  if (series != round_series_ || is_stopping_ || has_failed_) return;
  Round();
  const MonotonicTime now = ports_.clock->Now();
  if (!Obstacles().empty()) settled_at_ = now + kSettlingTime;
  executor_.PostAt(now + (now < settled_at_ ? kRoundInterval : kSettledRoundInterval),
                   [this, series] { RepeatRounds(series); });
}

void ClusterSteward::Repeat(Duration interval, std::function<void()> task) {
  const auto step = [this, task = std::move(task)] {
    if (is_stopping_ || has_failed_) return false;
    task();
    return true;
  };
  executor_.Post([this, interval, step] {
    if (step()) RunPeriodically(executor_, *ports_.clock, interval, step);
  });
}

void ClusterSteward::Stop() {
  is_stopping_ = true;
  executor_.Stop();
}

void ClusterSteward::OnPreloadCall(std::string request, UniqueFunction<void(std::string)> reply) {
  auto answer = [owed = std::make_unique<OwedReply>(std::move(reply))](std::string bytes) {
    std::exchange(owed->reply, nullptr)(std::move(bytes));
  };
  executor_.Post([this, request = std::move(request), answer = std::move(answer)]() mutable {
    if (!has_system_group_ || has_failed_) return;
    replicas_->OnPreloadCall(std::move(request), std::move(answer));
  });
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
  const std::shared_ptr<const ClusterState> state = ports_.cluster->GetAtAnyLevel();
  dialer_.Update(*state, ports_.admission->Announced(*state), ports_.clock->Now());
  if (Status advanced = Advance(); !advanced) {
    has_failed_ = true;
    SetObstacles({advanced.error().message()});
    on_failure_(advanced.error());
    return;
  }
  ReportRepeats();
  last_round_ns_ = ports_.clock->Now().since_boot.count();
}

Status ClusterSteward::Advance() {
  if (!has_system_group_) {
    SESHAT_TRY_ASSIGN(const bool may_open, MayOpenSystemGroup());
    if (!may_open) return {};
    SESHAT_TRY(OpenSystemGroup());
  }
  const std::shared_ptr<const ClusterState> state = ports_.cluster->GetAtAnyLevel();
  if (!state->IsBootstrapped()) return AwaitState();
  SESHAT_TRY(AdoptClusterId(state->cluster_id));
  SESHAT_TRY(CheckNotRemoved(*state));
  SESHAT_TRY(CheckLevel(*state));
  SESHAT_TRY_ASSIGN(const bool matches, MatchesSettings(*state));
  if (!matches) return {};
  if (state->feature_level < kFeatureLevelLiveMin) {
    RaiseOldLevel(*state);
    return {};
  }
  if (!std::exchange(has_compared_limits_, true)) WarnOfIgnoredLimits(config_, state->limits);
  SESHAT_TRY(replicas_->Round());
  RegisterIfNeeded(*state);
  RaiseLevelIfSupported(*state);
  return CompareWithJoin();
}

Result<bool> ClusterSteward::MatchesSettings(const ClusterState& state) {
  if (has_matched_) return true;
  const Status compared = CompareWithSettings(config_, state);
  has_matched_ = compared.has_value();
  if (has_matched_) return true;
  if (has_caught_up_) return std::unexpected(compared.error());
  // The entries that add the other members may not be applied yet.
  Report({"waiting for a majority, to compare the members with initial_members or join"});
  if (std::exchange(is_catching_up_, true)) return false;
  ports_.groups->registry().Find(kSystemGroup)->RequestRead([this](const Result<ReadPermit>& read) {
    executor_.Post([this, has_caught_up = read.has_value()] {
      is_catching_up_ = false;
      has_caught_up_ = has_caught_up;
    });
  });
  return false;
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
      config_.FounderIds(), *ports_.cluster, [this](const StateVerdict& verdict) {
        executor_.Post([this, verdict] { OnStateVerdict(verdict); });
      });
  has_system_group_ = opened.has_value();
  return opened;
}

Status ClusterSteward::AwaitState() {
  if (joining_) {
    // Once more after a restart: this node has to know where the members are, to answer their
    // leader.
    SESHAT_TRY_ASSIGN(const bool has_joined, HasJoined());
    if (has_joined) Report({"waiting for the cluster's leader to send its state"});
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
  SESHAT_TRY_ASSIGN(const std::optional<JoinReply> reply, joining_->Round(OwnEntry()));
  if (!reply) {
    Report({fmt::format("waiting to be let into the cluster of {}: {}", config_.join->ToString(),
                        joining_->problem().empty() ? "no answer yet" : joining_->problem())});
    return false;
  }
  SESHAT_TRY(AdoptClusterId(reply->cluster_id));
  std::vector<FoundingMember> members;
  for (const ClusterMember& member : reply->members) {
    const Result<Endpoint> address = ParseEndpoint(member.internal_address);
    if (address) members.push_back({member.id, *address});
  }
  dialer_.Configure(std::move(members));
  has_joined_ = true;
  Log(LogLevel::kInfo, "node", "a member let this node in: its data will come from the leader");
  return true;
}

Status ClusterSteward::CompareWithJoin() {
  if (!joining_ || has_joined_ || has_compared_) return {};
  const Result<std::optional<JoinReply>> reply = joining_->Round(OwnEntry());
  has_compared_ = !reply || *reply || !joining_->problem().empty();
  if (reply) return {};
  if (ports_.transport->JoinRefusal() == PeerRefusal::kOtherCluster) {
    return std::unexpected(OtherCluster(config_, "join", joining_->problem()));
  }
  Log(LogLevel::kWarn, "node",
      "the node given by --join rejected the request; this node stays in its present cluster",
      {{"why", reply.error().message()}});
  return {};
}

Result<bool> ClusterSteward::HasMetFounders() {
  std::vector<std::string> missing;
  for (const FoundingMember& member : config_.FoundingMembers()) {
    if (member.node == config_.node_id || founders_met_.contains(member.node)) continue;
    if (ports_.transport->Connected(member.node)) {
      founders_met_.insert(member.node);
      continue;
    }
    const PeerRefusal refusal = ports_.transport->LastRefusal(member.node);
    const std::string why = ports_.transport->LastError(member.node);
    const std::string cluster_id = ports_.admission->ClusterIdOf(member.node);
    const bool is_final = refusal == PeerRefusal::kWipedDisk || refusal == PeerRefusal::kRemoved;
    if (!cluster_id.empty() && is_final) {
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
    for (const std::string& line : obstacles)
      Log(LogLevel::kInfo, "node", LogText::ShareableUpToCause(line));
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
  SESHAT_TRY(WriteIdentity(config_.data_dir, adopted));
  identity_ = adopted;
  ports_.transport->SetIdentity(DescribeSelf(config_, identity_));
  ports_.admission->SetClusterId(cluster_id);
  Log(LogLevel::kInfo, "node", "part of a cluster", {{"cluster_id", ToHex(cluster_id)}});
  return {};
}

// A node that was down or cut off during its removal gets no more log entries, so it may learn of
// the removal only from a handshake.
Status ClusterSteward::CheckNotRemoved(const ClusterState& state) const {
  const auto says_removed = [this](const ClusterMember& member) {
    return ports_.transport->LastRefusal(member.id) == PeerRefusal::kRemoved;
  };
  if (!replicas_->MayStopForRemoval() && !state.WasRemoved(config_.node_id) &&
      std::ranges::none_of(state.members, says_removed)) {
    return {};
  }
  return MakeError(
      has_been_member_ ? ErrorCode::kCancelled : ErrorCode::kFailedPrecondition,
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
  own.command_bytes_max = command_bytes_max_;
  const ClusterMember* const known = state.FindMember(config_.node_id);
  if (known != nullptr) {
    own.is_leaving = known->is_leaving;
    own.replaces = known->replaces;
  }
  if (known != nullptr && *known == own) {
    has_been_member_ = has_been_member_ || !own.is_leaving;
    SetObstacles({});
    return;
  }
  Propose("register this node", EncodeRegisterNode(own));
  // A budget or a zone that is not registered yet does not make the node unready.
  if (known != nullptr) {
    own.command_bytes_max = known->command_bytes_max;
    own.zone = known->zone;
  }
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

// No shard opens and no client is served until this has succeeded. It needs only a quorum, so that
// a lost node does not keep the data closed. The leader may speak for the absent members, because
// no node below kFeatureLevelLiveMin is admitted any more.
void ClusterSteward::RaiseOldLevel(const ClusterState& state) {
  Report(
      {fmt::format("the data is at feature level {}: waiting for a majority of the nodes to run "
                   "this release",
                   state.feature_level.value())});
  if (!ports_.groups->registry().Find(kSystemGroup)->view().is_leader) return;
  Propose("raise the feature level", EncodeOldLevelStep(state));
}

void ClusterSteward::RaiseLevelIfSupported(const ClusterState& state) {
  const FeatureLevel level = state.SupportedLevel();
  if (level <= state.feature_level) return;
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
  if (ports_.clock->Now() < propose_not_before_) return;
  propose_not_before_ = kNever;
  ports_.service->ProposeSystemCommand(
      std::move(command), [this, what = std::move(what)](Result<Reply> reply) {
        executor_.Post([this, what, reply = std::move(reply)] {
          propose_not_before_ = ports_.clock->Now();
          if (reply && !reply->IsError()) return;
          propose_not_before_ = ports_.clock->Now() + kProposeRetry;
          Log(LogLevel::kWarn, "node", LogText::Shareable("cannot " + what + " yet"),
              {{"why", reply ? reply->text : reply.error().message()}});
        });
      });
}

ClusterMember ClusterSteward::OwnEntry() const {
  ClusterMember own;
  own.id = config_.node_id;
  own.store_id = identity_.store_id;
  own.client_address = config_.AdvertisedClient().ToString();
  own.internal_address = config_.AdvertisedInternal().ToString();
  own.admin_address = config_.AdvertisedAdmin().ToString();
  own.feature_level_max = FeatureLevel(static_cast<std::uint32_t>(config_.feature_level_max));
  own.zone = config_.zone;
  return own;
}

void ClusterSteward::SetObstacles(std::vector<std::string> obstacles) {
  const MutexLock lock(mutex_);
  obstacles_ = std::move(obstacles);
}

}  // namespace seshat
