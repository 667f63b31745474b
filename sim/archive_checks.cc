#include "archive_checks.h"

#include <algorithm>
#include <chrono>
#include <string_view>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "seshat/archive/replay.h"
#include "seshat/base/try.h"
#include "seshat/keyspace/applied_state.h"

namespace seshat {
namespace {

// A run of seconds closes volumes, renews bases and deletes objects.
SimArchiveOptions DrawArchiveOptions(Random& random, bool is_patient) {
  using std::chrono::milliseconds;
  SimArchiveOptions options;
  options.cuts.interval = milliseconds(25 << random.Below(3));
  // Holds that expire early leave validity to the second round.
  options.cuts.hold_timeout_min = std::chrono::microseconds(random.Chance(1, 2) ? 100 : 10'000);
  options.cuts.hold_timeout_max = milliseconds(100);
  ArchiverOptions& archiver = options.archiver;
  archiver.interval = milliseconds(100 << random.Below(2));
  archiver.idle_interval = milliseconds(1000);
  archiver.retention = milliseconds(500 << random.Below(5));
  archiver.call_timeout = milliseconds(400);
  archiver.object_bytes = std::size_t{1024} << 3 * random.Below(4);
  archiver.base_log_bytes_min = std::uint64_t{64} << (10 + random.Below(6));
  archiver.volume_manifests_max = 2 + random.Below(8);
  options.stall_max = milliseconds(random.Chance(1, 2) ? 0 : 10 << random.Below(7));
  options.splits_entries = random.Chance(1, 4);
  options.message_delay_max = milliseconds(random.Chance(1, 3) ? 40 : 0);
  if (is_patient) return options;
  archiver.cut_distance_max = archiver.healthy_age_max = milliseconds(500);
  archiver.base_wait_max = milliseconds(1000);
  archiver.waiting_positions_max = 64;
  options.held_log_bytes_max = std::uint64_t{1024} << random.Below(8);
  return options;
}

std::unexpected<Error> WrongRestore(std::string what) {
  return MakeError(ErrorCode::kCorruption, std::move(what));
}

Status InstallRows(SimDisk& disk, GroupId shard, const Rows& rows) {
  if (disk.View(shard)) SESHAT_TRY(disk.DropGroup(shard, ""));
  SESHAT_TRY(disk.CreateGroup(shard, ""));
  StateBatch batch;
  for (const auto& [key, value] : rows) batch.ops.push_back({key, value});
  disk.Write(shard, std::move(batch));
  return {};
}

Status InstallBase(SimDisk& disk, GroupId shard, LogIndex /*index*/, const BaseRows& read) {
  Rows rows;
  SESHAT_TRY(read([&](std::string_view key, std::string_view value) {
    rows.emplace(key, value);
    return Status();
  }));
  return InstallRows(disk, shard, rows);
}

// The slots that each shard serves.
Result<std::map<GroupId, SlotSet>> CheckRestoredSlots(const ClusterState& map,
                                                      const SimDisk& disk) {
  std::map<GroupId, SlotSet> served;
  SlotSet all;
  for (const ShardPlacement& shard : map.shards) {
    SESHAT_TRY_ASSIGN(const AppliedState applied, ReadAppliedState(disk, shard.group));
    const SlotSet& own = served[shard.group] = applied.shard.foreign.Complement();
    if (all.Overlaps(own)) return WrongRestore("two shards serve a slot");
    all.Add(own);
    const SlotMove* const move = map.MoveOf(shard.group);
    const SlotSet moving = move == nullptr || move->is_handed_over ? SlotSet() : move->slots;
    if (own.Without(moving) == shard.slots.Without(moving)) continue;
    return WrongRestore(
        fmt::format("shard {} serves other slots than the map says", shard.group.value()));
  }
  if (!all.IsAll()) return WrongRestore("no shard serves some slots");
  return served;
}

}  // namespace

ArchiveChecks::ArchiveChecks(SimScheduler& scheduler, const ClusterState& founded, bool is_calm,
                             ShardCounts& counts, std::function<void(std::string)> fail)
    : scheduler_(scheduler),
      counts_(counts),
      fail_(std::move(fail)),
      store_([this](ObjectCall, std::string_view) { return DrawFault(); }),
      catalog_(store_, fmt::format("{:02x}", fmt::join(founded.cluster_id, ""))) {
  Random& random = scheduler.random();
  const bool is_patient = is_calm || random.Chance(1, 2);
  options_ = DrawArchiveOptions(random, is_patient);
  options_.store = &store_;
  if (is_calm || random.Chance(3, 4)) options_.true_clock = &true_clock_;
  options_.on_lost_log = [this] { allows_gaps_ = true; };  // as when all replicas have moved
  fault_permille_ = 30 * random.Below(3);
  holds_all_logs_ = is_patient;
  allows_gaps_ = !is_calm || !holds_all_logs_;
}

void ArchiveChecks::Start(const std::vector<SimNode*>& nodes, bool uses_mset) {
  nodes_ = nodes;
  writes_.Start(nodes, uses_mset);
  Poll();
}

void ArchiveChecks::Heal() {
  writes_.Stop();
  fault_permille_ = 0;
  outage_until_ = {};
}

ObjectFault ArchiveChecks::DrawFault() {
  Random& random = scheduler_.random();
  if (is_checking_) return ObjectFault::kNone;
  if (scheduler_.now() < outage_until_) return ObjectFault::kRequestLost;
  if (!random.Chance(fault_permille_, 1000)) return ObjectFault::kNone;
  if (random.Chance(1, 24)) {
    outage_until_ = scheduler_.now() + scheduler_.Between(Duration(0), std::chrono::seconds(2));
    scheduler_.Note("the object store goes down", kNoNode);
  }
  return random.Chance(1, 2) ? ObjectFault::kRequestLost : ObjectFault::kReplyLost;
}

void ArchiveChecks::OnCommitted(const AppliedFact& fact) {
  commits_[fact.group][fact.index] = {fact, true_clock_.WallNow()};
}

void ArchiveChecks::OnMap(const ClusterState& map) {
  map_times_.emplace(map.shard_map_version, true_clock_.WallNow());
  for (const ShardPlacement& shard : map.shards) {
    if (shard.canceled_move != 0) canceled_moves_.emplace(shard.canceled_move, false);
  }
}

void ArchiveChecks::OnCut(const CollectedCut& cut) {
  for (const ShardPlacement& shard : cut.cluster->shards)
    canceled_moves_[shard.canceled_move] = true;
}

void ArchiveChecks::OnCompaction(GroupId shard, LogIndex first, LogIndex next_first) {
  if (!holds_all_logs_) return;
  is_checking_ = true;
  if (const Status read = catalog_.Refresh(); !read) fail_(read.error().message());
  is_checking_ = false;
  for (const v1::ArchivedShard& archived : catalog_.head().shards()) {
    const LogIndex needed(archived.index() + 1);
    if (GroupId(archived.base().shard()) != shard || needed < first || needed >= next_first)
      continue;
    fail_(fmt::format("a replica of shard {} discards entry {}, which is not archived",
                      shard.value(), needed.value()));
  }
}

std::map<GroupId, LogIndex> ArchiveChecks::Committed() const {
  std::map<GroupId, LogIndex> positions;
  for (const auto& [shard, commits] : commits_) positions[shard] = commits.rbegin()->first;
  return positions;
}

bool ArchiveChecks::HasRestored(const std::map<GroupId, LogIndex>& positions) const {
  return followed_ && std::ranges::all_of(followed_->positions, [&](const auto& end) {
           return !positions.contains(end.first) || end.second.index >= positions.at(end.first);
         });
}

void ArchiveChecks::Poll() {
  is_checking_ = true;
  if (const Status checked = CheckCatalog(); !checked) fail_(checked.error().message());
  is_checking_ = false;
  scheduler_.After(std::chrono::milliseconds(200), [this] { Poll(); });
}

// Moves do not wait for an empty archive, so those that began before its first cut may leave gaps.
Status ArchiveChecks::CheckGaps() {
  if (is_starting_) {
    last_early_move_ = map_times_.rbegin()->first;
    is_starting_ = std::ranges::any_of(
        nodes_, [](SimNode* node) { return node->archiver().GetStatus().newest == UnixMillis(); });
  }
  const std::shared_ptr<const ClusterState> map = nodes_.front()->cluster();
  if (is_starting_ || map->shard_map_version < last_early_move_) return {};
  if (!map->moves.empty() && map->moves.front().id <= last_early_move_) return {};
  gapless_from_ = std::min(gapless_from_, true_clock_.WallNow());
  // Unless a cut shows the cancellation, the archive cannot rule out a hand-over.
  if (!std::ranges::all_of(canceled_moves_, [](const auto& move) { return move.second; }))
    return {};
  for (const v1::ArchiveInterval& gap : catalog_.head().gaps()) {
    if (gap.after_ms() < gapless_from_.value) continue;
    return WrongRestore(fmt::format("the archive has a needless gap from {} to {}", gap.after_ms(),
                                    gap.before_ms()));
  }
  return {};
}

Status ArchiveChecks::CheckCatalog() {
  SESHAT_TRY(catalog_.Refresh());
  if (catalog_.IsEmpty()) return {};
  if (!allows_gaps_) SESHAT_TRY(CheckGaps());
  const v1::ArchiveManifest& head = catalog_.head();
  const auto restore = [&](std::int64_t time_ms, SimDisk& disk) {
    const Status restored = Restore({time_ms}, disk);
    if (restored) return restored;
    return Status(
        WrongRestore(fmt::format("restoring {}: {}", time_ms, restored.error().message())));
  };
  std::vector<std::int64_t> times;
  for (int volume = 0; volume <= head.volumes_size(); ++volume) {
    if (volume < head.volumes_size() && head.volumes(volume).is_expired()) continue;
    SESHAT_TRY_ASSIGN(const v1::ArchiveHistory history, catalog_.ReadVolume(volume));
    for (const v1::ArchivedCut& cut : history.cuts()) {
      times.push_back(cut.time_ms());
      if (followed_ && cut.until_ms() <= followed_->until.value) continue;
      SESHAT_TRY(restore(cut.until_ms(), standby_));
    }
    // A base that is one entry too new for a cut is the likeliest to be chosen wrongly.
    for (const v1::ArchivedBase& base : history.bases()) {
      if (!base.is_mid_entry()) continue;
      const auto is_at_base = [&](const v1::ArchivedPosition& end) {
        return end.shard() == base.shard() && end.index() == base.index();
      };
      for (const v1::ArchivedCut& cut : history.cuts()) {
        if (std::ranges::any_of(cut.positions(), is_at_base))
          times.insert(times.end(), 10, cut.time_ms());
      }
    }
  }
  Random& random = scheduler_.random();
  SimDisk empty(scheduler_, kNoNode);
  return restore(random.Chance(1, 3) ? catalog_.Oldest().value : times[random.Below(times.size())],
                 empty);
}

Status ArchiveChecks::Restore(UnixMillis time, SimDisk& disk) {
  SESHAT_TRY_ASSIGN(const RestorableCut cut, catalog_.CutAt(time));
  std::vector<GroupId> shards;
  for (const auto& [shard, end] : cut.positions) shards.push_back(shard);
  SESHAT_TRY(
      ReplayToCut(catalog_, cut, shards,
                  {.state = &disk, .install = std::bind_front(InstallBase, std::ref(disk))}));
  if (&disk == &standby_) followed_ = cut;
  ++counts_.restores;
  SESHAT_TRY(CheckShards(cut, disk));
  return CheckKeys(cut, disk);
}

Status ArchiveChecks::CheckShards(const RestorableCut& cut, const SimDisk& disk) const {
  const auto next_map = map_times_.upper_bound(cut.cluster.shard_map_version);
  if (options_.true_clock != nullptr && next_map != map_times_.end() &&
      next_map->second < cut.until) {
    return WrongRestore("its shard map was outdated");
  }
  for (const auto& [shard, end] : cut.positions) {
    const auto wrong = [id = shard.value(), index = end.index.value()](std::string_view what) {
      return WrongRestore(fmt::format("shard {} at entry {} {}", id, index, what));
    };
    const std::map<LogIndex, Commit>& commits = commits_.at(shard);
    const auto last = commits.find(end.index);
    if (last == commits.end() || last->second.fact.term != end.term)
      return wrong("is not committed");
    const std::optional<std::uint64_t> digest = last->second.fact.state_digest;
    if (digest && *digest != disk.StateDigest(shard)) return wrong("has other rows than it had");
    const auto next = commits.upper_bound(end.index);
    if (options_.true_clock != nullptr && next != commits.end() && next->second.time < cut.until) {
      return wrong("lacks an entry that was applied earlier");
    }
  }
  return {};
}

Status ArchiveChecks::CheckKeys(const RestorableCut& cut, const SimDisk& disk) const {
  SimDisk finished(scheduler_, kNoNode);
  for (const auto& [shard, end] : cut.positions) {
    SESHAT_TRY(InstallRows(finished, shard, *disk.CopyRows(shard)));
  }
  SESHAT_TRY(FinishTransactions(cut, finished));
  const ClusterState map =
      RestoredClusterState(cut, std::string(16, 'r'), {SimulatedMember(NodeId(1))}, 1);
  SESHAT_TRY_ASSIGN(const auto served, CheckRestoredSlots(map, finished));
  const auto value_of = [&](const std::string& key) {
    constexpr std::size_t kHeaderBytes = 9;  // type and revision
    const auto owner = std::ranges::find_if(
        served, [&](const auto& shard) { return shard.second.Contains(SlotOf(key)); });
    const std::shared_ptr<const Rows> rows = finished.CopyRows(owner->first);
    const auto row = rows->find(ValueRowKey(RowKind::kValue, 0, key));
    return row == rows->end() ? std::string() : row->second.substr(kHeaderBytes);
  };
  std::optional<TimedWrites::Moments> moments;
  if (options_.true_clock != nullptr) moments = {cut.time, cut.until};
  if (const auto wrong = writes_.Judge(value_of, moments)) return WrongRestore("it " + *wrong);
  return {};
}

}  // namespace seshat
