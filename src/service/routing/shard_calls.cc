#include "routing/shard_calls.h"

#include <array>

#include "routing/read_stage.h"
#include "routing/write_stage.h"
#include "seshat/base/check.h"
#include "seshat/replica/outcome_replies.h"
#include "seshat/v1/shard.pb.h"

namespace seshat {
namespace {

// Unless it has been.
void Fulfill(std::optional<Future<Reply>::Promise>& promise, Reply reply) {
  if (!promise) return;
  Future<Reply>::Promise taken = *std::exchange(promise, std::nullopt);
  taken(std::move(reply));
}

}  // namespace

std::weak_ptr<Stage> ShardCalls::Send(GroupId group, const CommandSpec& spec,
                                      const UnsentCommand& command,
                                      std::shared_ptr<const ClientRecord> client,
                                      UniqueFunction<void(Stage::Answer)> done) const {
  const std::shared_ptr<const RoutingTable> newest = table();
  const ShardRoute* const route = newest->FindGroup(group);
  if (route == nullptr) {
    lane().Bind(std::move(done))(
        Stage::Answer{.settled = true, .reply = ReplyOf(TurnedAway::kElsewhere)});
    return {};
  }
  StageSetup setup = setup_;
  setup.client = std::move(client);
  setup.started_at = Now();
  std::shared_ptr<Stage> stage;
  if (command.kind == ForwardKind::kReads) {
    auto reads = std::make_shared<ReadStage>(std::move(setup), newest, *route);
    reads->AddEncoded(command.encoded);
    stage = std::move(reads);
  } else {
    auto writes = std::make_shared<WriteStage>(std::move(setup), newest, *route, command.kind);
    writes->Add(spec, command.encoded, command.runs_scripts, command.retry);
    stage = std::move(writes);
  }
  stage->Launch([done = std::move(done)](std::vector<Stage::Answer> answers) mutable {
    done(std::move(answers.front()));
  });
  return stage;
}

Future<Reply> ShardCalls::Call(GroupId group, ForwardKind kind, Arguments arguments,
                               int database) const {
  const CommandSpec* const spec = DataCommandTable().Find(arguments[0]);
  SESHAT_CHECK(spec != nullptr);
  Future<Reply> reply;
  Send(group, *spec, {.encoded = EncodeClientCommand(database, arguments), .kind = kind}, nullptr,
       [done = PromiseOf(reply)](Stage::Answer answer) mutable {
         done(answer.encoded.empty() ? std::move(answer.reply) : answer.Decoded());
       });
  return reply;
}

Future<Reply> ShardCalls::Step(GroupId group, const v1::ShardStep& step, bool needs_room) const {
  const std::string bytes = step.SerializeAsString();
  return Call(group, needs_room ? ForwardKind::kWrites : ForwardKind::kUpkeep,
              std::array{kShardStep, std::string_view(bytes)});
}

Future<Reply> ShardCalls::ProposeToSystem(std::string command) const {
  Future<Reply> reply;
  routing().ProposeSystemCommand(
      routing().SystemGroup(), std::move(command),
      lane().Bind([done = PromiseOf(reply)](const Result<Reply>& result) mutable {
        done(result ? *result : Reply::Error(result.error().message()));
      }));
  return reply;
}

Future<Reply> ShardCalls::CatchUp(GroupId group) const {
  Future<Reply> reply;
  routing().router.CatchUp(group,
                           lane().Bind([done = PromiseOf(reply)](const Status& status) mutable {
                             done(status ? Reply::Ok() : NotAppliedBecause(status.error()));
                           }));
  return reply;
}

Future<Reply> ShardCalls::SleepUntil(MonotonicTime when) const {
  Future<Reply> reply;
  lane().PushAt(when, [done = PromiseOf(reply)]() mutable { done(Reply::Ok()); });
  return reply;
}

Future<Reply> AwaitAll(std::vector<Future<Reply>> calls) {
  Reply result = Reply::Ok();
  for (const Future<Reply>& call : calls) {
    Reply reply = co_await call;
    if (reply.IsError() && !result.IsError()) result = std::move(reply);
  }
  co_return result;
}

CallTimeout::CallTimeout(const ShardCalls& calls, MonotonicTime when, Reply late) {
  if (when == kNever) return;
  watched_ = std::make_shared<Watched>();
  watched_->late = std::move(late);
  calls.lane().PushAt(when, [weak = std::weak_ptr(watched_)] {
    const std::shared_ptr<Watched> watched = weak.lock();
    if (watched == nullptr) return;
    watched->is_due = true;
    for (const auto& each : std::exchange(watched->promises, {})) {
      if (const auto promise = each.lock()) Fulfill(*promise, watched->late);
    }
  });
}

Future<Reply> CallTimeout::Watch(const Future<Reply>& call) const {
  if (watched_ == nullptr) return call;
  Future<Reply> result;
  if (watched_->is_due) {
    PromiseOf(result)(watched_->late);
    return result;
  }
  // The call owns the promise, so that a waiter goes when the call is dropped.
  auto promise = std::make_shared<std::optional<Future<Reply>::Promise>>(PromiseOf(result));
  watched_->promises.push_back(promise);
  call.Then([promise](Reply reply) { Fulfill(*promise, std::move(reply)); });
  return result;
}

}  // namespace seshat
