// The applied half of Raft groups: one ordered key-value family per group.
//
// Writes are atomic but not synced: the log is the redo log.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <iterator>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/ports/row_data.h"

namespace seshat {

class ParallelReader;  // read_ahead.h

inline constexpr std::size_t kSmallRowBytesMax = 128 << 10;

enum class ReadTier {
  kMemory,    // never blocks on the disk; may answer kWouldBlock
  kAnywhere,  // may block
  // The same two for reading ahead. They answer kWouldBlock for a row over kSmallRowBytesMax.
  kSmallRowsInMemory,
  kSmallRows,
};

constexpr bool MayWaitForDisk(ReadTier tier) {
  return tier == ReadTier::kAnywhere || tier == ReadTier::kSmallRows;
}
constexpr std::size_t RowBytesMaxOf(ReadTier tier) {
  return tier == ReadTier::kMemory || tier == ReadTier::kAnywhere ? SIZE_MAX : kSmallRowBytesMax;
}

struct Lookup {
  enum class Outcome { kFound, kNotFound, kWouldBlock };
  Outcome outcome = Outcome::kNotFound;
  RowData value;            // kFound only
  bool has_waited = false;  // for the disk
};

struct StateOp {
  std::string key;
  std::optional<std::string> value;  // empty: delete
};

// Key prefixes, none of which begins with another.
using PrefixSet = std::set<std::string, std::less<>>;

inline bool HasPrefixOf(const PrefixSet& prefixes, std::string_view key) {
  const auto after = prefixes.upper_bound(key);
  return after != prefixes.begin() && key.starts_with(*std::prev(after));
}

struct StateBatch {
  // When set, everything but the keys that start with this prefix is dropped first, at a cost that
  // does not depend on the number of keys (a fresh generation of the family).
  std::optional<std::string> clear_all_but_prefix;
  // Then the rows that begin with one of these are dropped, whatever their number.
  std::vector<std::string> erased_prefixes;
  std::vector<StateOp> ops;  // in order
  // Is on the disk at return, with all that was written before. Expensive.
  bool is_durable = false;
  PrefixSet kept_prefixes = {};  // exceptions to `erased_prefixes`
};

// A consistent view of one group: later writes do not show in it.
// Threads: thread-safe. Lifetime: must not outlive its store.
class StateView {
 public:
  virtual ~StateView() = default;

  // Errors: kCorruption (the node is stopping).
  virtual Result<Lookup> Get(std::string_view key, ReadTier tier) const = 0;

  // Calls `visit` for each key in [first, end) in byte order until it returns false. May block.
  virtual Status Scan(
      std::string_view first, std::string_view end,
      const std::function<bool(std::string_view key, std::string_view value)>& visit) const = 0;
};

// Threads: thread-safe; writes to one group come from one thread at a time.
class StateStore {
 public:
  virtual ~StateStore() = default;

  // The newest value. Errors: kNotFound for an unknown group; kCorruption.
  virtual Result<Lookup> Get(GroupId group, std::string_view key, ReadTier tier) const = 0;

  // A hint that these rows are about to be read, so that the CPU's cache misses overlap. It never
  // blocks on the disk.
  virtual void Prefetch(GroupId /*group*/, std::span<const std::string> /*keys*/) const {}

  // Null while lookups rarely wait for the disk: other threads would only add to their CPU time.
  // Lifetime: that of the store.
  virtual ParallelReader* ReaderIfDiskBound() const { return nullptr; }

  // Errors: kNotFound for an unknown group.
  virtual Result<std::unique_ptr<StateView>> View(GroupId group) const = 0;

  // Durability: none at return. A disk error does not return: the node stops.
  virtual void Write(GroupId group, StateBatch batch) = 0;
};

}  // namespace seshat
