// Sessions: why a command that is sent twice runs once.
//
// A node that took a command from a client may lose the leader before it has the reply. It then
// sends the command again, with the same session and number, and cannot know whether the first one
// is in the log. So the state keeps the replies of each session until the node says that it has
// them: a command that comes again gets the reply it had. Replies are kept in rows of the group's
// own, so they are the same on every replica and survive a change of leader. A session's row holds
// its small replies, and refers to the large ones (stage_replies.h).
// Source: docs/design.md#retries; Ongaro, "Consensus: Bridging Theory and Practice", 6.3.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "replies/stage_replies.h"
#include "seshat/apply/data_command.h"
#include "seshat/commands/command_spec.h"
#include "seshat/keyspace/keyspace.h"
#include "seshat/resp/reply.h"

namespace seshat {

// What a node has not confirmed after this time is forgotten. It is far longer than a node tries to
// send a command.
inline constexpr std::uint64_t kNodeIdleMsMax = std::uint64_t{10} * 60 * 1000;

// The replies that are kept of one session.
// Threads: owned by its user. Lifetime: until the rows' batch is taken.
class KeptReplies {
 public:
  KeptReplies(Keyspace& rows, std::uint64_t session);

  // The reply to a command that has run before, or why it must not run. Nothing: it has to run now.
  std::optional<Reply> Find(std::uint64_t number) const;
  // Whether the command before this one in its pipeline was turned away (shard_state.h).
  bool IsBehindTurnedAway(const CommandOrigin& origin) const;
  // Set if `reply` does not fit into the room that is left to its stage: the command must be rolled
  // back, and gets this reply instead. Ends the command's budget, and may throw OverBudget.
  std::optional<Reply> RefusalOf(const CommandOrigin& origin, const Reply& reply) const;
  // Whether the reply is within the bound. Below kFeatureLevelKeptReplies, it must also leave the
  // session room for the replies of writes.
  bool MayKeepBoundedRead(const CommandOrigin& origin, const Reply& reply) const;
  // Begins a client's session. If there are `sessions_max` already, the longest unused one is
  // forgotten.
  void Begin(std::size_t sessions_max);
  // `reply` is from EncodeKept. A session that was not used for a while is forgotten. Pre: `origin`
  // is of this session.
  void Keep(const CommandOrigin& origin, std::string_view reply);

 private:
  bool is_client() const { return (session_ & kClientSession) != 0; }
  StageReplies RepliesOfStage(const CommandOrigin& origin) const;

  Keyspace& rows_;
  const std::uint64_t session_;
  Row& row_;
};

// Commands that no client can send.
//   SESHAT.BEGINSESSION   begins a client's session; replies with its number without kClientSession
//   SESHAT.BEGINOWNEDSESSION session id   begins that session; replies with `id`. Needs
//                         kFeatureLevelBounded
//   SESHAT.CONFIRM and SESHAT.REFUSE: see reply_delivery.h
std::span<const CommandSpec> SessionCommands();

}  // namespace seshat
