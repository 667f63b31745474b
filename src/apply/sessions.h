// Sessions: why a command that is sent twice runs once.
//
// A node that took a command from a client may lose the leader before it has the reply. It then
// sends the command again, with the same session and number, and cannot know whether the first one
// is in the log. So the state keeps the replies of each session until the node says that it has
// them: a command that comes again gets the reply it had. Replies are kept in a row of the group's
// own, so they are the same on every replica and survive a change of leader.
// Source: docs/design.md#retries; Ongaro, "Consensus: Bridging Theory and Practice", 6.3.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "seshat/apply/data_command.h"
#include "seshat/commands/command_spec.h"
#include "seshat/keyspace/keyspace.h"
#include "seshat/resp/reply.h"

namespace seshat {

// A reply as it is kept; empty: it is too long for that.
std::string EncodeKept(const Reply& reply);

// The replies that are kept of one session.
// Threads: owned by its user. Lifetime: until the rows' batch is taken.
class KeptReplies {
 public:
  KeptReplies(Keyspace& rows, std::uint64_t session);

  // The reply to a command that has run before, or why it must not run. Nothing: it has to run now.
  std::optional<Reply> Find(std::uint64_t number) const;
  // Whether the command before this one in its pipeline was turned away (shard_state.h).
  bool IsBehindTurnedAway(const CommandOrigin& origin) const;
  // Whether a read's reply can be kept, and leaves room for those of writes.
  bool HasRoomFor(const CommandOrigin& origin, const Reply& reply) const;
  // Begins a client's session. If there are `sessions_max` already, the longest unused one is
  // forgotten.
  void Begin(std::size_t sessions_max);
  // `reply` is from EncodeKept. A session that was not used for a while is forgotten. Pre: `origin`
  // is of this session.
  void Keep(const CommandOrigin& origin, std::string_view reply);

 private:
  Keyspace& rows_;
  Row& row_;
  const bool is_client_;
};

// Commands that no client can send.
//   SESHAT.BEGINSESSION   begins a client's session; replies with its number without kClientSession
//   SESHAT.BEGINOWNEDSESSION session id   begins that session; replies with `id`. Needs
//                         kFeatureLevelBounded
std::span<const CommandSpec> SessionCommands();

}  // namespace seshat
