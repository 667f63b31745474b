// SpanningReadStage: reads of several shards that take no lock and write no log: one command such
// as MGET, or a run of pipelined reads. It reads first, then validates in each shard that nothing
// has changed. All values were current when the validation began. Source:
// docs/design.md#reads-across-shards.
#pragma once

#include <cstddef>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "seshat/apply/executor.h"
#include "seshat/clients/owned_arguments.h"
#include "seshat/cross_shard/shard_reader.h"
#include "seshat/routing/stage.h"

namespace seshat {

// Reads that it cannot serve are left `unsent`, for a RoutingStage.
// Threads: as Stage, but for a walk on the read pool: until it returns the stage is the pool's.
class SpanningReadStage final : public Stage {
 public:
  explicit SpanningReadStage(StageSetup its_setup);

  // Whether the command reads only the keys that it names.
  static bool Takes(const CommandSpec& spec);
  // As ReadStage's.
  void Add(const CommandSpec& spec, Arguments arguments, const ReadOptions& options, bool is_long);
  bool IsFull() const { return open_.size() >= kCommandsMax; }

 private:
  static constexpr std::size_t kCommandsMax = 128;

  struct Open {
    std::size_t index = 0;  // into answers_
    OwnedArguments arguments;
    ReadOptions options;
    SlotSet slots = {};
    Reply reply = {};  // not valid yet
  };
  enum class Pause { kNone, kWouldBlock, kConflict, kNeedsLog, kCannot };
  // One attempt at the open reads from `next_` on.
  struct Round {
    explicit Round(const ShardCalls& calls)
        : reader(calls),
          rows(*calls.env().ports.store, reader, {.tier = ReadTier::kMemory}),
          begun_at(calls.Now()) {}

    ShardReader reader;
    GatheredRows rows;
    const MonotonicTime begun_at;
    std::optional<ShardTransaction> remote;  // it locks nothing, and only fetches
    std::size_t end = 0;                     // into open_: those before it have a reply
    std::size_t reply_bytes = 0;
    const CommandBudget* running = nullptr;  // of the read that runs
    Pause pause = Pause::kNone;
    std::map<GroupId, SlotSet> locked;  // what has failed the validation for this reason
  };

  void Start() override;
  Future<Reply> Serve();
  Future<CallStatus> Read(Round& round);
  Future<CallStatus> FetchAhead(Round& round);
  void Walk(Round& round);
  // The round holds `bytes` besides its replies and rows. False: there is no room for that.
  bool Hold(const Round& round, std::size_t bytes);
  // Lowers round.end to the first read that is not valid.
  Future<CallStatus> Validate(Round& round);
  Validity ValidateHere(Round& round, GroupId shard, const ReadSet& reads,
                        const ReadPermit& permit) const;
  void Invalidate(Round& round, const SlotSet& slots);
  // The reads of this shard get an error, unless there is time to try again.
  void OnShardFailed(const Round& round, GroupId shard, const CallFailure& failure);
  // Drops the round's other replies.
  void SettleValid(const Round& round);
  void TurnAwayRest();

  const std::shared_ptr<GatherMemory> memory_;
  const ShardCalls calls_;
  std::vector<Open> open_;
  std::size_t next_ = 0;  // into open_
  bool is_long_ = false;
  std::size_t reply_bytes_ = 0;  // of the reads that are settled
  bool must_pause_ = false;      // before the next round
  SlotSet unreadable_;
  Reply why_unreadable_;
};

}  // namespace seshat
