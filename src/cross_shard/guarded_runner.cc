#include "seshat/cross_shard/guarded_runner.h"

#include <algorithm>
#include <chrono>
#include <functional>
#include <utility>

#include "seshat/apply/command_scope.h"

namespace seshat {
namespace {

// A round takes no further stage once it has so many commands.
constexpr std::size_t kRoundCommandsTarget = 2048;
// A larger stage would probably write more than a unit may.
constexpr std::size_t kStageBytesMax = 512 << 10;

// Each stage that is committed earns 1, so the credit runs out if over a third of them are refused.
constexpr int kCostOfRefusal = 2;
constexpr int kCreditMax = 64;
constexpr int kCreditOfTrial = 16;
// The locks of batches refuse guards, and those stages make further batches. To get out of that,
// all nodes try again at the same moment: a multiple of a period, which doubles after each failed
// trial.
constexpr int kTrialDoublingsMax = 3;

}  // namespace

GuardedRunner::GuardedRunner(ShardCalls calls, std::shared_ptr<ScriptRunner> scripts,
                             std::shared_ptr<Bundler> bundler)
    : RoundLoop(std::move(calls)),
      scripts_(std::move(scripts)),
      bundler_(std::move(bundler)),
      credit_(kCreditMax) {}

void GuardedRunner::Submit(std::vector<std::string> commands, std::size_t room, bool awaits_run,
                           UniqueFunction<void(UnitOutcome)> done) {
  GuardedStage stage{std::vector<BatchCommand>(commands.size()), room, awaits_run, std::move(done)};
  std::size_t bytes = 0;
  for (std::size_t i = 0; i < commands.size(); ++i) {
    BatchCommand& command = stage.commands[i];
    command.bytes = std::move(commands[i]);
    Decode(command, calls_.env().commands);
    command.decoded.origin.session = 0;
    command.decoded.origin.follows = 0;
    bytes += command.bytes.size();
    if (command.may_block || command.scope.texts || command.scope.slots.IsAll() ||
        bytes > kStageBytesMax) {
      return stage.done({.is_refused = true});
    }
  }
  Enqueue(std::move(stage));
}

Future<CallStatus> GuardedRunner::ServeRound(std::vector<GuardedStage> stages) {
  const MonotonicTime begun_at = calls_.Now();
  // Neither a shard that is stuck nor another shard's long script holds up the stages for long.
  const MonotonicTime until = begun_at + (2 * timeout_.value());
  const CallTimeout timeout(calls_, until);
  if (std::ranges::any_of(stages, std::bind_front(&GuardedRunner::NamesWrittenKey, this))) {
    std::ignore = co_await timeout.Watch(bundler_->RunAnswered());
  }
  const auto round = std::make_shared<GuardedRound>(calls_, scripts_, std::move(stages),
                                                    obstacles_->Avoided(), timeout_.value());
  const CallStatus ran = co_await round->Run(until);
  timeout_.Adapt(calls_.Now() - begun_at, ran.has_value(), calls_.env().options);
  for (const auto& [shard, failure] : round->failures()) {
    if (!failure.IsTurnedAway()) obstacles_->Add(shard, failure);
  }
  if (!ran) {
    for (GuardedStage& stage : round->stages()) End(stage, {.is_refused = true});
    co_return ran;
  }
  const CallTimeout commit_timeout(calls_, calls_.Now() + (2 * timeout_.value()));
  co_return co_await commit_timeout.Watch(Commit(round));
}

std::vector<GuardedStage> GuardedRunner::TakeRequests() {
  const bool can_order = IsOpen() && CanOrder();
  const auto meets_obstacle = [&](const BatchCommand& command) {
    return obstacles_->Find(command) != nullptr;
  };
  std::vector<GuardedStage> stages;
  for (std::size_t commands = 0; !queue_.empty() && commands < kRoundCommandsTarget;
       queue_.pop_front()) {
    GuardedStage& next = queue_.front();
    if (!can_order || std::ranges::any_of(next.commands, meets_obstacle)) {
      next.done({.is_refused = true});
      continue;
    }
    commands += next.commands.size();
    stages.push_back(std::move(next));
  }
  return stages;
}

bool GuardedRunner::NamesWrittenKey(const GuardedStage& stage) const {
  return std::ranges::any_of(stage.commands, [&](const BatchCommand& command) {
    return TouchedKeys(command.decoded, calls_.env().commands).Meet(written_);
  });
}

Future<CallStatus> GuardedRunner::Commit(std::shared_ptr<GuardedRound> round) {
  const std::shared_ptr<GuardedRunner> self = shared_from_this();
  written_.keys.clear();
  std::vector<Future<CallStatus>> commits;
  for (GuardedStage& stage : round->stages()) {
    if (stage.end == GuardedStage::End::kNotRun) {
      std::exchange(stage.done, nullptr)({.is_refused = true, .is_contended = true});
    } else if (stage.end != GuardedStage::End::kGuarded) {
      End(stage, {.is_refused = stage.end == GuardedStage::End::kRefused});
    }
    if (!stage.done) continue;
    written_.keys.append_range(stage.written_keys);
    // The loop goes on only after the bundler has finished its step.
    auto on_end = calls_.lane().Bind(PromiseOf(commits.emplace_back()));
    bundler_->Submit(
        stage.unit, 0, stage.awaits_run,
        [self, round, &stage, on_end = std::move(on_end)](UnitOutcome outcome) mutable {
          self->End(stage, std::move(outcome));
          on_end(CallStatus());
        });
  }
  std::ranges::sort(written_.keys);
  co_return co_await AwaitAll(commits);
}

void GuardedRunner::End(GuardedStage& stage, UnitOutcome outcome) {
  if (outcome.is_refused) {
    calls_.env().Count("guarded_stages_refused_total",
                       "Stages across shards that this node has run in vain, mostly because "
                       "another one has used the same key.");
    credit_ -= IsOpen() ? kCostOfRefusal : 0;
  } else if (!outcome.error) {
    credit_ = std::min(credit_ + 1, kCreditMax);
    if (credit_ == kCreditMax) doublings_ = 0;
    for (BatchCommand& command : stage.commands)
      outcome.computed.push_back(std::move(command.outcome));
  }
  if (credit_ <= 0) {
    const Duration period = calls_.env().options.guard_trial_period * (1 << doublings_);
    const std::chrono::milliseconds wall(calls_.env().ports.clock->WallNow().value);
    closed_until_ = calls_.Now() + period - (wall % period);
    doublings_ = std::min(doublings_ + 1, kTrialDoublingsMax);
    credit_ = kCreditOfTrial;
  }
  std::exchange(stage.done, nullptr)(std::move(outcome));
}

}  // namespace seshat
