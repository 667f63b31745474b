// RowCache: rows of a kv family that were read lately, in memory.
//
// RocksDB finds a row by some twenty comparisons, and each of them waits for memory; here it is
// two. What is found here is what a read of the family would give at that moment: while a batch is
// being written, nothing is known of its rows, so that readers see all of it or nothing.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "seshat/base/mutex.h"
#include "seshat/ports/state_store.h"

namespace seshat {

// What the caches of a node may take together.
// Threads: thread-safe.
class RowMemory {
 public:
  explicit RowMemory(std::size_t bytes_max);

  bool IsFull() const { return bytes() > bytes_max_.load(std::memory_order_relaxed); }
  bool IsNearlyFull() const {
    return bytes() > bytes_max_.load(std::memory_order_relaxed) / 16 * 15;
  }
  void SetMax(std::size_t bytes) { bytes_max_.store(bytes, std::memory_order_relaxed); }
  std::size_t bytes() const { return bytes_.load(std::memory_order_relaxed); }
  void Add(std::size_t bytes) { bytes_.fetch_add(bytes, std::memory_order_relaxed); }
  void Remove(std::size_t bytes) { bytes_.fetch_sub(bytes, std::memory_order_relaxed); }
  // Random, so that no client can make up keys that all lie in one place.
  std::uint64_t hash_seed() const { return hash_seed_; }

 private:
  std::atomic<std::size_t> bytes_max_;
  const std::uint64_t hash_seed_;
  std::atomic<std::size_t> bytes_{0};
};

// Threads: thread-safe; one thread at a time changes the family.
class RowCache {
 public:
  explicit RowCache(std::shared_ptr<RowMemory> memory);
  ~RowCache();
  RowCache(const RowCache&) = delete;
  RowCache& operator=(const RowCache&) = delete;

  // Nothing: read the family, and then call Add with the same `ticket`.
  std::optional<Lookup> Find(std::string_view key, std::uint64_t& ticket);
  // What the family gave, also when that was no row. It is not kept if anything has changed since
  // the ticket was given.
  void Add(std::string_view key, const Lookup& row, std::uint64_t ticket);

  // For a memory that has become smaller.
  void MakeRoom();
  // Lets some of the rows go that were not used lately. A cache makes room only among its own rows,
  // so without this an idle one would keep for ever what busy ones need.
  void Age();

  // Around the write of a batch to the family. Lifetime: the batch stays until EndChange.
  void BeginChange(const StateBatch& batch);
  void EndChange();

 private:
  struct Row;
  struct Change {
    Row* row;  // stays where it is until the change ends
    const StateOp* op;
  };
  struct alignas(64) Part {
    Mutex mutex;
    std::vector<Row*> buckets SESHAT_GUARDED_BY(mutex);  // a power of two of them, or none
    std::size_t row_count SESHAT_GUARDED_BY(mutex) = 0;
    std::size_t hand SESHAT_GUARDED_BY(mutex) = 0;  // the bucket that is looked at next for room
  };
  static constexpr std::size_t kParts = 64;
  static constexpr std::size_t kValueBytesMax = 64 << 10;  // a longer one costs more to copy

  std::atomic<std::size_t>& CountOf(std::string_view key) {
    return counts_[key.empty() ? 0 : static_cast<unsigned char>(key.front())];
  }
  // False: no row that begins like this is here, nor will one be added before the change ends.
  bool MayHave(std::string_view key) { return CountOf(key).load() > 0; }
  std::uint64_t HashOf(std::string_view key) const;
  Part& PartOf(std::uint64_t hash) { return parts_[hash % kParts]; }
  // The place that points to the row, or to null where it would be. Pre: there are buckets.
  static Row** Seek(Part& part, std::uint64_t hash, std::string_view key)
      SESHAT_REQUIRES(part.mutex);
  void Insert(Part& part, Row* row) SESHAT_REQUIRES(part.mutex);
  void Remove(Part& part, Row** place) SESHAT_REQUIRES(part.mutex);
  void MakeRoom(Part& part, std::size_t buckets_searched) SESHAT_REQUIRES(part.mutex);
  void AdvanceHand(Part& part) SESHAT_REQUIRES(part.mutex);
  void RemovePrefix(std::string_view prefix);

  const std::shared_ptr<RowMemory> memory_;
  // Odd while a batch is being written, and never the same again.
  std::atomic<std::uint64_t> changes_{0};
  std::vector<Change> changing_;  // of the thread that changes the family
  // Rows by their first byte: of most kinds none is ever here, and then changes cost nothing.
  std::array<std::atomic<std::size_t>, 256> counts_{};
  std::array<Part, kParts> parts_;
};

}  // namespace seshat
