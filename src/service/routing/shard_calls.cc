#include "routing/shard_calls.h"

#include <array>
#include <utility>

#include "routing/read_stage.h"
#include "routing/write_stage.h"
#include "seshat/apply/data_command_table.h"
#include "seshat/base/check.h"
#include "seshat/replica/outcome_replies.h"
#include "seshat/v1/shard.pb.h"

namespace seshat {

std::weak_ptr<Stage> ShardCalls::Send(GroupId group, const CommandSpec& spec,
                                      const UnsentCommand& command,
                                      std::shared_ptr<const ClientRecord> client,
                                      OnAnswer done) const {
  StageSetup setup{.context = context_,
                   .lane = lane_,
                   .table = table(),
                   .client = std::move(client),
                   .version = version_,
                   .started_at = Now(),
                   .noloop_client = noloop_client_};
  setup.route = setup.table->FindGroup(group);
  if (setup.route == nullptr) {
    lane_->Push([done = std::move(done)]() mutable {
      done({.settled = true, .reply = ReplyOf(TurnedAway::kElsewhere)});
    });
    return {};
  }
  std::shared_ptr<Stage> stage;
  if (command.kind == ForwardKind::kReads) {
    auto reads = std::make_shared<ReadStage>(std::move(setup));
    reads->AddEncoded(command.encoded);
    stage = std::move(reads);
  } else {
    auto writes = std::make_shared<WriteStage>(std::move(setup), command.kind);
    writes->Add(spec, command.encoded, command.runs_scripts, command.retry);
    stage = std::move(writes);
  }
  stage->Launch([done = std::move(done)](std::vector<Stage::Answer> answers) mutable {
    done(std::move(answers.front()));
  });
  return stage;
}

void ShardCalls::SendOwn(GroupId group, int database, Arguments arguments, ForwardKind kind,
                         Done done) const {
  const CommandSpec* const spec = DataCommandTable().Find(arguments[0]);
  SESHAT_CHECK(spec != nullptr);
  Send(group, *spec, {.encoded = EncodeClientCommand(database, arguments), .kind = kind}, nullptr,
       [done = std::move(done)](Stage::Answer answer) mutable {
         done(answer.encoded.empty() ? std::move(answer.reply) : answer.Decoded());
       });
}

void ShardCalls::Read(GroupId group, int database, Arguments arguments, Done done) const {
  SendOwn(group, database, arguments, ForwardKind::kReads, std::move(done));
}

void ShardCalls::Write(GroupId group, int database, Arguments arguments, Done done,
                       ForwardKind kind) const {
  SendOwn(group, database, arguments, kind, std::move(done));
}

void ShardCalls::Step(GroupId group, const v1::ShardStep& step, bool needs_room, Done done) const {
  const std::string bytes = step.SerializeAsString();
  SendOwn(group, 0, std::array{kShardStep, std::string_view(bytes)},
          needs_room ? ForwardKind::kWrites : ForwardKind::kUpkeep, std::move(done));
}

void ShardCalls::CatchUp(GroupId group, Done done) const {
  context_->router.CatchUp(group,
                           [lane = lane_, done = std::move(done)](const Status& status) mutable {
                             lane->Push([done = std::move(done), status]() mutable {
                               done(status ? Reply::Ok() : NotAppliedBecause(status.error()));
                             });
                           });
}

struct Joined::State {
  ShardCalls::Done done;
  std::size_t missing = 0;
  Reply reply = Reply::Ok();
};

Joined::Joined(ShardCalls::Done done) : state_(std::make_shared<State>()) {
  state_->done = std::move(done);
}

ShardCalls::Done Joined::Part() const {
  ++state_->missing;
  return [state = state_](Reply reply) {
    if (reply.IsError() && !state->reply.IsError()) state->reply = std::move(reply);
    if (--state->missing == 0) state->done(std::move(state->reply));
  };
}

}  // namespace seshat
