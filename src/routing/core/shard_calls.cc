#include "seshat/routing/shard_calls.h"

#include <array>

#include "seshat/base/check.h"
#include "seshat/routing/read_stage.h"
#include "seshat/routing/write_stage.h"
#include "seshat/v1/shard.pb.h"

namespace seshat {
namespace {

Reply ChargeTo(const std::weak_ptr<GatherMemory>& memory, Reply part) {
  const std::shared_ptr<GatherMemory> alive = memory.lock();
  if (alive != nullptr && !alive->Add(ReplyMemoryBytes(part)))
    return ReplyOf(TurnedAway::kElsewhere);
  return part;
}

Reply ReplyIn(Stage::Answer answer) {
  return answer.encoded.empty() ? std::move(answer.reply) : answer.Decoded();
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
    writes->Add(spec, command);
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
       [done = PromiseOf(reply), kind, memory = memory_](Stage::Answer answer) mutable {
         Reply part = ReplyIn(std::move(answer));
         done(kind == ForwardKind::kReads ? ChargeTo(memory, std::move(part)) : std::move(part));
       });
  return reply;
}

Future<CallResult<Reply>> ShardCalls::Request(GroupId group, ForwardKind kind,
                                              Arguments arguments) const {
  Future<CallResult<Reply>> result;
  Call(group, kind, arguments).Then([done = PromiseOf(result)](Reply answer) mutable {
    done(ToCallResult(std::move(answer)));
  });
  return result;
}

Future<CallResult<Reply>> ShardCalls::Step(GroupId group, const v1::ShardStep& step,
                                           bool needs_room) const {
  const std::string bytes = step.SerializeAsString();
  const ForwardKind kind = needs_room ? ForwardKind::kWrites : ForwardKind::kUpkeep;
  // An ordered part runs in any case, so a refusal for lack of room would leave its outcome
  // unknown.
  const UnsentCommand command{
      .encoded = EncodeClientCommand(0, std::array{kShardStep, std::string_view(bytes)}),
      .kind = step.has_order() ? ForwardKind::kOrder : kind,
      .may_be_applied = step.has_run()};
  Future<CallResult<Reply>> result;
  Send(group, *DataCommandTable().Find(kShardStep), command, nullptr,
       [done = PromiseOf(result)](Stage::Answer answer) mutable {
         done(ToCallResult(ReplyIn(std::move(answer))));
       });
  return result;
}

Reply ShardCalls::Charged(Reply part) const {
  return ChargeTo(memory_, std::move(part));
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

Future<CallStatus> ShardCalls::CatchUp(GroupId group) const {
  Future<CallStatus> reply;
  routing().router.CatchUp(group,
                           lane().Bind([done = PromiseOf(reply)](const Status& status) mutable {
                             done(status ? CallStatus() : CallUnavailable(status.error()));
                           }));
  return reply;
}

Future<std::optional<NodeAnswer>> ShardCalls::Ask(NodeId node, NodeQuestion question) const {
  Future<std::optional<NodeAnswer>> answer;
  routing().Ask(node, std::move(question), lane().Bind(PromiseOf(answer)));
  return answer;
}

Future<Reply> ShardCalls::SleepUntil(MonotonicTime when) const {
  Future<Reply> reply;
  lane().PushAt(when, [done = PromiseOf(reply)]() mutable { done(Reply::Ok()); });
  return reply;
}

Future<CallStatus> AwaitAll(std::vector<Future<CallStatus>> calls) {
  CallStatus result;
  for (const Future<CallStatus>& call : calls) {
    CallStatus status = co_await call;
    if (result) result = std::move(status);
  }
  co_return result;
}

CallTimeout::CallTimeout(const ShardCalls& calls, MonotonicTime when) {
  if (when == kNever) return;
  watched_ = std::make_shared<Watched>();
  calls.lane().PushAt(when, [weak = std::weak_ptr(watched_)] {
    const std::shared_ptr<Watched> watched = weak.lock();
    if (watched == nullptr) return;
    watched->is_due = true;
    for (auto& expire : std::exchange(watched->on_due, {})) expire();
  });
}

void CallTimeout::WhenDue(UniqueFunction<void()> expire) const {
  if (watched_->is_due) return expire();
  watched_->on_due.push_back(std::move(expire));
}

}  // namespace seshat
