#include "seshat/archive/replay.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <map>
#include <memory>
#include <optional>
#include <utility>

#include "seshat/apply/data_command.h"
#include "seshat/base/try.h"
#include "seshat/keyspace/applied_state.h"
#include "seshat/raft/group_beginning.h"
#include "seshat/replica/data_state_machine.h"
#include "seshat/replica/state_audit.h"
#include "seshat/v1/shard.pb.h"

namespace seshat {
namespace {

constexpr std::size_t kReplayStepBytes = std::size_t{1} << 20;

Result<std::unique_ptr<DataStateMachine>> OpenReplayedShard(const RestorableCut& cut, GroupId shard,
                                                            StateStore& state) {
  return DataStateMachine::Open(state, {.group = shard, .limits = cut.cluster.limits});
}

// Threads: owned by its user.
class CutReplay {
 public:
  CutReplay(const ArchiveCatalog& catalog, const RestorableCut& cut, const ReplayPorts& ports)
      : catalog_(catalog), cut_(cut), ports_(ports) {}

  Status Run(const std::vector<GroupId>& shards) {
    SESHAT_TRY(Plan(shards));
    for (const auto& [shard, recipe] : recipes_) {
      if (recipe.needs_base) SESHAT_TRY(Load(shard, recipe.base));
    }
    SESHAT_TRY(catalog_.ReadEntries(recipes_, std::bind_front(&CutReplay::Apply, this)));
    for (const GroupId shard : shards) SESHAT_TRY(CheckPosition(shard));
    return {};
  }

 private:
  Status Plan(const std::vector<GroupId>& shards) {
    std::map<GroupId, LogIndex> usable;
    for (const GroupId shard : shards) {
      const Result<AppliedState> applied = ReadAppliedState(*ports_.state, shard);
      if (!applied && applied.error().code() == ErrorCode::kNotFound) continue;
      SESHAT_TRY(applied);
      const LogIndex index = applied->index;
      const LogIndex reached = applied->next_entry_commands > 0 ? index.Next() : index;
      if (index != LogIndex() && reached <= cut_.positions.at(shard).index) usable[shard] = index;
    }
    RestorableCut own = cut_;
    std::erase_if(own.positions,
                  [&](const auto& each) { return std::ranges::count(shards, each.first) == 0; });
    SESHAT_TRY_ASSIGN(recipes_, catalog_.RecipesFor(own, usable));
    for (const auto& [shard, recipe] : recipes_) {
      if (recipe.needs_base) total_bytes_ += recipe.base.bytes();
      for (const v1::ArchivedSpan& span : recipe.spans) total_bytes_ += span.bytes();
    }
    return {};
  }

  Status Load(GroupId shard, const v1::ArchivedBase& base) {
    return ports_.install(shard, LogIndex(base.index()), [&](const BaseRowSink& sink) {
      return ReadCheckedBase(catalog_, base, [&](std::string_view key, std::string_view value) {
        step_bytes_ += key.size() + value.size();
        if (step_bytes_ >= kReplayStepBytes) EndStep(shard);
        return sink(key, value);
      });
    });
  }

  Status Apply(GroupId shard, std::vector<Entry> entries) {
    std::unique_ptr<DataStateMachine>& machine = machines_[shard];
    if (machine == nullptr) {
      SESHAT_TRY_ASSIGN(machine, OpenReplayedShard(cut_, shard, *ports_.state));
    }
    std::vector<Entry> step;
    for (Entry& entry : entries) {
      step_bytes_ += entry.SizeBytes();
      const bool ends_step = &entry == &entries.back() || step_bytes_ >= kReplayStepBytes ||
                             recipes_.at(shard).digests.contains(entry.index);
      step.push_back(std::move(entry));
      if (!ends_step) continue;
      SESHAT_TRY(ReplayEntries(shard, std::exchange(step, {}), *machine));
      SESHAT_TRY(CheckDigest(shard));
      EndStep(shard);
    }
    return {};
  }

  void EndStep(GroupId shard) {
    done_bytes_ += std::exchange(step_bytes_, 0);
    ports_.on_step(shard, std::min(done_bytes_, total_bytes_), total_bytes_);
  }

  Status CheckDigest(GroupId shard) const {
    SESHAT_TRY_ASSIGN(const AppliedState applied, ReadAppliedState(*ports_.state, shard));
    const std::map<LogIndex, std::uint64_t>& digests = recipes_.at(shard).digests;
    const auto archived = digests.find(applied.index);
    if (archived == digests.end() || archived->second == applied.Digest()) return {};
    constexpr std::string_view kOtherCpuAdvice =
        "; if this machine is not x86-64, restore on one that is, because STOREDIST entries of "
        "release 1.0.0 depend on the CPU";
    // Otherwise the next call would continue behind this check.
    StateBatch discard;
    discard.ops.push_back({std::string(kAppliedRowKey), std::nullopt});
    discard.is_durable = true;
    ports_.state->Write(shard, std::move(discard));
    return MakeError(
        ErrorCode::kCorruption,
        fmt::format("shard {}: the replay has digest {:016x} at entry {}, but the cluster had "
                    "{:016x}{}",
                    shard.value(), applied.Digest(), applied.index.value(), archived->second,
                    applied.feature_level < kFeatureLevelKeptReplies ? kOtherCpuAdvice : ""));
  }

  Status CheckPosition(GroupId shard) const {
    SESHAT_TRY_ASSIGN(const AppliedState applied, ReadAppliedState(*ports_.state, shard));
    const LogEnd end = cut_.positions.at(shard);
    if (end == LogEnd{applied.term, applied.index} && applied.next_entry_commands == 0) return {};
    return MakeError(
        ErrorCode::kCorruption,
        fmt::format("shard {}: the replay ended at entry {} of term {}, not at entry {} of term {}",
                    shard.value(), applied.index.value(), applied.term.value(), end.index.value(),
                    end.term.value()));
  }

  const ArchiveCatalog& catalog_;
  const RestorableCut& cut_;
  const ReplayPorts& ports_;
  std::map<GroupId, ShardRecipe> recipes_;
  std::map<GroupId, std::unique_ptr<DataStateMachine>> machines_;
  std::uint64_t step_bytes_ = 0;
  std::uint64_t done_bytes_ = 0;
  std::uint64_t total_bytes_ = 0;
};

// Runs the parts that are ordered, and then drops the others one at a time.
Result<v1::ShardStep> UnparkingStep(const StateStore& state, GroupId shard,
                                    const ShardState& parked) {
  SESHAT_TRY_ASSIGN(const AppliedState home, ReadAppliedState(state, kFirstDataGroup));
  v1::ShardStep step;
  *step.mutable_id() = ToProto(parked.parts.begin()->bundle);
  for (const BundleOrder& order : home.shard.orders) {
    if (parked.PartOf(order.bundle) == nullptr || !std::ranges::contains(order.shards, shard))
      continue;
    *step.add_orders() = ToProto(order);
  }
  step.orders().empty() ? step.set_drop(true) : step.set_run(true);
  return step;
}

// The next step toward a shard without locks and parts. Ordered parts wait for the locks that have
// overtaken them, and a clock shift waits for all parts.
Result<v1::ShardStep> UnlockingStep(const RestorableCut& cut, const StateStore& state,
                                    GroupId shard, const ShardState& locked) {
  const auto lock = std::ranges::find_if(locked.locks, [&](const SlotLock& each) {
    return each.holder != kClockShiftId || locked.parts.empty();
  });
  if (lock == locked.locks.end()) return UnparkingStep(state, shard, locked);
  const TransactionId& id = lock->holder;
  v1::ShardStep step;
  if (id == kClockShiftId) {
    step.set_shift_clock(true);
    return step;
  }
  *step.mutable_id() = ToProto(id);
  step.mutable_finish();
  if (!cut.positions.contains(id.home)) return step;
  SESHAT_TRY_ASSIGN(const Lookup row, state.Get(id.home, DecisionRowKey(id), ReadTier::kAnywhere));
  v1::Decision decision;
  if (!decision.ParseFromString(std::string(row.value))) {
    return MakeError(ErrorCode::kCorruption,
                     fmt::format("shard {} has a malformed decision", id.home.value()));
  }
  for (v1::ShardWrite& write : *decision.mutable_writes()) {
    if (GroupId(write.shard()) == shard) *step.mutable_finish() = std::move(write);
  }
  return step;
}

Status ReleaseLocks(const RestorableCut& cut, StateStore& state, GroupId shard) {
  SESHAT_TRY_ASSIGN(const auto machine, OpenReplayedShard(cut, shard, state));
  SESHAT_TRY_ASSIGN(AppliedState applied, ReadAppliedState(state, shard));
  // Blocked clients are served only in a term in which their node was alive.
  const Term term = applied.term.Next();
  while (!applied.shard.locks.empty() || !applied.shard.parts.empty()) {
    SESHAT_TRY_ASSIGN(const v1::ShardStep step, UnlockingStep(cut, state, shard, applied.shard));
    const std::string argument = step.SerializeAsString();
    const std::string command =
        EncodeClientCommand(0, std::array{kShardStep, std::string_view(argument)});
    std::vector<CommittedEntry> entries(1);
    CommittedEntry& entry = entries.front();
    entry.term = term;
    entry.index = applied.index.Next();
    entry.feature_level = applied.feature_level;
    entry.command_bytes_max = applied.command_bytes_max;
    entry.stamp = applied.clock;
    entry.commands = {command};
    SESHAT_TRY(machine->Apply(std::move(entries)));
    SESHAT_TRY_ASSIGN(AppliedState after, ReadAppliedState(state, shard));
    if (after.shard == applied.shard && after.clock_shift == applied.clock_shift) {
      return MakeError(ErrorCode::kCorruption,
                       fmt::format("shard {} cannot finish an open transaction", shard.value()));
    }
    applied = std::move(after);
  }
  return {};
}

}  // namespace

Status ReadCheckedBase(const ArchiveCatalog& catalog, const v1::ArchivedBase& base,
                       const BaseRowSink& sink) {
  const std::unique_ptr<StateAudit> audit = MakeStateAudit(AuditedRows::kData);
  SESHAT_TRY(catalog.ReadBase(base, [&](std::string_view key, std::string_view value) {
    audit->Add(key, value);
    return sink(key, value);
  }));
  Result<StateFacts> facts = audit->Finish();
  if (!facts) return std::unexpected(std::move(facts).error().WithContext(base.name()));
  const StateFacts archived{.index = LogIndex(base.index()),
                            .term = Term(base.term()),
                            .key_count = base.key_count(),
                            .digest = base.digest()};
  if (*facts == archived) return {};
  return MakeError(ErrorCode::kCorruption, base.name() + ": the rows do not match the manifest");
}

Status ReplayToCut(const ArchiveCatalog& catalog, const RestorableCut& cut,
                   const std::vector<GroupId>& shards, const ReplayPorts& ports) {
  return CutReplay(catalog, cut, ports).Run(shards);
}

Status FinishTransactions(const RestorableCut& cut, StateStore& state) {
  for (const auto& [shard, position] : cut.positions) SESHAT_TRY(ReleaseLocks(cut, state, shard));
  return {};
}

ClusterState RestoredClusterState(const RestorableCut& cut, std::string cluster_id,
                                  std::vector<ClusterMember> members, std::size_t replicas) {
  ClusterState cluster =
      RefoundedClusterState(cut.cluster, std::move(cluster_id), std::move(members), replicas);
  cluster.moves = cut.cluster.moves;
  cluster.correction = cut.cluster.correction;
  return cluster;
}

}  // namespace seshat
