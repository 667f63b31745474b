// The commands of a data group as opaque bytes: in proposals, in the log, and from node to node
// (message DataCommand).
//
// Decoding copies nothing: a log entry of many commands is applied from its own bytes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/time.h"
#include "seshat/resp/request.h"

namespace seshat {

// A key that is due, as its expiry event names it.
struct ExpiringKey {
  int place = 0;  // of its database (applied_state.h)
  std::string_view key = {};
  UnixMillis expires_at = {};
  Revision revision = {};

  bool operator==(const ExpiringKey&) const = default;
};

inline constexpr std::size_t kExpiringKeysMax = 1000;

// A key that a transaction depends on (Transaction::Watch).
struct WatchedKey {
  int database = 0;
  std::string_view key = {};
  Revision revision = {};

  bool operator==(const WatchedKey&) const = default;
};

// A node picks its first session by chance when it starts, and has at most so many.
inline constexpr std::uint64_t kSessionsOfANode = 4096;

// Sessions of clients (CLIENT IDEMPOTENCY) have this bit, those of nodes have not.
inline constexpr std::uint64_t kClientSession = std::uint64_t{1} << 63;
// The command that begins one. Its reply is the id that the client gives.
inline constexpr std::string_view kBeginSession = "seshat.beginsession";

// The room for the replies of a stage, unless its commands name another.
inline constexpr std::size_t kDefaultReplyRoom = 32 << 10;

// What makes a command one that may be sent again (docs/design.md#retries).
struct CommandOrigin {
  std::uint64_t session = 0;         // 0: none; it is sent once
  std::uint64_t number = 0;          // ascending in the session
  std::uint64_t answered_below = 0;  // the session has the replies to all lower numbers
  std::uint64_t node = 0;            // whose client may wait; 0: it cannot
  bool runs_scripts = false;         // it must run at the leader before it is in the log
  std::string_view user = {};        // with runs_scripts: whose rights it has; empty: all rights
  // How many commands of its stage come before it; below kFeatureLevelKeptReplies, at most 1. It is
  // turned away if the command with the number before it was.
  std::uint32_t follows = 0;
  bool is_monitored = false;      // with runs_scripts: a client of its node has sent MONITOR
  bool is_out_of_memory = false;  // with runs_scripts: its node is over maxmemory
  bool lists_reads = false;       // with runs_scripts: its node wants FinishedRun::read_keys
  bool is_bounded = false;        // a read that may get TurnedAway::kOverBound
  // For the coordinator of commands across shards.
  bool has_waited = false;       // a blocking command: one of its keys has changed
  bool awaits_delivery = false;  // it is answered when all shards have its writes
  // Since kFeatureLevelKeptReplies.
  std::uint64_t reply_room = 0;       // for its whole stage; 0: kDefaultReplyRoom
  std::uint64_t reply_bytes_max = 0;  // with `node`: for the reply that ends its wait; 0: no limit

  bool operator==(const CommandOrigin&) const = default;
};

// A client's command, its name first.
std::string EncodeClientCommand(int database, Arguments arguments);
// EXEC: `commands` were made by EncodeClientCommand. They run together, if what was watched has not
// changed.
std::string EncodeTransaction(std::span<const WatchedKey> watched,
                              std::span<const std::string> commands);
// To an encoded command of a client or a transaction. Only fields that are set are added.
void AppendOrigin(std::string& command, const CommandOrigin& origin);
// Pre: keys.size() <= kExpiringKeysMax.
std::string EncodeExpireKeys(std::span<const ExpiringKey> keys);

std::string EncodeMarkState();

// What ran at the leader before it was in the log (script_round.h): its writes, and its reply.
struct FinishedRun {
  CommandOrigin origin = {};
  std::vector<std::string_view> writes = {};     // each decodes as kClient or kTransaction
  std::string_view reply = {};                   // as it is kept (sessions.h)
  bool reads_keys = false;                       // it called a command that only reads
  std::vector<std::string_view> read_keys = {};  // none: they were not asked for, or are too many

  bool operator==(const FinishedRun&) const = default;
};
std::string EncodeFinishedRun(const FinishedRun& run);
// `runs` were made by EncodeFinishedRun. They take effect if the group's revision is still
// `expected` or `round_reads` are current (round_reads.h), and as of `ran_at`.
std::string EncodeFinishedRuns(Revision expected, UnixMillis ran_at,
                               std::span<const std::string> runs, std::string_view round_reads);
// Whether `command` has CommandOrigin::runs_scripts. Others may seem to.
bool MayRunScripts(std::string_view command);

// Threads: a value type; owned by its user. Lifetime: views lie in the decoded bytes.
struct DataCommand {
  enum class Kind { kClient, kExpire, kMark, kTransaction, kFinishedRuns };
  Kind kind = Kind::kClient;
  CommandOrigin origin = {};
  int database = 0;                              // kClient
  std::vector<std::string_view> arguments = {};  // kClient, never empty
  std::vector<ExpiringKey> expiring_keys = {};   // kExpire
  std::vector<WatchedKey> watched = {};          // kTransaction
  std::vector<std::string_view> commands = {};   // kTransaction: each decodes as kClient
  Revision expected_revision = {};               // kFinishedRuns
  UnixMillis ran_at = {};                        // kFinishedRuns
  std::vector<FinishedRun> runs = {};            // kFinishedRuns
  std::string_view round_reads = {};             // kFinishedRuns
};

// Replaces `command`, whose vectors keep their capacity from one command to the next.
// Errors: kCorruption when the bytes do not decode; kFailedPrecondition when a newer version of
// Seshat wrote them. `command` is then unspecified.
Status DecodeDataCommand(std::string_view bytes, DataCommand& command);

}  // namespace seshat
