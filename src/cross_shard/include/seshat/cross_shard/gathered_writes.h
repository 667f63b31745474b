// GatheredWrites: what a run on gathered rows has changed, as the writes of a decision.
// Source: docs/design.md#writes-across-shards.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "seshat/apply/gathered_rows.h"
#include "seshat/base/error.h"
#include "seshat/routing/call_result.h"
#include "seshat/v1/shard.pb.h"

namespace seshat {

// Threads: owned by its user. Lifetime: must not outlive `gathered`.
class GatheredWrites {
 public:
  // Sends a step to a shard and waits for the number of its tree.
  using SendPages = std::function<CallResult<std::uint64_t>(GroupId, v1::StagedPages)>;

  // `chunk_bytes`: of the pages in one step.
  GatheredWrites(GatheredRows& gathered, std::size_t chunk_bytes)
      : gathered_(gathered), chunk_bytes_(chunk_bytes) {}

  // Once. `commands` are for shard 1. Throws as GatheredRows does.
  void Take(Keyspace& changed, const std::vector<std::string>& commands);

  // Only shards that change have one.
  std::map<GroupId, v1::ShardWrite>& writes() { return writes_; }
  std::size_t size_bytes() const;
  bool has_ttls() const { return has_ttls_; }
  bool needs_staging() const { return !transfers_.empty(); }
  // Sends the pages of large values ahead, in chunks.
  // Pre: the locks hold. Errors: the store's.
  Result<CallStatus> Stage(const SendPages& send);

 private:
  struct Transfer {
    v1::Root* root = nullptr;
    std::uint64_t source = 0;  // the gathered tree whose pages come first; 0: none
    v1::Root changes = {};
  };

  v1::ShardWrite& WriteOf(Slot slot) { return writes_[gathered_.ShardOf(slot)]; }
  // `changes` has the changed pages of the root's tree.
  void AddTree(v1::Root& root, std::uint64_t tree, v1::Root changes, bool may_stage);
  // Copies the pages of the gathered tree `source` into `root`, and adds their size to `bytes`. It
  // stops once that exceeds `bytes_max`.
  void CopyPages(std::uint64_t source, v1::Root& root, std::size_t& bytes, std::size_t bytes_max);
  void AddEvents(const std::vector<KeyChange>& changes);
  CallStatus Stage(Transfer& transfer, const SendPages& send);

  GatheredRows& gathered_;
  const std::size_t chunk_bytes_;
  std::map<GroupId, v1::ShardWrite> writes_;
  std::vector<Transfer> transfers_;
  std::size_t page_bytes_ = 0;  // in `writes_`
  bool has_ttls_ = false;
};

}  // namespace seshat
