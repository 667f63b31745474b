// ArchiveLedger: the leader's account of the archive. It matches cuts with uploads, and composes
// the manifests. It does no I/O.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "inventory.h"
#include "pruning.h"
#include "seshat/archive/archiver.h"
#include "seshat/v1/archive_call.pb.h"
#include "shard_chain.h"

namespace seshat {

// A manifest, and what holds once it is written.
struct ManifestWrite {
  std::uint64_t number = 0;
  std::string previous;  // the name of the manifest before; empty: none
  std::vector<std::pair<std::string, std::string>> objects;  // name and content; the manifest last
  v1::ArchiveNotice notice;                                  // without age and problem
  std::int64_t cut_ms = 0;                                   // identifies its newest cut
  MonotonicTime cut_seen_at = kNever;                        // kNever: under an earlier leader
  std::optional<KeptObjects> kept;                           // set if it closes a volume
};

// Threads: owned by its user.
class ArchiveLedger {
 public:
  // `head`: as ArchiveCatalog has it.
  ArchiveLedger(const ArchiverOptions& options, Term term, v1::ArchiveManifest head,
                MonotonicTime now);

  // False if the archive is from another run under this cluster id: a second restore of one backup,
  // or disks that were rolled back.
  bool IsContinuedBy(const CollectedCut& cut) const;
  bool has_cuts() const { return newest_.cluster != nullptr; }
  void AddCut(CollectedCut cut, MonotonicTime now);
  // `volume`: the open one when the upload was ordered.
  void AddUpload(const v1::ShardUpload& upload, std::uint64_t volume, MonotonicTime now);
  // No replica has the shard's next entries: it starts again with a base, after a gap.
  void BreakChain(GroupId shard) { chains_.erase(shard); }
  // Makes later cuts independent of the lost objects. False: they already are.
  bool Repair(const ArchiveLoss& loss);

  // Replaces that of the options. Unless `may_expire`, no further moment expires.
  void SetRetention(Duration retention, bool may_expire) {
    options_.retention = retention;
    may_expire_ = may_expire;
  }

  // How far each shard's log is needed.
  const std::map<GroupId, LogIndex>& targets() const { return targets_; }
  // The entries to upload. An empty range asks only for the replica's state.
  std::optional<v1::UploadOrder::Range> WantedRange(GroupId shard) const;
  bool HasBase(GroupId shard) const { return chains_.contains(shard); }
  bool WantsBase(GroupId shard, MonotonicTime now) const;

  const v1::ArchiveManifest& head() const { return head_; }
  std::uint64_t volume() const { return head_.volume(); }
  // The newest cut that is fully uploaded, and when it was last collected.
  const v1::ArchivedCut& last_cut() const { return last_cut_; }
  MonotonicTime last_cut_seen_at() const { return last_cut_seen_at_; }
  // By the wall clocks.
  std::int64_t NewestMs() const { return last_cut_.until_ms() - clock_.offset_ms(); }
  // Whether a manifest would do more than extend that cut.
  bool has_news() const { return has_news_; }
  // Each result must be written before the next. `uploading_from`: the lowest volume among the
  // orders in progress. `number_min`: keeps a leader that has reloaded from reusing a name.
  ManifestWrite TakeManifest(std::uint64_t uploading_from, MonotonicTime now,
                             std::uint64_t number_min = 1);

 private:
  struct WaitingCut {
    CollectedCut cut;
    MonotonicTime seen_at;
  };

  std::int64_t ElapsedMs(MonotonicTime now) const;
  void SettleCuts(MonotonicTime now);
  // Also removes the shards that the cut can do without.
  ShardChain::Coverage Check(CollectedCut& cut) const;
  bool PrecedesFirstSlots(const CollectedCut& cut, GroupId shard) const;
  // Starts a new ArchiveClock if the wall clocks have jumped before this cut.
  void FollowClocks(const WaitingCut& waiting);
  std::int64_t NextMomentMs(UnixMillis wall_time) const;
  void Accept(const WaitingCut& waiting, MonotonicTime now);
  void ReleaseUnusedShards();
  void AddGapBefore(const CollectedCut& cut, std::int64_t time_ms);
  std::uint64_t ChainsNeedFrom(std::uint64_t volume_max) const;
  bool ShouldCloseVolume() const;
  void CloseVolume(ManifestWrite& write);
  KeptObjects Expire(std::uint64_t uploading_from);

  ArchiverOptions options_;
  bool may_expire_ = true;
  const Term term_;
  v1::ArchiveManifest head_;  // as of the last manifest taken
  v1::ArchiveManifest news_;  // since then
  const MonotonicTime elapsed_from_;
  std::uint64_t needs_from_;  // of the open volume
  bool has_news_ = true;      // a new leader's first manifest shows the nodes its store
  bool has_loss_ = false;     // the open volume leads to a lost object

  std::map<GroupId, ShardChain> chains_;
  std::map<GroupId, LogIndex> targets_;
  // Chains that no cut needs, and the number of the last manifest whose notice listed them.
  std::map<GroupId, std::uint64_t> released_;
  // By shard and ShardState::last_move: the highest index at which a replica has reported it.
  std::map<GroupId, std::map<std::uint64_t, LogIndex>> last_moves_;
  CollectedCut newest_;
  std::deque<WaitingCut> waiting_;
  bool has_lost_cuts_ = false;  // since `last_cut_`
  v1::ArchiveClock clock_;      // of `last_cut_`
  v1::ArchivedCut last_cut_;
  MonotonicTime last_cut_seen_at_ = kNever;
};

}  // namespace seshat
