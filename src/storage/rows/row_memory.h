// RowMemory: the memory that the row tables of a node share.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <random>

namespace seshat {

struct RowBytes {
  std::size_t clean = 0;  // rows that the table files have too
  std::size_t dirty = 0;  // rows that are still to be written out
};

// Threads: thread-safe.
class RowMemory {
 public:
  explicit RowMemory(RowBytes limits) { SetLimits(limits); }

  void SetLimits(RowBytes limits) {
    clean_max_ = limits.clean;
    dirty_max_ = limits.dirty;
  }
  // A table's use has changed from `before` to `after`.
  void Update(RowBytes before, RowBytes after) {
    if (after.clean != before.clean) clean_ += after.clean - before.clean;
    if (after.dirty != before.dirty) dirty_ += after.dirty - before.dirty;
  }

  // Key filters count as clean rows, and may take an eighth of their limit.
  bool HasRoomForFilter(std::size_t bytes) const { return filters_ + bytes <= clean_max_ / 8; }
  bool TryTakeFilterBytes(std::size_t bytes) {
    if (!HasRoomForFilter(bytes)) return false;
    filters_ += bytes;
    clean_ += bytes;
    return true;
  }
  void ReleaseFilterBytes(std::size_t bytes) {
    filters_ -= bytes;
    clean_ -= bytes;
  }

  RowBytes used() const { return {.clean = clean_, .dirty = dirty_}; }
  bool IsFull() const { return clean_ > clean_max_; }
  bool IsNearlyFull() const { return clean_ > clean_max_ / 16 * 15; }
  // The other half takes the changes that are made during the write-out.
  bool IsWriteOutDue() const { return dirty_ > dirty_max_ / 2; }
  bool IsTooDirty() const { return dirty_ > dirty_max_; }

  // Random, so that no client can choose keys that collide.
  std::uint64_t hash_seed() const { return hash_seed_; }

 private:
  const std::uint64_t hash_seed_ =
      std::uint64_t{std::random_device()()} << 32 | std::random_device()();
  std::atomic<std::size_t> clean_max_{0};
  std::atomic<std::size_t> dirty_max_{0};
  std::atomic<std::size_t> clean_{0};
  std::atomic<std::size_t> dirty_{0};
  std::atomic<std::size_t> filters_{0};
};

}  // namespace seshat
