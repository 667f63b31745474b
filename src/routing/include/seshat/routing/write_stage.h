// WriteStage: writes on their way through the log: proposed here if this node leads their group,
// else forwarded to the node that does, in one hop; parked while nobody does. Commands across
// shards join a bundle of this node if they can. Otherwise they go the same way to the leader of
// shard 1, whose coordinator takes them in the place of its log.
//
// A write whose outcome is not known is sent again: its session and number make it count once, and
// bring back the reply of the first time. The stage reserves room for its replies first, and the
// shard turns away the commands whose replies do not fit (reply_delivery.h).
// Source: docs/design.md#retries.
#pragma once

#include <algorithm>
#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/replica/command_waiter.h"
#include "seshat/routing/leader_client.h"
#include "seshat/routing/stage.h"
#include "seshat/routing/stage_messages.h"

namespace seshat {

// Threads: as Stage.
class WriteStage final : public Stage, private LeaderClient {
 public:
  WriteStage(StageSetup its_setup, std::shared_ptr<const RoutingTable> table, const ShardRoute& to,
             ForwardKind kind = ForwardKind::kWrites)
      : Stage(std::move(its_setup), to.id),
        LeaderClient(routing(), lane(), std::move(table), to),
        kind_(kind) {}

  // Before Launch. A read or a PUBLISH may stand behind a write: it runs at its place in the log.
  // A command with `retry`, the client's own session and number (CLIENT IDEMPOTENCY), is
  // alone in its stage, because no other can follow its number. With the lane's session: the number
  // of a blocking command whose outcome is unknown (CancelWait).
  void Add(const CommandSpec& spec, UnsentCommand unsent);
  // So many commands may be added.
  void Reserve(std::size_t commands) {
    constexpr std::size_t kReservedMax = 32;
    open_.reserve(std::min(commands, kReservedMax));
    answers_.reserve(open_.capacity());
  }
  // One connection does not fill a group's queue at the others' expense: what is left goes next.
  // Only a command that is alone may be larger than the bound: together with others the largest
  // would no longer fit into what a transport takes at once.
  bool HasRoomFor(std::size_t command_bytes) const {
    return open_.empty() || (first().session == lane().session() && open_.size() < commands_max_ &&
                             open_bytes_ + command_bytes <= kBytesMax);
  }

  // Whether a command may share a stage with commands of other shards.
  static bool MayShareCoordinator(const CommandSpec& spec, const PipelineRole& role = {});
  bool has_messages() const { return !messages_.empty(); }
  bool is_coordinated() const override { return kind_ == ForwardKind::kCoordinated; }
  // Before Launch: all its commands go to the coordinator. False: one of them may not.
  bool SendToCoordinator();
  // Before Launch: it is all that its client has under way, so it may join a bundle even if its
  // keys are in one shard.
  void AllowBundle() { may_join_traffic_ = true; }

  // Of its first and its last command. Pre: it has not been launched.
  const CommandNumber& first() const { return open_.front().number; }
  const CommandNumber& last() const { return open_.back().number; }

 private:
  static constexpr std::size_t kBytesMax = 4 << 20;

  // A command without its result.
  struct Open {
    std::size_t index = 0;      // into answers_
    CommandNumber number;       // the lane's, or the client's own
    std::string command;        // kept, because a refused proposal does not come back
    std::size_t origin_at = 0;  // in `command`
    bool runs_scripts = false;
    bool may_wait = false;  // its number may belong to a client in one of the shard's queues
    PipelineRole role;
    bool asks_for_reply = false;  // it has been replaced by SESHAT.REFUSE
  };

  void Start() override;
  void OnFinished() override;
  void OnUnclaimed() override;

  bool ServeHere() override;
  std::size_t WindowBytes() const override { return client() != nullptr ? open_bytes_ + room_ : 0; }
  ForwardRequest BeginForward() override;
  void EndForward() override;
  void OnForwarded(NodeId leader, ForwardReply reply) override;
  void WaitForRoom(const Error& why) override;
  void GiveUp(const Error& why) override { End(Refusal(why)); }
  void OnShardRemoved() override;
  MonotonicTime deadline() const override { return deadline_; }
  void OnDeadline() override;

  // Has the stage join a bundle of this node. False: it needs its shard, or the coordinator.
  bool JoinBundle();
  // `unit` is null if the stage has run under guards.
  void OnBundled(const Unit* unit, UnitOutcome outcome);
  // Sets `room_`, and tells the commands. False: the client has to wait for memory.
  bool ReserveRoom();
  // The shard has turned the command away, because its reply of `bytes` did not fit.
  void OnShortage(const Open& open, std::size_t bytes);
  // As ProposalGate::Propose means it.
  bool MaySkipLog() const;
  // The reply to a command that `leader` has refused with `error`.
  Reply RefusedBy(NodeId leader, Reply error) const;
  // Refuses the commands that need disk space, of which `leader` has none. False: there are none.
  bool RefuseGrowth(NodeId leader, const Reply& error);
  void OnOutcomes(std::vector<CommandOutcome> outcomes);
  void OnShareUsed();
  // Everything is answered by the leader.
  void FinishForwarded(LogIndex last_change);
  // The same by the coordinator.
  void FinishCoordinated();
  // Every command has its reply from the shard. Follows up the scripts, and finishes.
  void Conclude();
  void TrackReadsOfScripts();
  void PublishAndFinish();
  // A callback for any thread, which finishes the stage unless something else has.
  UniqueFunction<void()> FinishLater();
  void Answer(const Open& open, Reply reply);
  // With an error that does not come from applying the command.
  void Fail(const Open& open, Reply error);
  void OnAnswered(const Open& open, bool keeps_number = false);
  // Nobody listens for a blocking command any more, but it may have begun to wait and would take an
  // element. Sends a no-op under its number until the shard replies: that returns the command's
  // kept reply, which names the wait to end, or keeps a late copy from running.
  void CancelWait(const CommandNumber& number);
  // Gives every open command this reply and finishes.
  void End(const Reply& reply);
  // What to answer when the last attempt did nothing: an earlier one may have.
  Reply Refusal(const Error& why) const;

  ForwardKind kind_;
  const bool keeps_all_replies_ = table().state().feature_level >= kFeatureLevelKeptReplies;
  const std::size_t commands_max_ =
      std::min(client() != nullptr ? client()->reply_room.commands_max() : ReplyRoom::kCommandsMax,
               env().options.proposals_max);
  std::size_t room_ = 0;  // for its replies; 0: it is not reserved yet
  MemoryCharge room_charge_{client() != nullptr ? &client()->memory : nullptr, MemoryUse::kReads};
  std::size_t reply_bytes_ = 0;
  bool had_shortage_ = false;
  bool has_refused_reply_ = false;  // one that could never be delivered
  std::vector<Open> open_;
  StageMessages messages_;
  std::map<std::size_t, Reply> refusals_;  // by Open::index, of commands that a no-op has replaced
  std::size_t unanswered_ = 0;
  std::vector<std::uint64_t> turned_away_;  // numbers that are not released yet
  std::size_t open_bytes_ = 0;
  MonotonicTime deadline_ = started_at() + env().options.request_timeout;
  bool is_in_flight_ = false;  // proposed or forwarded
  int bundles_left_ = 3;       // that it may still join
  bool may_join_traffic_ = false;
  bool is_bundled_ = false;
  bool awaits_delivery_ = false;
  bool runs_scripts_ = false;
  ScriptEffects script_effects_;
  std::optional<std::uint64_t> tracking_mark_;  // set if a script is tracked
  LogIndex last_change_;                        // of the EventLog of the node that answered
  MonotonicTime forwarded_at_;
  std::uint64_t forwards_ = 0;  // that were traced
};

}  // namespace seshat
