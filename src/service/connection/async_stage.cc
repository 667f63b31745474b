#include "connection/async_stage.h"

#include <utility>

#include "seshat/routing/node_calls.h"

namespace seshat {

void AsyncStage::Add(const Session& session, const CommandSpec& spec, Arguments arguments) {
  calls_.emplace(AddOpen(spec), AsyncCall{.node = session.node,
                                          .calls = ShardCalls(setup()),
                                          .command = {&spec, OwnedArguments(arguments)},
                                          .client = session.record,
                                          .inbox = session.inbox,
                                          .database = session.database,
                                          .replica = session.replica,
                                          .sees_own_slots = session.SeesOwnSlots()});
}

void AsyncStage::Start() {
  for (const auto& [index, call] : calls_) {
    const auto& [spec, arguments] = call.command;
    const Future<Reply> reply = spec->node.serve_async != nullptr
                                    ? spec->node.serve_async(call)
                                    : AskAllNodes(call.calls, *spec, arguments.view());
    reply.Then([self = Share(this), at = index](Reply result) {
      self->Settle(at, std::move(result));
      if (++self->answered_ == self->calls_.size()) self->Finish();
    });
  }
}

}  // namespace seshat
