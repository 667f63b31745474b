#include "replies/served_replies.h"

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "replies/kept_reply.h"
#include "replies/sessions.h"
#include "seshat/apply/reply_delivery.h"
#include "seshat/base/big_endian.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/transaction.h"

namespace seshat {
namespace {

// A row holds the AppliedState::steady_ms at which the client was served, and then its reply.
constexpr std::size_t kServedAtBytes = 8;

Row& ServedRow(Keyspace& rows, std::uint64_t number) {
  std::string row_key(kServedRowPrefix);
  AppendBigEndian64(row_key, number);
  return rows.Find(row_key);
}

std::optional<Reply> FindServedReply(Keyspace& rows, std::uint64_t number) {
  const Row& row = ServedRow(rows, number);
  if (!row.exists()) return std::nullopt;
  if (row.bytes.size() <= kServedAtBytes) ThrowMalformedRow(row.key);
  return DecodeKept(std::string_view(row.bytes).substr(kServedAtBytes));
}

void AddServedEvent(Keyspace& rows, ServedClient served) {
  // An array that names a command to be routed again is bounded, and only the event can carry it.
  const Reply& reply = served.reply;
  const bool has_moved = !reply.items.empty() && reply.items.front().turned_away;
  if (const std::size_t bytes = RoomOf(reply); bytes > kDefaultReplyRoom && !has_moved) {
    served.reply = NoRoomFor(bytes);
  }
  rows.events().served.push_back(std::move(served));
}

Reply ReadServedReply(Transaction& txn, Arguments args) {
  std::optional<Reply> reply =
      FindServedReply(txn.rows(), static_cast<std::uint64_t>(ToInteger(args[1])));
  return reply ? *std::move(reply) : OutcomeUnknown("the reply is no longer kept");
}

Reply ConfirmServed(Transaction& txn, Arguments args) {
  for (const std::string_view number : args.subspan(1)) {
    ForgetServedReply(txn.rows(), static_cast<std::uint64_t>(ToInteger(number)));
  }
  return Reply::Ok();
}

}  // namespace

void SendServedReply(Keyspace& rows, ServedClient served) {
  if (!rows.AtLevel(kFeatureLevelKeptReplies)) {
    return rows.events().served.push_back(std::move(served));
  }
  std::string& row = rows.Edit(ServedRow(rows, served.number));
  AppendBigEndian64(row, rows.applied().steady_ms);
  row += EncodeKept(served.reply, rows.applied().feature_level);
  AddServedEvent(rows, std::move(served));
}

bool RepeatServedReply(Keyspace& rows, std::uint64_t session, std::uint64_t number) {
  std::optional<Reply> reply = FindServedReply(rows, number);
  if (!reply) return false;
  AddServedEvent(rows, {.session = session, .number = number, .reply = *std::move(reply)});
  return true;
}

void ForgetServedReply(Keyspace& rows, std::uint64_t number) {
  if (Row& row = ServedRow(rows, number); row.exists()) rows.Edit(row).clear();
}

void ForgetOldServedReplies(Keyspace& rows) {
  if (!rows.AtLevel(kFeatureLevelKeptReplies)) return;
  std::vector<std::string> old;
  rows.Scan(kServedRowPrefix, PrefixEnd(kServedRowPrefix),
            [&](std::string_view row_key, std::string_view row) {
              if (row.size() <= kServedAtBytes) ThrowMalformedRow(row_key);
              if (ReadBigEndian64(row) + kNodeIdleMsMax < rows.applied().steady_ms) {
                old.emplace_back(row_key);
              }
              return true;
            });
  for (const std::string& row_key : old) rows.Edit(rows.Find(row_key)).clear();
}

std::span<const CommandSpec> ServedReplyCommands() {
  static constexpr CommandSpec kCommands[] = {
      {.full_name = kConfirmServed,
       .arity = -2,
       .flags = CommandFlag::kWrite | CommandFlag::kBetweenNodes | CommandFlag::kFreesSpace,
       .run = ConfirmServed,
       .level = kFeatureLevelKeptReplies},
      {.full_name = kReadServedReply,
       .arity = 2,
       .flags = CommandFlag::kBetweenNodes,
       .run = ReadServedReply,
       .level = kFeatureLevelKeptReplies},
  };
  return kCommands;
}

}  // namespace seshat
