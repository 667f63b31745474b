#include "seshat/apply/pipelined_commands.h"

#include <array>
#include <cstdint>

#include "replies/kept_reply.h"
#include "seshat/apply/data_command.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/keyspace/transaction.h"

namespace seshat {
namespace {

constexpr std::uint64_t kBoundedReadBytesMax = 128 << 10;
constexpr std::uint64_t kBoundedReadStepsMax = 2048;

Reply LogMessage(Transaction& txn, Arguments args) {
  const auto session = static_cast<std::uint64_t>(ToInteger(args[4]));
  const auto number = static_cast<std::uint64_t>(ToInteger(args[5]));
  ClientEvents& events = txn.rows().events();
  events.messages.push_back({.is_for_shard = args[1] == "1",
                             .channel = std::string(args[2]),
                             .text = std::string(args[3]),
                             .session = session,
                             .number = number,
                             .logged_at = txn.now(),
                             .changes_before = events.changes.size()});
  return Reply::Ok();
}

}  // namespace

CommandBudget BoundedReadBudget() {
  return {kBoundedReadBytesMax, kBoundedReadStepsMax};
}

bool FitsBoundedRead(const Reply& reply) {
  return !EncodeKept(reply, kFeatureLevelResilient).empty();
}

std::string EncodeLoggedMessage(const PublishedMessage& message) {
  const std::string session = std::to_string(static_cast<std::int64_t>(message.session));
  const std::string number = std::to_string(message.number);
  const std::array<std::string_view, 6> arguments = {
      kLoggedMessage, message.is_for_shard ? "1" : "0", message.channel, message.text, session,
      number};
  return EncodeClientCommand(0, arguments);
}

std::span<const CommandSpec> PipelinedCommands() {
  // Like PUBLISH, it is subject neither to the limit on values nor to the one on disk space.
  static constexpr CommandSpec kCommands[] = {
      {.full_name = kLoggedMessage,
       .arity = 6,
       .flags = CommandFlag::kWrite | CommandFlag::kBetweenNodes | CommandFlag::kFreesSpace,
       .run = LogMessage,
       .level = kFeatureLevelResilient},
  };
  return kCommands;
}

}  // namespace seshat
