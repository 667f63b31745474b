// ExpiryStory: a client that sets, reads, extends and removes TTLs, and records the history.
//
// Each command is sent alone, in a transaction or in a script. With shards, the last two may also
// name a key of another slot.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "clock_bounds.h"
#include "expiry_history.h"
#include "scheduler.h"
#include "story.h"

namespace seshat {

// The histories of the keys that all such clients share. A key is replaced before its history is
// too costly to check.
// Threads: owned by the simulation's thread.
class ExpiryHistories {
 public:
  // Returns the number of a key that has room for one more operation.
  std::size_t ChooseKey(Random& random);
  // Returns the place of the operation in the key's history.
  std::size_t Add(std::size_t key, ExpiryOperation operation);
  // Reset it to leave the operation out of the history.
  std::optional<ExpiryOperation>& At(std::size_t key, std::size_t place) {
    return by_key_[key][place];
  }
  std::optional<std::string> FindAnomaly() const;
  std::uint64_t CountAnswered() const;

 private:
  using History = std::vector<std::optional<ExpiryOperation>>;

  std::array<std::size_t, 4> in_use_ = {0, 1, 2, 3};
  std::vector<History> by_key_ = std::vector<History>(in_use_.size());
};

// Threads: owned by the simulation's thread.
class ExpiryStory final : public Story {
 public:
  ExpiryStory(const SimScheduler& scheduler, ClockBounds& clocks, ExpiryHistories& histories,
              bool has_shards)
      : scheduler_(scheduler), clocks_(clocks), histories_(histories), has_shards_(has_shards) {}

  void AllowWrites(bool may_write) { may_write_ = may_write; }

  std::vector<CommandText> NextCommands(Random& random, std::size_t client) override;
  bool IsAwaitingReply() const override { return replies_awaited_ > 0; }
  std::optional<std::string> OnReply(const Reply& reply) override;
  void GiveUp() override;

 private:
  const SimScheduler& scheduler_;
  ClockBounds& clocks_;
  ExpiryHistories& histories_;
  const bool has_shards_;
  bool may_write_ = true;
  std::uint64_t commands_sent_ = 0;
  // Of the operation in flight.
  std::size_t key_ = 0;
  std::size_t place_ = 0;
  std::size_t first_sample_ = 0;
  std::size_t replies_awaited_ = 0;
};

}  // namespace seshat
