// ShardChain: one shard's newest base, and the unbroken log that is archived after it.
#pragma once

#include <cstdint>
#include <map>
#include <optional>

#include "seshat/archive/cut_collector.h"
#include "seshat/v1/archive_call.pb.h"

namespace seshat {

// Parameters named `volume` give the number in the uploaded objects' names; `elapsed_ms` is that of
// ArchiveManifest.
// Threads: owned by its user.
class ShardChain {
 public:
  enum class Coverage { kCovered, kNotYet, kBeforeBase, kNeverCommitted };

  explicit ShardChain(v1::ArchivedShard record);
  explicit ShardChain(const v1::ArchivedBase& base);

  const v1::ArchivedShard& record() const { return record_; }
  // A newer base that no cut has reached yet.
  const std::optional<v1::ArchivedBase>& next_base() const { return next_base_; }

  Coverage Check(CutPosition position) const;
  // The log has no command from the last cut to `index` that is older than this time.
  std::int64_t QuietUntilMs(LogIndex index) const;

  // False, and no change, unless the spans continue the chain.
  bool AddSpans(const v1::ShardUpload& upload, std::uint64_t volume, std::int64_t elapsed_ms);
  void OfferBase(const v1::ArchivedBase& base);

  // These two follow a cut that is covered at `index`. Returns whether the base has changed.
  bool RenewBase(LogIndex index, std::int64_t elapsed_ms);
  // Returns whether a flush lies between the previous cut and this one.
  bool PassCut(LogIndex index);

 private:
  v1::ArchivedShard record_;
  std::optional<v1::ArchivedBase> next_base_;
  std::map<LogIndex, Term> terms_;                       // each holds from its index on
  std::map<std::uint64_t, std::uint64_t> last_indexes_;  // of the spans, by volume
  // No entry after the last cut has commands, through this index.
  LogIndex quiet_index_;
  std::int64_t first_write_ms_ = 0;  // of the first that has; 0: unknown
};

}  // namespace seshat
