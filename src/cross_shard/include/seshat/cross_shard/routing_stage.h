// RoutingStage: commands that a shard has turned away, and those across shards that may block or
// that ask each shard by itself. It takes them in order, and routes each again until it has a
// reply.
//
// A command that meets a lock does not poll: it joins the coordinator's next batch, together with
// the commands behind it. The stage ends early at a read that is over its bound, and when its
// replies have become large.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "seshat/apply/script_round.h"
#include "seshat/routing/io_lane.h"
#include "seshat/routing/shard_calls.h"
#include "seshat/routing/stage.h"

namespace seshat {

// Threads: as Stage.
class RoutingStage final : public Stage {
 public:
  // It runs those of `answers` that have an `unsent` command, and keeps the others in their places.
  // `waits_until`: set when the last one is a blocking command that has waited elsewhere already.
  RoutingStage(StageSetup its_setup, std::vector<Answer> answers,
               std::optional<MonotonicTime> waits_until);

  void StopWaiting(Reply reply) override;

 private:
  // What it knows of the command whose turn it is.
  struct Turn {
    MonotonicTime until = {};
    std::size_t attempts = 0;
    bool needs_coordinator = false;  // although its arguments name one shard
    bool has_tried_to_wait = false;  // in its one shard, after the coordinator found nothing
    bool has_waited = false;
    bool is_in_burst = false;  // there is probably enough for the commands behind it, too
  };

  struct PlaceInLine {
    WaitLines::iterator line;
    std::list<Stage*>::iterator place;
    Revision revision = {};   // of the key, at the last attempt
    bool is_watched = false;  // since then
  };

  void Start() override { TakeNext(); }
  void OnAbandoned() override;
  // A callback that calls `function` unless the stage has finished by then.
  template <typename Function>
  auto WhileRunning(Function function);

  void TakeNext();
  // Routes the current command.
  void Retry();
  // Runs a command that each shard answers by itself, once the client has room for the replies.
  void Gather(const DataCommand& decoded);
  // Sends the next commands to the coordinator together. False: fewer than two may go.
  bool SendBundle();
  void Send(GroupId group, const UnsentCommand& command);
  void OnAnswer(Answer answer);
  void OnReply(Reply reply);
  void OnTurnedAway(TurnedAway why);
  void Conclude(Answer answer);

  void OnNothingYet(const NothingYet& nothing);
  // The next command in each line takes over. In a burst two more are tried at once, so that their
  // number doubles with each batch until one finds nothing.
  void LeaveLines();
  // Watches the keys in whose lines it is the first.
  void AwaitChanges();
  void TryAgain(bool is_in_burst);
  void AwaitChange(GroupId group, std::vector<std::string> arguments);

  const CommandSpec& spec() const { return *answers_[next_].spec; }
  UnsentCommand& command() { return *answers_[next_].unsent; }

  const ShardCalls calls_;
  std::size_t next_ = 0;         // into answers_
  std::size_t reply_bytes_ = 0;  // of the commands that it has routed
  Turn turn_;
  std::weak_ptr<Stage> call_;
  std::shared_ptr<GatherMemory> memory_;  // made by the first Gather

  // Of a blocking command on several shards.
  std::optional<MonotonicTime> waits_until_;
  std::optional<Reply> end_of_waiting_;        // its reply, as soon as no attempt is under way
  bool is_waiting_ = false;                    // for a change of its keys
  std::uint64_t waits_ = 0;                    // answers to earlier ones are ignored
  std::map<std::string, PlaceInLine> lines_;   // by row key
  std::optional<MonotonicTime> took_over_at_;  // of a line, during this wait
};

// Runs a valid command that does not block, as a part of another command of `client`.
// Threads: on the lane. Lifetime: `calls` and `arguments` are used only inside the call.
Future<Reply> RouteCommand(const ShardCalls& calls, std::shared_ptr<const ClientRecord> client,
                           int database, Arguments arguments);

}  // namespace seshat
