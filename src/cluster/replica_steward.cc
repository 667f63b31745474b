#include "seshat/cluster/replica_steward.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "member_steward.h"
#include "preload_receiver.h"
#include "seshat/base/try.h"
#include "seshat/cluster/shard_host.h"

namespace seshat {

ReplicaSteward::ReplicaSteward(const ReplicaStewardOptions& options, ReplicaStewardPorts ports)
    : options_(options),
      ports_(std::move(ports)),
      members_(std::make_shared<MemberSteward>(options_, ports_)),
      preloads_(std::make_shared<PreloadReceiver>(options_.node, ports_)) {
  for (const GroupId group : ports_.log->Groups()) {
    if (group != kSystemGroup) replicas_[group] = {};
  }
}

ReplicaSteward::~ReplicaSteward() = default;

Status ReplicaSteward::Round() {
  const std::shared_ptr<const ClusterState> state = ports_.cluster->Get();
  if (!state->IsBootstrapped()) return {};
  members_->Round(*state);
  WatchOwnRemoval(*state);
  if (state == settled_) return {};
  settled_ = state;  // unless a replica has more to do
  preloads_->DropOutdated(*state);
  const auto belongs_here = [&](const ShardPlacement* shard) {
    return shard != nullptr && (shard->IsOnEveryNode() || shard->Names(options_.node));
  };
  for (const ShardPlacement& shard : state->shards) {
    if (belongs_here(&shard)) SESHAT_TRY(Keep(shard, state->limits));
  }
  for (auto next = replicas_.begin(); next != replicas_.end();) {
    const GroupId group = (next++)->first;
    const SlotMove* const move = state->MoveOf(group);
    if (move != nullptr && move->to == group && move->Preloads(options_.node)) continue;
    if (!belongs_here(state->FindShard(group))) SESHAT_TRY(Release(group));
  }
  return {};
}

bool ReplicaSteward::MayStopForRemoval() const {
  return unneeded_since_ && ports_.clock->Now() - *unneeded_since_ >= options_.catch_up_max;
}

// A leader that has yet to hear of the removal may be promoting this node, and could then have no
// quorum without it. So the groups themselves must confirm the map for a while.
void ReplicaSteward::WatchOwnRemoval(const ClusterState& state) {
  const auto is_led_without_us = [this](GroupId group) {
    const std::shared_ptr<GroupDriver> driver = ports_.groups->Find(group);
    if (driver == nullptr) return false;
    const CoreStatus status = driver->GetStatus().core;
    return status.leader != kNoNode && IsSettledWithoutVoter(status, options_.node);
  };
  if (!IsReadyToStop(options_.node, state, *ports_.groups) || !is_led_without_us(kSystemGroup) ||
      !is_led_without_us(kFirstDataGroup)) {
    unneeded_since_.reset();
  } else if (!unneeded_since_) {
    unneeded_since_ = ports_.clock->Now();
  }
}

void ReplicaSteward::OnPreloadCall(std::string request, UniqueFunction<void(std::string)> reply) {
  const std::shared_ptr<const ClusterState> state = ports_.cluster->Get();
  if (const Status created = CreatePreloaded(*state); !created) {
    return reply(EncodePreloadReply(std::unexpected(created.error())));
  }
  preloads_->OnCall(*state, std::move(request), std::move(reply));
}

Status ReplicaSteward::CreatePreloaded(const ClusterState& state) {
  for (const SlotMove& move : state.moves) {
    if (move.Preloads(options_.node)) SESHAT_TRY(Create(move.to, move.founders));
  }
  return {};
}

// Only founders know the first voters; the leader tells the others. A founder that has dropped the
// group before cannot found it again: its tombstone keeps it from electing an empty log.
Status ReplicaSteward::Create(GroupId group, const std::vector<NodeId>& founders) {
  if (!replicas_.try_emplace(group).second) return {};
  Configuration first;
  if (std::ranges::binary_search(founders, options_.node)) first.voters = founders;
  return ports_.log->CreateGroup(group, InitialSnapshotRow(first, ports_.clock->WallNow()));
}

Status ReplicaSteward::Keep(const ShardPlacement& shard, const ReplicatedLimits& limits) {
  SESHAT_TRY(Create(shard.group, shard.Founders()));
  Replica& replica = replicas_[shard.group];
  if (replica.phase == Phase::kWaiting || preloads_->IsInstalling(shard.group)) {
    settled_.reset();
    return {};
  }
  if (replica.hosted.driver == nullptr) {
    SESHAT_TRY_ASSIGN(replica.hosted, ports_.open(shard.group, limits));
    replica.phase = Phase::kLearning;
  }
  const GroupView& view = replica.hosted.driver->view();
  // Reads on a learner would wait until it has caught up.
  const bool may_serve = shard.IsOnEveryNode() || view.is_leader.load() ||
                         std::ranges::binary_search(shard.replicas, options_.node);
  if (replica.phase == Phase::kLearning && may_serve) {
    ports_.service->AddDataGroup(shard.group, replica.hosted.driver, replica.hosted.info);
    replica.phase = Phase::kServing;
    Tell(shard.group, "serving a shard");
  } else if (replica.phase == Phase::kServing && !may_serve) {
    Close(shard.group, replica);  // it was removed, and is wanted again: it begins as a learner
  }
  // One founder asks for votes until the others have opened the group too.
  const std::vector<NodeId>& founders = shard.Founders();
  const bool is_new = Term(view.term.load()) <= kPreloadTerm && view.leader.load() == 0;
  const bool campaigns = !shard.IsOnEveryNode() && is_new && !founders.empty() &&
                         founders[shard.group.value() % founders.size()] == options_.node;
  if (campaigns) replica.hosted.driver->Campaign();
  if (campaigns || replica.phase != Phase::kServing) settled_.reset();
  return {};
}

Status ReplicaSteward::Release(GroupId group) {
  settled_.reset();
  if (preloads_->IsInstalling(group)) return {};
  Replica& replica = replicas_.at(group);
  switch (replica.phase) {
    case Phase::kLearning:
    case Phase::kServing:
      Close(group, replica);
      return {};
    case Phase::kWaiting:
      return {};
    case Phase::kClosed:
      if (ports_.clock->Now() >= replica.closed_at + options_.drop_delay) ReadMap(group);
      return {};
    case Phase::kUnwanted:
      break;
  }
  SESHAT_TRY_ASSIGN(std::string tombstone, TombstoneOf(group, *ports_.log));
  SESHAT_TRY(ports_.log->DropGroup(group, std::move(tombstone)));
  replicas_.erase(group);
  Tell(group, "dropped this node's replica of a shard");
  return {};
}

void ReplicaSteward::Close(GroupId group, Replica& replica) {
  if (replica.phase == Phase::kServing) ports_.service->RemoveDataGroup(group);
  replica.phase = Phase::kWaiting;
  replica.hosted.driver->BeginStop(Later([this, group] { OnStopped(group); }));
}

void ReplicaSteward::OnStopped(GroupId group) {
  ports_.groups->Remove(group);
  if (ports_.on_closed) ports_.on_closed(group);
  // Writes end in order: after this empty one, none of the driver's is under way.
  LogWrite last;
  last.group = group;
  ports_.log->Write(std::move(last), Later([this, group] {
                      replicas_.at(group) = {.closed_at = ports_.clock->Now()};
                    }));
}

// This node's map may be old: the group may have taken the replica back, and rely on it.
void ReplicaSteward::ReadMap(GroupId group) {
  replicas_.at(group).phase = Phase::kWaiting;
  const auto enter = [&](Phase phase) {
    return Later([this, group, phase] { replicas_.at(group).phase = phase; });
  };
  ports_.groups->Find(kSystemGroup)
      ->RequestRead([read = enter(Phase::kUnwanted), failed = enter(Phase::kClosed)](
                        const Result<ReadPermit>& permit) { (permit ? read : failed)(); });
}

std::function<void()> ReplicaSteward::Later(std::function<void()> step) const {
  return [executor = ports_.executor, alive = std::weak_ptr(members_), step = std::move(step)] {
    executor->Post([alive, step] {
      if (!alive.expired()) step();
    });
  };
}

void ReplicaSteward::Tell(GroupId group, std::string_view text) const {
  if (ports_.log_of_shards) ports_.log_of_shards(LogLevel::kInfo, group, text);
}

}  // namespace seshat
