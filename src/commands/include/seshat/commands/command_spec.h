// CommandSpec: a command's row in the table: its name, its shape and the function that runs it.
//
// What only people read of a command (summary, syntax) is in command_docs.json, for all of Redis 7.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <type_traits>
#include <vector>

#include "seshat/base/ids.h"
#include "seshat/base/slot_set.h"
#include "seshat/commands/node_policy.h"
#include "seshat/resp/reply.h"
#include "seshat/resp/request.h"

namespace seshat {

class Transaction;  // transaction.h
struct Session;     // of the service: a client's connection

// Redis's flags, as bits. kWrite: it goes through the log.
enum class CommandFlag : std::uint32_t {
  kNone = 0,
  kWrite = 1 << 0,
  kReadOnly = 1 << 1,
  kDenyOom = 1 << 2,
  kAdmin = 1 << 3,
  kPubSub = 1 << 4,
  kNoScript = 1 << 5,
  kBlocking = 1 << 6,
  kLoading = 1 << 7,
  kStale = 1 << 8,
  kFast = 1 << 9,
  kNoAuth = 1 << 10,
  kMayReplicate = 1 << 11,
  kNoMulti = 1 << 12,
  kMovableKeys = 1 << 13,
  kAllowBusy = 1 << 14,
  kNoAsyncLoading = 1 << 15,

  // Seshat's own; COMMAND does not show them.
  kSmallReply = 1 << 21,    // a write whose reply never contains stored data
  kBoundedWork = 1 << 22,   // a write whose work does not grow with the size of a collection
  kAudited = 1 << 23,       // each call leaves a line in the audit log
  kAlone = 1 << 24,         // begins when all earlier commands of its connection are answered, and
                            // later ones wait for it
  kRunsScripts = 1 << 25,   // the leader runs it, and the log has what it wrote
  kBetweenNodes = 1 << 26,  // a part of a command on several shards, or of a move of slots
  kFreesSpace = 1 << 27,    // accepted on a nearly full disk, although it has kDenyOom
  kNoTouch = 1 << 28,       // it does not reset OBJECT IDLETIME
  kTouches = 1 << 29        // a read that does so even after CLIENT NO-TOUCH
};

// The categories that a row has to name. Those that follow from the flags (@read, @write, @fast,
// @slow, @admin, @dangerous of admin, @pubsub, @blocking) are added by CategoriesOf.
enum class AclCategory : std::uint32_t {
  kNone = 0,
  kKeyspace = 1 << 0,
  kRead = 1 << 1,
  kWrite = 1 << 2,
  kSet = 1 << 3,
  kSortedSet = 1 << 4,
  kList = 1 << 5,
  kHash = 1 << 6,
  kString = 1 << 7,
  kBitmap = 1 << 8,
  kHyperLogLog = 1 << 9,
  kGeo = 1 << 10,
  kStream = 1 << 11,
  kPubSub = 1 << 12,
  kAdmin = 1 << 13,
  kFast = 1 << 14,
  kSlow = 1 << 15,
  kBlocking = 1 << 16,
  kDangerous = 1 << 17,
  kConnection = 1 << 18,
  kTransaction = 1 << 19,
  kScripting = 1 << 20,
  kJson = 1 << 21,
};

template <typename T>
concept BitSet = std::is_same_v<T, CommandFlag> || std::is_same_v<T, AclCategory>;

template <BitSet T>
constexpr T operator|(T a, T b) {
  return static_cast<T>(static_cast<std::uint32_t>(a) | static_cast<std::uint32_t>(b));
}
template <BitSet T>
constexpr bool Has(T set, T member) {
  return (static_cast<std::uint32_t>(set) & static_cast<std::uint32_t>(member)) != 0;
}

// Where the keys stand among the arguments, the name being number 0.
struct KeyPositions {
  int first = 0;  // 0: none at fixed places
  int last = 0;   // negative: counted from the end
  int step = 0;
  int count_at = 0;  // the argument that says how many keys follow it; 0: none does
};

// Runs on keys: as a read on the spot, as a log entry, in EXEC. Source: transaction.h.
using DataFunction = Reply (*)(Transaction& txn, Arguments arguments);
// Runs on the node that the client is connected to.
using SessionFunction = Reply (*)(Session& session, Arguments arguments);
// The keys of a command that has them behind keywords.
using KeyFinder = std::vector<std::string_view> (*)(Arguments arguments);

// What a command does with a key. Neither: it reveals at most the key's existence, type and size.
struct KeyUse {
  bool reads = false;
  bool changes = false;
};

// A key that a blocked command waits for. Without `group` or `after_id`, it waits for any value of
// its type. Lifetime: of the arguments.
struct AwaitedKey {
  std::string_view key = {};
  std::optional<std::string_view> group = {};     // a stream: new entries for this consumer group
  std::optional<std::string_view> after_id = {};  // a stream: an entry after this id
};

// What the options of a command with an optional BLOCK ask for.
enum class Blocks { kNo, kIfEmpty, kAlways };

// How the replies of several shards combine, for a read that each shard runs on its own keys.
enum class Merge {
  kNone,         // it is not such a read
  kKeyCount,     // the number of keys in all shards
  kConcatenate,  // the items of all replies
  kPickOne,      // one reply, weighted by the number of keys in each shard
  kSortByKey,    // the items, sorted by key and cut at LIMIT or NAMES
  kPerKey,       // each shard gets its own keys, and the items return to the order of the keys
};

// How the replies combine, for a command that can run as one command per key.
enum class Split { kNone, kAllOk, kSum, kConcatenate };

// What is special about a command on keys. The functions get arguments that fit the arity, but are
// otherwise not validated. They do not throw.
struct DataPolicy {
  // The keyspace event, if it is not the command's name; empty: none. See also EventNames.
  std::optional<std::string_view> event = {};
  // The slots that it needs in addition to those of its keys.
  SlotSet (*slots)(Arguments) = nullptr;
  // A read that locks do not reject: it waits for the earlier locks on these slots.
  SlotSet (*awaited_slots)(Arguments) = nullptr;
  Merge merge = Merge::kNone;
  Split split = Split::kNone;
  // The keys that log entries below kFeatureLevelBounded are checked by, if they differ.
  KeyFinder keys_before_level3 = nullptr;
  // What else differs below that level: the arity (0: the same), and whether scripts may call it.
  int arity_before_level3 = 0;
  // From that level, this argument is exempt from limits.value_bytes_max: it is a whole value, and
  // the command checks each element. 0: none is.
  std::size_t payload_at = 0;
  // What it waits for while it blocks; default: all its keys. The arguments are valid.
  std::vector<AwaitedKey> (*awaited_keys)(Arguments) = nullptr;
  // Only for a command that has a BLOCK option.
  Blocks (*blocks)(Arguments) = nullptr;
  // Only for a command with kWrite: whether this call is sure to change nothing, as SORT without
  // STORE. From feature level 5 it may then run as a read.
  bool (*only_reads)(Arguments) = nullptr;
  // The use of the key, if this call does less than the key specification in command_docs.json.
  std::optional<KeyUse> (*lesser_use)(Arguments) = nullptr;
  // The error for a user who may not read all keys, if this call reads keys that are not among its
  // arguments; otherwise empty.
  std::string_view (*other_keys_error)(Arguments) = nullptr;
};

// Threads: immutable. Source: Redis 7.4's command table, for everything but the functions.
struct CommandSpec {
  std::string_view full_name = {};  // lower case: "get", "client|setname"
  int arity = 0;                    // with the name; negative: at least that many
  CommandFlag flags = CommandFlag::kNone;
  AclCategory categories = AclCategory::kNone;
  KeyPositions keys = {};
  DataFunction run = nullptr;  // at most one of the two
  SessionFunction serve = nullptr;
  DataPolicy data = {};
  KeyFinder find_keys = nullptr;
  std::span<const CommandSpec> subcommands = {};
  // Refused until the cluster has this level, since a replica stops at a command it does not know.
  FeatureLevel level = kFeatureLevelMin;
  NodePolicy node = {};

  // For a row that is written without the names of its fields.
  constexpr CommandSpec With(const NodePolicy& policy) const {
    CommandSpec spec = *this;
    spec.node = policy;
    return spec;
  }

  // "setname" of "client|setname".
  std::string_view Name() const { return full_name.substr(full_name.find('|') + 1); }
  bool DependsOnLevel() const { return level > kFeatureLevelMin || data.arity_before_level3 != 0; }
  bool IsWrite() const { return Has(flags, CommandFlag::kWrite); }
  bool OnlyReads(Arguments arguments) const {
    return data.only_reads != nullptr ? data.only_reads(arguments) : !IsWrite();
  }
};

}  // namespace seshat
