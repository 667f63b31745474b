#include "seshat/cluster/system_state_machine.h"

#include <algorithm>
#include <utility>

#include "member_changes.h"
#include "seshat/base/try.h"
#include "seshat/cluster/cluster_records.h"
#include "seshat/cluster/settings_changes.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/replica/command_waiter.h"
#include "seshat/replica/entry_checks.h"
#include "seshat/replica/state_audit.h"

namespace seshat {
namespace {

// By SystemRefusal::Kind. Part of the peer protocol: released versions look for these words.
constexpr std::string_view kRefusalPrefixes[] = {"ERR ", "TRYAGAIN "};

Reply Bootstrap(const BootstrapClusterCommand& command, ClusterState& state) {
  if (state.IsBootstrapped()) return Reply::Error("ERR the cluster exists already");
  state = command.initial;
  std::ranges::sort(state.members, {}, &ClusterMember::id);
  return Reply::Ok();
}

Reply RaiseFeatureLevel(const RaiseFeatureLevelCommand& command, ClusterState& state) {
  if (!command.is_forced && state.SupportedLevel() < command.level) {
    return Reply::Error("ERR a member does not support feature level " +
                        std::to_string(command.level.value()));
  }
  state.feature_level = std::max(state.feature_level, command.level);
  return Reply::Ok();
}

}  // namespace

// A member that never arrived cannot be registered if it is leaving, or if another member has its
// address. Its removal needs shard 1, which opens only after the raise, so the raise is forced.
std::string EncodeOldLevelStep(ClusterState state) {
  for (ClusterMember member : state.members) {
    if (member.feature_level_max >= kFeatureLevelLiveMin) continue;
    member.feature_level_max = kFeatureLevelLiveMin;
    if (!RegisterMember(member, state).IsError()) return EncodeRegisterNode(member);
  }
  const bool is_forced = state.SupportedLevel() < kFeatureLevelLiveMin;
  return EncodeRaiseFeatureLevel(kFeatureLevelLiveMin, is_forced);
}

Reply RefusalReply(SystemRefusal::Kind kind, std::string_view reason) {
  return Reply::Error(std::string(kRefusalPrefixes[kind]).append(reason));
}

SystemRefusal ParseSystemRefusal(const Reply& reply) {
  for (const SystemRefusal::Kind kind : {SystemRefusal::kRejected, SystemRefusal::kTryAgain}) {
    const std::string_view prefix = kRefusalPrefixes[kind];
    if (reply.text.starts_with(prefix)) return {kind, reply.text.substr(prefix.size())};
  }
  return {SystemRefusal::kRejected, reply.text};
}

SystemStateMachine::SystemStateMachine(StateStore& store, ClusterStateSource& source,
                                       StateReports::Listener on_odd)
    : store_(store), source_(source), reports_(std::move(on_odd)) {}

Result<std::unique_ptr<SystemStateMachine>> SystemStateMachine::Open(
    StateStore& store, ClusterStateSource& source, StateReports::Listener on_odd) {
  std::unique_ptr<SystemStateMachine> machine(
      new SystemStateMachine(store, source, std::move(on_odd)));
  SESHAT_TRY(machine->Reopen());
  return machine;
}

Result<StateFacts> SystemStateMachine::Describe(const StateView& view) const {
  return AuditView(AuditedRows::kSystem, view);
}

std::unique_ptr<StateAudit> SystemStateMachine::NewAudit() const {
  return MakeStateAudit(AuditedRows::kSystem);
}

Status SystemStateMachine::Reopen() {
  state_ = ClusterState{};
  SESHAT_TRY_ASSIGN(applied_, ReadAppliedState(store_, kSystemGroup));
  SESHAT_TRY_ASSIGN(const std::unique_ptr<StateView> view, store_.View(kSystemGroup));
  SESHAT_TRY_ASSIGN(state_, ReadClusterState(*view));
  if (state_.IsBootstrapped()) source_.Publish(state_);
  return {};
}

Status SystemStateMachine::Apply(std::vector<CommittedEntry> entries) {
  if (entries.empty()) return {};
  const ClusterState before = state_;
  std::vector<std::pair<std::unique_ptr<ProposalWaiter>, Reply>> answers;
  for (CommittedEntry& entry : entries) {
    SESHAT_TRY(CheckEntry(kSystemGroup, entry));
    if (entry.type == EntryType::kNormal) applied_.clock = std::max(applied_.clock, entry.stamp);
    for (std::size_t i = 0; i < entry.commands.size(); ++i) {
      Result<Reply> reply = ApplyCommand(entry.commands[i]);
      if (!reply) {
        return std::unexpected(
            std::move(reply).error().WithContext(EntryName(kSystemGroup, entry.index)));
      }
      applied_.revision = applied_.revision.Next();
      if (!entry.waiters.empty()) answers.emplace_back(std::move(entry.waiters[i]), *reply);
    }
  }
  applied_.index = entries.back().index;
  applied_.term = entries.back().term;
  applied_.feature_level = state_.feature_level;

  StateBatch batch;
  AppendChangedRows(before, batch);
  batch.ops.push_back({std::string(kAppliedRowKey), EncodeAppliedState(applied_)});
  store_.Write(kSystemGroup, std::move(batch));
  if (state_ != before) source_.Publish(state_);
  for (auto& [waiter, reply] : answers) AnswerWaiter(*waiter, std::move(reply));
  return {};
}

Result<Reply> SystemStateMachine::ApplyCommand(std::string_view bytes) {
  Result<SystemCommand> command = DecodeSystemCommand(bytes);
  if (!command) return std::unexpected(std::move(command).error());
  if (const auto* bootstrap = std::get_if<BootstrapClusterCommand>(&*command)) {
    return Bootstrap(*bootstrap, state_);
  }
  if (const auto* report = std::get_if<StateReport>(&*command)) return TakeReport(*report);
  if (const auto* add = std::get_if<AddNodeCommand>(&*command)) {
    return AddMember(add->member, state_);
  }
  if (const auto* remove = std::get_if<RemoveNodeCommand>(&*command)) {
    return RemoveMember(remove->node, state_);
  }
  if (const auto* placement = std::get_if<ReplicaPlacement>(&*command)) {
    return PlaceReplicas(*placement, state_);
  }
  if (const auto* forget = std::get_if<ForgetNodeCommand>(&*command)) {
    return ForgetMember(forget->node, state_);
  }
  if (const auto* change = std::get_if<ShardChange>(&*command)) {
    return ChangeShards(*change, state_);
  }
  if (const auto* change = std::get_if<SettingsChange>(&*command)) {
    return ApplySettingsChange(*change, state_);
  }
  if (const auto* raise = std::get_if<RaiseFeatureLevelCommand>(&*command)) {
    return RaiseFeatureLevel(*raise, state_);
  }
  return RegisterMember(std::get<RegisterNodeCommand>(*command).member, state_);
}

Reply SystemStateMachine::TakeReport(const StateReport& report) {
  const auto shard = std::ranges::find(state_.shards, report.group, &ShardPlacement::group);
  if (shard == state_.shards.end()) {
    return Reply::Error("ERR no shard " + std::to_string(report.group.value()));
  }
  reports_.Add(report, shard->replicas);
  return Reply::Ok();
}

void SystemStateMachine::AppendChangedRows(const ClusterState& before, StateBatch& batch) const {
  if (state_ == before) return;
  std::vector<StateOp> rows = ClusterRows(state_);
  const std::vector<StateOp> known = ClusterRows(before);
  for (std::size_t i = 0; i < rows.size(); ++i) {
    const bool is_news = !before.IsBootstrapped() || rows[i].value != known[i].value;
    if (is_news) batch.ops.push_back(std::move(rows[i]));
  }
}

}  // namespace seshat
