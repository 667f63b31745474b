// What DUMP gives and RESTORE takes: a value as in Redis's RDB files.
//
// We write the plainest forms of version 10, and read all that the `rdb` layer does. What keys and
// commands are is not known here. Source: Redis 7.0.15, rdb.c, listpack.c.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/ids.h"
#include "seshat/base/time.h"
#include "seshat/keyspace/command_budget.h"
#include "seshat/keyspace/value.h"
#include "seshat/resp/request.h"
#include "seshat/types/consumer_group.h"
#include "seshat/types/stream_id.h"

namespace seshat {

// The first feature level at which RESTORE takes the payloads of Redis after 7.0 and of Valkey.
inline constexpr FeatureLevel kFeatureLevelLaterDumps = kFeatureLevelBounded;

struct DumpedEntry {
  StreamId id = {};
  std::vector<std::string> fields = {};  // each with its value
};

struct DumpedConsumer {
  UnixMillis seen_at = {};
  std::optional<UnixMillis> active_at = {};  // when it last got an entry; -1: never; none: unknown
  std::map<StreamId, PendingEntry> pending = {};  // without the consumer's number
};

struct DumpedGroup {
  GroupPosition position = {};
  std::map<std::string, DumpedConsumer> consumers = {};  // by name
};

struct DumpedStream {
  StreamState state = {};  // without numbers for groups
  std::vector<DumpedEntry> entries = {};
  std::map<std::string, DumpedGroup> groups = {};  // by name
};

// Threads: a value type.
struct DumpedValue {
  ValueType type = ValueType::kString;
  std::vector<std::string> items =
      {};                           // of a hash: field, value, field, ...; of JSON: its encoding
  std::vector<double> scores = {};  // of a sorted set: one for each item
  // Of a hash: empty if no field has a TTL, else one for each field, zero for none.
  std::vector<UnixMillis> expires_at = {};
  DumpedStream stream = {};  // it has no items
};

// A dump is made of a beginning, its items and the seal. `count`: of elements; of a stream: of
// blocks; nothing for a string or JSON. The score of each member of a sorted set follows it.
std::string BeginDump(ValueType type, std::uint64_t count);
void AppendDumpedText(std::string_view text, std::string& dump);
void AppendDumpedScore(double score, std::string& dump);
void AppendDumpedNumber(std::uint64_t number, std::string& dump);
void AppendDumpedId(StreamId id, std::string& dump);  // as two numbers
void AppendDumpedTime(UnixMillis time, std::string& dump);
// Follows the text of a JSON document.
inline constexpr char kDumpedModuleEnd = 0;
// A hash with field TTLs, which needs version 12. `earliest` is the first expiry of a field. Each
// field follows its expiry, which is 0 for none.
std::string BeginDumpWithFieldTtls(UnixMillis earliest, std::uint64_t count);
void AppendDumpedFieldExpiry(UnixMillis expires_at, UnixMillis earliest, std::string& dump);
// Version and checksum.
void SealDump(std::string& dump);
// The same with the lowest version that has the form of the value.
void SealDumpedValue(std::string& dump);

// Redis's compact sequence of texts and integers, being written.
// Threads: a value type.
struct Listpack {
  std::string items = {};
  std::size_t count = 0;

  void Add(std::string_view text);
  void Add(std::uint64_t number);
  void Add(const Listpack& other);
  std::string Sealed() const;  // as Redis has it

 private:
  void EndItem(std::size_t begin);
};

// The entries of a stream in blocks, as Redis keeps them: ids are differences, and fields that are
// those of the first entry are not repeated.
// Threads: owned by its user.
class DumpedBlocks {
 public:
  // `fields`: each with its value.
  void Add(StreamId id, Arguments fields);
  // Completes the last block.
  void EndBlock();
  // The blocks that were completed since the last call.
  std::string TakeBlocks();
  std::uint64_t block_count() const { return block_count_; }

 private:
  std::string blocks_;
  std::uint64_t block_count_ = 0;
  // The last one, which is not among the blocks yet.
  StreamId first_id_;
  Listpack first_fields_;
  Listpack entries_;
  std::uint64_t entry_count_ = 0;
};

// Any bytes from outside. Throws Redis's error replies. No collection but a stream is empty, none
// has anything twice, and no score is NaN. The ids of a stream's entries ascend, up to its last id;
// no time or count is negative. What is read needs at most 512 MiB.
// It throws OverBudget if that exceeds what `budget` has left. `key` is for errors.
// `level` is the entry's, and decides which formats are known.
DumpedValue ReadDump(std::string_view key, std::string_view dump, FeatureLevel level,
                     CommandBudget& budget);

// Libraries of functions: this byte before the text of each. Errors likewise.
inline constexpr char kDumpedLibrary = '\xf5';
std::vector<std::string> ReadDumpedLibraries(std::string_view dump);

}  // namespace seshat
