#include "seshat/routing/stage_messages.h"

#include <cstdint>
#include <utility>

#include "seshat/apply/pipelined_commands.h"
#include "seshat/base/check.h"
#include "seshat/replica/proposal_batch.h"
#include "seshat/routing/broadcast.h"

namespace seshat {
namespace {

struct AwaitedCount {
  Reply* sum = nullptr;
  Future<std::vector<Reply>> others = {};
};

Future<Reply> AddAwaitedCounts(std::vector<AwaitedCount> counts) {
  for (const AwaitedCount& count : counts) {
    const std::vector<Reply> others = co_await count.others;
    for (const Reply& other : others) count.sum->integer += other.integer;
  }
  co_return Reply::Ok();
}

}  // namespace

PublishedMessage MessageOf(const CommandSpec& spec, Arguments arguments, const CommandNumber& id) {
  return {.is_for_shard = spec.full_name == "spublish",
          .channel = std::string(arguments[1]),
          .text = std::string(arguments[2]),
          .session = id.session,
          .number = id.number};
}

std::string StageMessages::Add(const StageSetup& setup, std::size_t index, std::string command) {
  Publishing& added = commands_[index];
  added.original = std::move(command);
  const auto for_shard = [&](std::string_view bytes, std::optional<std::size_t> place) {
    DataCommand one;
    SESHAT_CHECK(DecodeDataCommand(bytes, one).has_value());
    const CommandSpec* const spec = setup.routing->env.commands.Find(one.arguments[0]);
    if (spec == nullptr || !IsPublish(*spec)) return std::string(bytes);
    const std::uint64_t number = setup.lane->message_numbers().Next();
    added.messages.push_back({spec, one.arguments, number, place});
    return EncodeLoggedMessage(MessageOf(*spec, one.arguments, {setup.lane->session(), number}));
  };
  DataCommand whole;
  SESHAT_CHECK(DecodeDataCommand(added.original, whole).has_value());
  if (whole.kind == DataCommand::Kind::kClient) return for_shard(added.original, std::nullopt);
  std::vector<std::string> parts;
  parts.reserve(whole.commands.size());
  for (const std::string_view part : whole.commands) parts.push_back(for_shard(part, parts.size()));
  return EncodeTransaction(whole.watched, parts);
}

Future<Reply> StageMessages::Publish(const StageSetup& setup, std::vector<Stage::Answer>& answers,
                                     bool is_abandoned) {
  const ShardCalls calls(setup);
  IoLane& lane = *setup.lane;
  MessageCopies& copies = setup.routing->message_copies;
  std::vector<AwaitedCount> counts;
  for (auto& [index, command] : commands_) {
    Stage::Answer& answer = answers[index];
    if (!answer.encoded.empty()) answer.Replace(answer.Decoded());
    // PUBLISH does not depend on the log, but the writes of a client that has gone are given up.
    const bool is_skipped = answer.unsent != nullptr || (is_abandoned && answer.reply.IsError());
    for (const Message& message : command.messages) {
      const bool has_item = message.place && *message.place < answer.reply.items.size();
      if (!is_skipped &&
          (!message.place || has_item || answer.reply.outcome == ReplyOutcome::kReplyDropped)) {
        Reply receivers = Reply::Integer(static_cast<std::int64_t>(copies.Publish(
            MessageOf(*message.spec, message.arguments, {lane.session(), message.number}))));
        if (message.place && setup.client != nullptr) setup.client->may_have_unsent_messages = true;
        auto others = Broadcast(calls, *message.spec, message.arguments, message.number);
        if (!message.place) {
          answer.Replace(std::move(receivers));
          counts.push_back({&answer.reply, std::move(others)});
        } else if (has_item) {  // in a transaction, PUBLISH counts the receivers of one node
          answer.reply.items[*message.place] = std::move(receivers);
        }
      }
      lane.message_numbers().Release(message.number);
    }
    if (answer.unsent != nullptr) answer.unsent->encoded = std::move(command.original);
  }
  copies.ForgetBelow(lane.session(), lane.message_numbers().released_below());
  return AddAwaitedCounts(std::move(counts));
}

}  // namespace seshat
