#include "ledger.h"

#include <algorithm>
#include <chrono>

#include "archive_format.h"
#include "seshat/archive/clock_readings.h"
#include "seshat/cluster/cluster_records.h"

namespace seshat {
namespace {

// As parts of the retention. Together they bound how much longer objects stay.
constexpr int kVolumesPerRetention = 8;
constexpr int kBasesPerRetention = 4;
// Every complete manifest repeats them, and an application may flush all the time.
constexpr int kListedFlushesMax = 1000;
// The times of two leaders' cuts can differ by this much without a jump; see ChooseCutTime.
constexpr std::int64_t kClockJumpMsMin = 2000;

bool HasNoSlots(const ClusterState& cluster, GroupId shard) {
  return shard != kFirstDataGroup && cluster.FindShard(shard)->slots.empty();
}

// Shards without a position become ended shards, and moves to them are dropped.
v1::ArchivedCut RecordOfCut(const CollectedCut& cut) {
  ClusterState cluster = *cut.cluster;
  std::erase_if(cluster.moves,
                [&](const SlotMove& move) { return !cut.positions.contains(move.to); });
  std::erase_if(cluster.shards,
                [&](const ShardPlacement& shard) { return !cut.positions.contains(shard.group); });
  std::erase_if(cluster.correction.waiting,
                [&](GroupId shard) { return !cut.positions.contains(shard); });
  v1::ArchivedCut record;
  record.set_membership(EncodeMembershipRow(cluster));
  record.set_shard_map(EncodeShardMapRow(cluster));
  record.set_settings(EncodeSettingsRow(cluster));
  for (const auto& [shard, end] : cut.positions) {
    v1::ArchivedPosition& position = *record.add_positions();
    position.set_shard(shard.value());
    position.set_index(end.index.value());
    position.set_term(end.term.value());
  }
  return record;
}

v1::ArchiveInterval IntervalBetween(std::int64_t after_ms, std::int64_t before_ms) {
  v1::ArchiveInterval interval;
  interval.set_after_ms(after_ms);
  interval.set_before_ms(before_ms);
  return interval;
}

template <typename List, typename IsOld>
void EraseLeading(List& list, const IsOld& is_old) {
  list.erase(list.begin(), std::find_if_not(list.begin(), list.end(), is_old));
}

}  // namespace

ArchiveLedger::ArchiveLedger(const ArchiverOptions& options, Term term, v1::ArchiveManifest head,
                             MonotonicTime now)
    : options_(options),
      term_(term),
      head_(std::move(head)),
      elapsed_from_(now - std::chrono::milliseconds(head_.elapsed_ms())),
      needs_from_(std::max<std::uint64_t>(head_.needs_from(), 1)) {
  if (head_.volume() == 0) head_.set_volume(1);
  for (const v1::ArchivedShard& shard : head_.shards()) {
    chains_.try_emplace(GroupId(shard.base().shard()), shard);
  }
  if (!head_.clocks().empty()) clock_ = *head_.clocks().rbegin();
  if (head_.history().cuts().empty()) return;
  last_cut_ = CutWithRows(head_.history(), head_.history().cuts_size() - 1);
  for (const v1::ArchivedPosition& position : last_cut_.positions()) {
    const auto chain = chains_.find(GroupId(position.shard()));
    if (chain != chains_.end()) chain->second.PassCut(LogIndex(position.index()));
    has_lost_cuts_ = has_lost_cuts_ || chain == chains_.end() ||
                     chain->second.record().base().index() > position.index();
  }
}

std::int64_t ArchiveLedger::ElapsedMs(MonotonicTime now) const {
  return WholeMs(now - elapsed_from_);
}

bool ArchiveLedger::IsContinuedBy(const CollectedCut& cut) const {
  if (last_cut_.positions().empty()) return true;
  ClusterState archived;
  if (!DecodeMembershipRow(last_cut_.membership(), archived)) return false;
  const auto has_its_disk = [&](const ClusterMember& former) {
    const ClusterMember* const member = cut.cluster->FindMember(former.id);
    return former.store_id.empty() || cut.cluster->WasRemoved(former.id) ||
           (member != nullptr && member->store_id == former.store_id);
  };
  const auto is_reached = [&](const v1::ArchivedPosition& end) {
    const auto own = cut.positions.find(GroupId(end.shard()));
    return own == cut.positions.end() ? cut.cluster->HasEnded(GroupId(end.shard()))
                                      : own->second.index.value() >= end.index();
  };
  return std::ranges::all_of(archived.members, has_its_disk) &&
         std::ranges::all_of(last_cut_.positions(), is_reached);
}

void ArchiveLedger::AddCut(CollectedCut cut, MonotonicTime now) {
  // Such a shard has delivered its decisions, and may end at any time.
  std::erase_if(cut.positions, [&](const auto& end) {
    return HasNoSlots(*cut.cluster, end.first) && cut.cluster->MoveOf(end.first) == nullptr;
  });
  for (const auto& [shard, end] : cut.positions) {
    targets_[shard] = end.index;
    if (released_.erase(shard) > 0) has_news_ = true;
  }
  newest_ = cut;
  waiting_.push_back({std::move(cut), now});
  if (waiting_.size() > 1 &&
      waiting_.size() * newest_.positions.size() > options_.waiting_positions_max) {
    waiting_.pop_front();
    has_lost_cuts_ = true;
  }
  SettleCuts(now);
}

void ArchiveLedger::AddUpload(const v1::ShardUpload& upload, std::uint64_t volume,
                              MonotonicTime now) {
  const GroupId shard(upload.shard());
  if (!targets_.contains(shard)) return;
  LogIndex& reported = last_moves_[shard][upload.last_move()];
  reported = std::max(reported, LogIndex(upload.applied_index()));
  const auto chain = chains_.find(shard);
  if (upload.has_base() && chain == chains_.end()) {
    chains_.try_emplace(shard, upload.base());
    *news_.mutable_history()->add_bases() = upload.base();
    has_news_ = true;
  } else if (upload.has_base()) {
    chain->second.OfferBase(upload.base());
  } else if (chain != chains_.end() && chain->second.AddSpans(upload, volume, ElapsedMs(now))) {
    news_.mutable_history()->mutable_spans()->MergeFrom(upload.spans());
    needs_from_ = std::min(needs_from_, volume);
    if (upload.may_omit_flushes()) head_.set_flushes_known_from_ms(NextMomentMs(newest_.time));
    has_news_ = true;
  }
  SettleCuts(now);
}

bool ArchiveLedger::Repair(const ArchiveLoss& loss) {
  const auto is_broken = [&](const auto& chain) {
    return loss.bases.contains(chain.second.record().base().name());
  };
  if (std::erase_if(chains_, is_broken) == 0 && loss.volume != volume()) return false;
  has_loss_ = has_news_ = true;
  return true;
}

std::optional<v1::UploadOrder::Range> ArchiveLedger::WantedRange(GroupId shard) const {
  v1::UploadOrder::Range range;
  range.set_shard(shard.value());
  range.set_last_index(targets_.at(shard).value());
  const auto chain = chains_.find(shard);
  range.set_after_index(chain == chains_.end() ? range.last_index()
                                               : chain->second.record().index());
  if (waiting_.empty() || (chain != chains_.end() && range.after_index() >= range.last_index())) {
    return std::nullopt;
  }
  if (chain != chains_.end()) {
    range.set_after_term(chain->second.record().term());
    range.set_after_hash(chain->second.record().entry_hash());
  }
  return range;
}

bool ArchiveLedger::WantsBase(GroupId shard, MonotonicTime now) const {
  if (!newest_.positions.contains(shard)) return false;
  const auto chain = chains_.find(shard);
  if (chain == chains_.end()) return true;
  const v1::ArchivedShard& record = chain->second.record();
  if (chain->second.next_base() || record.needs_from() == 0) return false;
  return record.replay_bytes() > std::max(record.base().bytes(), options_.base_log_bytes_min) ||
         ElapsedMs(now) - record.log_since_ms() > WholeMs(options_.retention) / kBasesPerRetention;
}

void ArchiveLedger::SettleCuts(MonotonicTime now) {
  for (; !waiting_.empty(); waiting_.pop_front()) {
    const ShardChain::Coverage coverage = Check(waiting_.front().cut);
    if (coverage == ShardChain::Coverage::kNotYet) return;
    if (coverage == ShardChain::Coverage::kBeforeBase) has_lost_cuts_ = true;
    if (coverage == ShardChain::Coverage::kCovered) Accept(waiting_.front(), now);
  }
}

ShardChain::Coverage ArchiveLedger::Check(CollectedCut& cut) const {
  using enum ShardChain::Coverage;
  ShardChain::Coverage all = kCovered;
  for (auto next = cut.positions.begin(); next != cut.positions.end();) {
    const auto [shard, end] = *next++;
    const auto chain = chains_.find(shard);
    ShardChain::Coverage own = chain == chains_.end() ? kNotYet : chain->second.Check(end);
    const bool is_abandoned = newest_.cluster->HasEnded(shard) ||
                              (chain == chains_.end() && !newest_.positions.contains(shard));
    if (own == kNotYet && is_abandoned) own = kBeforeBase;
    if ((chain == chains_.end() || own == kBeforeBase) && PrecedesFirstSlots(cut, shard)) {
      cut.positions.erase(shard);
      continue;
    }
    if (own == kBeforeBase || own == kNeverCommitted) return own;
    if (own == kNotYet) all = kNotYet;
  }
  return all;
}

// The shard map learns of a hand-over late, so only the target's own state can rule one out.
bool ArchiveLedger::PrecedesFirstSlots(const CollectedCut& cut, GroupId shard) const {
  const SlotMove* const move = cut.cluster->MoveOf(shard);
  if (move == nullptr || move->to != shard || !HasNoSlots(*cut.cluster, shard)) return false;
  // A map has only the last canceled move of each source, so the newest one is not enough.
  for (const WaitingCut& later : waiting_) {
    const ShardPlacement* const source = later.cut.cluster->FindShard(move->from);
    if (source != nullptr && source->canceled_move == move->id) return true;
  }
  const auto reports = last_moves_.find(shard);
  return reports != last_moves_.end() &&
         std::ranges::any_of(reports->second, [&](const auto& report) {
           return report.first < move->id && report.second >= cut.positions.at(shard).index;
         });
}

void ArchiveLedger::FollowClocks(const WaitingCut& waiting) {
  const std::int64_t step_ms = waiting.cut.time.value - NewestMs();
  const Duration passed = last_cut_seen_at_ == kNever ? 2 * options_.idle_interval
                                                      : waiting.seen_at - last_cut_seen_at_;
  const bool is_back = step_ms < -kClockJumpMsMin;
  // Clocks that were wrongly behind must not hide the history that they skip on their return.
  const bool is_ahead = clock_.number() > 0 && step_ms > WholeMs(passed) + kClockJumpMsMin;
  if (!is_back && !is_ahead) return;
  clock_.set_number(clock_.number() + 1);
  clock_.set_previous_until_ms(last_cut_.until_ms());
  clock_.set_from_ms(NextMomentMs(waiting.cut.time));
  clock_.set_offset_ms(clock_.from_ms() - waiting.cut.time.value);
  *news_.add_clocks() = clock_;
}

// The previous leader's clock may have been slightly ahead.
std::int64_t ArchiveLedger::NextMomentMs(UnixMillis wall_time) const {
  return std::max(wall_time.value + clock_.offset_ms(), last_cut_.until_ms() + 1);
}

void ArchiveLedger::Accept(const WaitingCut& waiting, MonotonicTime now) {
  const CollectedCut& cut = waiting.cut;
  v1::ArchivedCut record = RecordOfCut(cut);
  record.set_time_ms(last_cut_.time_ms());
  record.set_until_ms(last_cut_.until_ms());
  FollowClocks(waiting);
  const std::int64_t time_ms = NextMomentMs(cut.time);
  const bool is_first = last_cut_.positions().empty();
  if (time_ms == clock_.from_ms() || record.SerializeAsString() != last_cut_.SerializeAsString()) {
    record.set_time_ms(time_ms);
    if (!is_first) AddGapBefore(cut, time_ms);
    has_news_ = true;
  }
  record.set_until_ms(time_ms);
  bool has_flush = false;
  for (const auto& [shard, end] : cut.positions) {
    ShardChain& chain = chains_.at(shard);
    has_flush = chain.PassCut(end.index) || has_flush;
    if (!chain.RenewBase(end.index, ElapsedMs(now))) continue;
    *news_.mutable_history()->add_bases() = chain.record().base();
    has_news_ = true;
  }
  if (has_flush && !is_first) *news_.add_flushes() = IntervalBetween(last_cut_.until_ms(), time_ms);
  AppendCut(*news_.mutable_history(), record);
  last_cut_ = std::move(record);
  last_cut_seen_at_ = waiting.seen_at;
  has_lost_cuts_ = false;
  ReleaseUnusedShards();
}

// An empty shard can get slots again, and the hand-over does not wait while the nodes believe that
// it has a base. So its chain outlasts that belief by a few manifests.
void ArchiveLedger::ReleaseUnusedShards() {
  constexpr std::uint64_t kGraceManifests = 3;
  const auto is_unused = [&](const auto& entry) {
    return !newest_.positions.contains(entry.first) &&
           std::ranges::none_of(waiting_, [&](const WaitingCut& later) {
             return later.cut.positions.contains(entry.first);
           });
  };
  for (const auto& chain : chains_) {
    if (is_unused(chain) && released_.emplace(chain.first, head_.number()).second) has_news_ = true;
  }
  const auto is_over = [&](const auto& entry) {
    const auto since = released_.find(entry.first);
    return since != released_.end() && head_.number() >= since->second + kGraceManifests;
  };
  std::erase_if(chains_, is_over);
  std::erase_if(released_, is_over);
  std::erase_if(targets_, is_unused);
  std::erase_if(last_moves_, is_unused);
}

// A time without cuts is no gap as long as nothing was written, as when an idle cluster restarts.
void ArchiveLedger::AddGapBefore(const CollectedCut& cut, std::int64_t time_ms) {
  if (has_lost_cuts_) head_.set_flushes_known_from_ms(time_ms);
  std::int64_t after_ms = has_lost_cuts_ ? 0 : time_ms - clock_.offset_ms();
  for (const auto& [shard, end] : cut.positions) {
    after_ms = std::min(after_ms, chains_.at(shard).QuietUntilMs(end.index));
  }
  after_ms = std::max(after_ms + clock_.offset_ms(), last_cut_.until_ms());
  if (has_lost_cuts_ ||
      time_ms - after_ms > WholeMs(options_.cut_distance_max + options_.interval)) {
    *news_.add_gaps() = IntervalBetween(after_ms, time_ms);
  }
}

ManifestWrite ArchiveLedger::TakeManifest(std::uint64_t uploading_from, MonotonicTime now,
                                          std::uint64_t number_min) {
  ManifestWrite write;
  v1::ArchiveManifest next = std::exchange(news_, {});
  has_news_ = false;
  next.set_version(kArchiveVersion);
  next.set_term(term_.value());
  write.number = std::max(head_.number() + 1, number_min);
  next.set_number(write.number);
  if (head_.number() > 0) next.set_previous(NameOfManifest(head_));
  write.previous = next.previous();
  next.set_volume(head_.volume());
  next.set_needs_from(needs_from_);
  next.set_elapsed_ms(ElapsedMs(now));
  next.set_opened_at_ms(head_.opened_at_ms());
  next.set_flushes_known_from_ms(head_.flushes_known_from_ms());
  next.set_opened_number(head_.opened_number());
  for (const auto& [shard, chain] : chains_) {
    *next.add_shards() = chain.record();
    if (released_.contains(shard)) continue;
    v1::ArchivedPosition& archived = *write.notice.add_archived();
    archived.set_shard(shard.value());
    archived.set_index(chain.record().index() - 1);  // the next upload compares the last entry
  }
  MergeManifest(head_, next);
  if (ShouldCloseVolume()) {
    CloseVolume(write);
    write.kept = Expire(uploading_from);
    // Readers may still be at the manifests of the closed volume.
    write.kept->first_manifest =
        PartName(NumberedName(kManifestFolder, term_.value()), next.opened_number());
    next = head_;
  }
  write.objects.emplace_back(NameOfManifest(next), next.SerializeAsString());
  if (!last_cut_.positions().empty()) {
    const ClockReading oldest = ReadingAt(head_, OldestMoment(head_));
    write.notice.set_oldest_ms(oldest.clock ? clock_.from_ms() - clock_.offset_ms()
                                            : oldest.time.value);
  }
  write.notice.set_newest_ms(NewestMs());
  write.notice.set_gaps(static_cast<std::uint64_t>(head_.gaps_size()));
  write.cut_ms = last_cut_.time_ms();
  write.cut_seen_at = last_cut_seen_at_;
  return write;
}

std::uint64_t ArchiveLedger::ChainsNeedFrom(std::uint64_t volume_max) const {
  for (const auto& [shard, chain] : chains_) {
    const std::uint64_t own = chain.record().needs_from();
    if (own != 0) volume_max = std::min(volume_max, own);
  }
  return volume_max;
}

// The next volume starts with the last cut and the chains' bases, so these have to fit together.
bool ArchiveLedger::ShouldCloseVolume() const {
  const bool is_due = head_.number() - head_.opened_number() >= options_.volume_manifests_max ||
                      head_.elapsed_ms() - head_.opened_at_ms() >=
                          WholeMs(options_.retention) / kVolumesPerRetention;
  return (is_due || has_loss_) && !last_cut_.positions().empty() &&
         std::ranges::all_of(last_cut_.positions(), [&](const v1::ArchivedPosition& end) {
           const auto chain = chains_.find(GroupId(end.shard()));
           return chain != chains_.end() &&
                  chain->second.Check({LogIndex(end.index()), Term(end.term())}) ==
                      ShardChain::Coverage::kCovered;
         });
}

void ArchiveLedger::CloseVolume(ManifestWrite& write) {
  v1::ArchiveHistory closed = std::exchange(*head_.mutable_history(), {});
  closed.set_version(kArchiveVersion);
  v1::ArchiveVolume& volume = *head_.add_volumes();
  volume.set_name(PartName(NumberedName(kVolumeFolder, head_.volume()), term_.value()));
  volume.set_number(head_.volume());
  volume.set_first_ms(closed.cuts(0).time_ms());
  volume.set_needs_from(needs_from_);
  volume.set_closed_at_ms(head_.elapsed_ms());
  for (const v1::ArchivedBase& base : closed.bases()) {
    const auto chain = chains_.find(GroupId(base.shard()));
    if (chain == chains_.end() || chain->second.record().base().name() != base.name()) {
      volume.add_last_bases(base.name());
    }
  }
  write.objects.emplace_back(volume.name(), closed.SerializeAsString());

  has_loss_ = false;
  head_.clear_previous();
  head_.set_volume(head_.volume() + 1);
  needs_from_ = ChainsNeedFrom(head_.volume());
  head_.set_needs_from(needs_from_);
  head_.set_opened_at_ms(head_.elapsed_ms());
  head_.set_opened_number(head_.number());
  AppendCut(*head_.mutable_history(), last_cut_);
  for (const auto& [shard, chain] : chains_) {
    *head_.mutable_history()->add_bases() = chain.record().base();
  }
}

KeptObjects ArchiveLedger::Expire(std::uint64_t uploading_from) {
  KeptObjects kept{.first_volume = std::min(uploading_from, needs_from_)};
  for (v1::ArchiveVolume& volume : *head_.mutable_volumes()) {
    if (may_expire_ && head_.elapsed_ms() - volume.closed_at_ms() > WholeMs(options_.retention)) {
      volume.set_is_expired(true);
    }
    if (volume.is_expired()) continue;
    kept.first_volume = std::min(kept.first_volume, volume.needs_from());
    kept.bases.insert(volume.last_bases().begin(), volume.last_bases().end());
  }
  for (const auto& [shard, chain] : chains_) {
    kept.bases.insert(chain.record().base().name());
    if (chain.next_base()) kept.bases.insert(chain.next_base()->name());
  }
  EraseLeading(*head_.mutable_volumes(), [&](const v1::ArchiveVolume& volume) {
    return volume.number() < kept.first_volume;
  });
  const auto is_old = [oldest = OldestMoment(head_)](const v1::ArchiveInterval& interval) {
    return interval.after_ms() < oldest.value;
  };
  EraseLeading(*head_.mutable_gaps(), is_old);
  EraseLeading(*head_.mutable_flushes(), is_old);
  head_.mutable_flushes()->DeleteSubrange(0, std::max(0, head_.flushes_size() - kListedFlushesMax));
  while (head_.clocks_size() > 1 && head_.clocks(1).from_ms() <= OldestMoment(head_).value) {
    head_.mutable_clocks()->DeleteSubrange(0, 1);
  }
  return kept;
}

}  // namespace seshat
