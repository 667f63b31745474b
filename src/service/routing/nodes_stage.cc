#include "routing/nodes_stage.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "routing/forward_envelope.h"
#include "seshat/apply/data_command.h"
#include "seshat/resp/reply_decoder.h"

namespace seshat {
namespace {

constexpr Duration kPatience = std::chrono::seconds(1);

// Numbers are added, also where they stand behind a name; names are put together.
void Add(const Reply& more, Reply& together) {
  if (more.type == Reply::Type::kInteger) {
    together.integer += more.integer;
    return;
  }
  const bool has_numbers =
      together.items.size() > 1 && together.items[1].type == Reply::Type::kInteger;
  if (has_numbers && more.items.size() == together.items.size()) {
    for (std::size_t i = 1; i < more.items.size(); i += 2) {
      together.items[i].integer += more.items[i].integer;
    }
    return;
  }
  for (const Reply& name : more.items) {
    if (std::ranges::find(together.items, name) == together.items.end()) {
      together.items.push_back(name);
    }
  }
}

// SCRIPT KILL and FUNCTION KILL: a node that has killed one counts most, then a node that is busy
// with the other kind.
void AddKill(const Reply& more, Reply& together) {
  if (together.integer == 0 && (more.integer > 0 || more.IsError())) together = more;
}

Reply ForClient(const CommandSpec& spec, Reply together) {
  if (spec.Name() != "kill" || together.IsError()) return together;
  return together.integer > 0 ? Reply::Ok()
                              : Reply::Error("NOTBUSY No scripts in execution right now.");
}

}  // namespace

NodesStage::NodesStage(StageSetup setup, const CommandSpec& spec, Arguments arguments)
    : Stage(std::move(setup)),
      spec_(spec),
      command_(EncodeClientCommand(0, arguments)),
      index_(AddOpen(spec)),
      together_(AnswerForThisNode(context(), spec, arguments)) {}

Reply NodesStage::Tell(const StageSetup& setup, const CommandSpec& spec, Arguments arguments) {
  const auto stage = std::make_shared<NodesStage>(setup, spec, arguments);
  Reply here = ForClient(spec, stage->together_);
  stage->Abandon();
  stage->Launch();
  return here;
}

MonotonicTime NodesStage::deadline() const {
  return started_at() + kPatience;
}

void NodesStage::Start() {
  const NodeId here = context().options.node;
  const std::vector<ClusterMember>& members = lane().Table(context().router)->state().members;
  missing_ = static_cast<std::size_t>(
      std::ranges::count_if(members, [&](const auto& member) { return member.id != here; }));
  if (missing_ == 0) return Answer();
  const ForwardRequest request{.group = group(),
                               .commands = {command_},
                               .version = RespVersion::kResp3,
                               .user = "default",
                               .time_left = kPatience,
                               .request_id = context().last_request_id.fetch_add(1) + 1};
  const std::string encoded = EncodeForwardRequest(request);
  for (const ClusterMember& member : members) {
    if (member.id == here) continue;
    context().ports.transport->Call(
        member.id, CallKind::kForward, encoded, deadline(),
        [self = std::static_pointer_cast<NodesStage>(shared_from_this())](
            Result<std::string> answer) mutable {
          IoLane& lane = self->lane();
          lane.Push(
              [stage = std::move(self), answer = std::move(answer)] { stage->OnAnswer(answer); });
        });
  }
}

void NodesStage::OnAnswer(const Result<std::string>& answer) {
  if (finished()) return;
  if (answer) {
    const Result<ForwardReply> reply = DecodeForwardReply(*answer);
    if (reply && reply->replies.size() == 1) {
      RespDecoder decoder;
      decoder.Feed(reply->replies.front());
      if (const auto decoded = decoder.Next(); decoded && *decoded) {
        (spec_.Name() == "kill" ? AddKill : Add)(**decoded, together_);
      }
    }
  }
  if (--missing_ == 0) Answer();
}

void NodesStage::Answer() {
  Settle(index_, ForClient(spec_, std::move(together_)));
  Finish();
}

}  // namespace seshat
