// WriteStage: writes on their way through the log: proposed here if this node leads their group,
// else forwarded to the node that does, in one hop; parked while nobody does.
//
// A write whose outcome is not known is sent again: its session and number make it count once, and
// bring back the reply of the first time. Source: docs/design.md#retries.
#pragma once

#include <algorithm>
#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "routing/stage.h"
#include "seshat/replica/command_waiter.h"

namespace seshat {

// Threads: as Stage.
class WriteStage final : public Stage {
 public:
  explicit WriteStage(StageSetup setup, ForwardKind kind = ForwardKind::kWrites)
      : Stage(std::move(setup)), kind_(kind) {}

  bool IsWrite() const override { return true; }
  // Before Launch. `command` is a DataCommand. A read may stand behind a write: it runs at its
  // place in the log.
  // `retry`: the client's own session and number (CLIENT IDEMPOTENCY), or none. Such a command is
  // alone in its stage, because no other can follow its number. With the lane's session: the number
  // of a blocking command whose outcome is unknown (CancelWait).
  void Add(const CommandSpec& spec, std::string command, bool runs_scripts = false,
           const CommandNumber& retry = {});
  // One connection does not fill a group's queue at the others' expense: what is left goes next.
  // Only a command that is alone may be larger than the bound: together with others the largest
  // would no longer fit into what a transport takes at once.
  bool HasRoomFor(std::size_t command_bytes) const {
    return open_.empty() || (first().session == lane().session() && open_.size() < kCommandsMax &&
                             open_bytes_ + command_bytes <= kBytesMax);
  }

  // Of its first and its last command. Pre: it has not been launched.
  const CommandNumber& first() const { return open_.front().number; }
  const CommandNumber& last() const { return open_.back().number; }

  MonotonicTime deadline() const override { return std::min(Stage::deadline(), replies_due_at_); }
  void OnDeadline() override;
  void Retry() override;

 private:
  static constexpr std::size_t kCommandsMax = 512;
  static constexpr std::size_t kBytesMax = 4 << 20;

  // A command without its result.
  struct Open {
    std::size_t index = 0;      // into answers_
    CommandNumber number;       // the lane's, or the client's own
    std::string command;        // kept, because a refused proposal does not come back
    std::size_t origin_at = 0;  // in `command`
    bool runs_scripts = false;
    bool may_wait = false;  // its number may belong to a client in one of the shard's queues
  };
  enum class Phase { kIdle, kProposed, kForwarded };

  void Start() override;
  void OnUnclaimed() override;
  void Attempt();
  void ProposeHere();
  void Forward(NodeId leader);
  void OnOutcomes(std::vector<CommandOutcome> outcomes);
  void OnForwarded(NodeId leader, Result<std::string> answer);
  void OnForwardReply(NodeId leader, std::string_view bytes);
  // Everything is answered by the leader.
  void FinishForwarded(LogIndex last_change);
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
  void TryAgain(NodeId asked, NodeId hint);
  void WaitForLeader();
  // A queue on the way is full: a little later it is not, or the client is told.
  void WaitForRoom(const Error& why);

  const ForwardKind kind_;
  std::vector<Open> open_;
  std::size_t unanswered_ = 0;
  std::vector<std::uint64_t> turned_away_;  // numbers that are not released yet
  std::size_t open_bytes_ = 0;
  MonotonicTime full_since_ = kNever;
  MonotonicTime replies_due_at_ = kNever;  // all are there, and wait for their events
  Phase phase_ = Phase::kIdle;
  MonotonicTime forwarded_at_;
  std::uint64_t forwards_ = 0;    // that were traced
  bool may_be_applied_ = false;   // an earlier attempt ended without an answer
  NodeId hint_;                   // who leads, by the word of another node
  std::size_t redirections_ = 0;  // hints followed since the last wait
};

}  // namespace seshat
