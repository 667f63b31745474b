// RoutingStage: commands that need several shards, or that a shard has turned away. It takes them
// one after the other, and routes each again until it has a reply.
//
// Many plain writes in a row are one transaction, a bundle. That keeps their order too, and costs a
// few rounds of consensus for all of them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "routing/io_lane.h"
#include "routing/shard_calls.h"
#include "routing/stage.h"

namespace seshat {

class Coordinator;
class ScriptRunner;

// Threads: as Stage.
class RoutingStage final : public Stage {
 public:
  // It runs those of `answers` that have an `unsent` command, and keeps the others in their places.
  // `waits_until`: set when the last one is a blocking command that has waited elsewhere already.
  RoutingStage(StageSetup its_setup, std::shared_ptr<ScriptRunner> scripts,
               std::vector<Answer> answers, std::optional<MonotonicTime> waits_until);

  static constexpr std::size_t kBundleCommandsMin = 32;
  static bool FitsInBundle(const CommandSpec& spec, const CommandNumber& retry);
  // Before Launch. False: it is full.
  bool Add(const CommandSpec& spec, std::string command);

  void StopWaiting(Reply reply) override;

 private:
  // What it knows of the command whose turn it is.
  struct Turn {
    MonotonicTime until = {};
    std::size_t attempts = 0;
    std::size_t lock_conflicts = 0;
    bool needs_coordinator = false;  // although its arguments name one shard
    bool has_waited = false;
    bool is_too_large = false;  // for a coordinator
    std::shared_ptr<Coordinator> coordinator = {};
  };

  struct PlaceInLine {
    WaitLines::iterator line;
    std::list<Stage*>::iterator place;
  };

  void Start() override { TakeNext(); }
  void OnAbandoned() override;
  // A callback that calls `function` unless the stage has finished by then.
  template <typename Function>
  auto WhileRunning(Function function);

  void TakeNext();
  // Routes the current command.
  void Retry();
  // False: the next commands make no bundle.
  bool TakeBundle();
  void RunBundle(std::size_t count);
  void SendTo(const ShardRoute& route);
  void OnAnswer(Answer answer);
  void Coordinate(bool is_in_one_shard);
  void OnReply(Reply reply);
  void OnTurnedAway(TurnedAway why);
  void Conclude(Answer answer);

  void BeginWaiting(const Coordinator& coordinator);
  // The next command in the line takes over.
  void LeaveLine();
  void AwaitChanges();
  void AwaitChange(GroupId group, std::vector<std::string> arguments);

  const CommandSpec& spec() const { return *answers_[next_].spec; }
  UnsentCommand& command() { return *answers_[next_].unsent; }

  const ShardCalls calls_;
  const std::shared_ptr<ScriptRunner> scripts_;
  std::size_t next_ = 0;  // into answers_
  Turn turn_;
  std::size_t added_bytes_ = 0;
  std::size_t single_until_ = 0;  // into answers_: those before it make no bundle
  std::weak_ptr<Stage> call_;     // the one to a single shard

  // Of a blocking command on several shards.
  std::optional<MonotonicTime> waits_until_;
  std::optional<Reply> end_of_waiting_;  // its reply, as soon as no attempt is under way
  bool is_waiting_ = false;              // for a change of its keys
  std::uint64_t waits_ = 0;              // answers to earlier ones are ignored
  std::optional<PlaceInLine> in_line_;
  std::map<GroupId, std::vector<std::string>> awaited_;  // the calls that watch its keys
};

}  // namespace seshat
