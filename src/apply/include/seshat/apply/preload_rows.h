// The first state of the shard that a split creates. Source: docs/design.md#moving-slots.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "seshat/base/error.h"
#include "seshat/keyspace/applied_state.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/ports/state_store.h"

namespace seshat {

// The rows of some slots, unchanged and in ascending order, and the row `applied` of a shard that
// has imported them and serves no slot yet.
// Threads: owned by one thread at a time; may block. Lifetime: must not outlive its view.
class PreloadRows {
 public:
  using Sink = std::function<void(std::string_view row_key, std::string_view row)>;
  struct Target {
    LogIndex index = {};
    Term term = {};
    TransactionId importing = {};
  };

  // `source` is the row `applied` of `view`.
  PreloadRows(const StateView& view, const AppliedState& source, const SlotSet& slots,
              const Target& target);

  // Reads about `bytes_max`, or one large row, and passes on the rows that belong to the slots.
  // Errors: the store's; kCorruption.
  Status Read(std::size_t bytes_max, const Sink& sink);
  bool is_done() const { return stage_ == Stage::kDone; }
  std::uint64_t key_count() const { return applied_.KeyCount(); }
  // The trees by the keys of their roots. Pre: is_done.
  std::map<std::string, std::uint64_t> TakeTrees() { return std::move(trees_); }

 private:
  // In the order of the rows' keys.
  enum class Stage { kRoots, kPages, kExpiries, kOwnRows, kDone };

  void BeginNextStage(const Sink& sink);
  // False: the row is not one of the slots'. Errors: kCorruption.
  Result<bool> Count(std::string_view row_key, std::string_view row);

  const StateView& view_;
  const SlotSet slots_;
  AppliedState applied_;
  Stage stage_ = Stage::kRoots;
  std::deque<RowRange> ranges_;  // of this stage, not read yet
  std::map<std::string, std::uint64_t> trees_;
};

}  // namespace seshat
