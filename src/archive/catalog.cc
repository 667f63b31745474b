#include "seshat/archive/catalog.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <ctime>
#include <memory>
#include <optional>
#include <set>
#include <tuple>
#include <utility>

#include "archive_format.h"
#include "download_queue.h"
#include "seshat/archive/archiver.h"
#include "seshat/archive/clock_readings.h"
#include "seshat/base/try.h"
#include "seshat/base/wire_format.h"
#include "seshat/cluster/cluster_records.h"
#include "seshat/v1/storage.pb.h"

namespace seshat {
namespace {

constexpr std::size_t kClusterIdDigits = 32;

std::unexpected<Error> DamagedObject(std::string_view name, std::string_view why) {
  return MakeError(ErrorCode::kCorruption, fmt::format("archive object {}: {}", name, why));
}

template <typename Message>
Result<Message> ParseArchived(std::string_view name, std::string_view bytes) {
  Message message;
  if (!message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) ||
      message.version() == 0) {
    return DamagedObject(name, "it does not decode");
  }
  if (message.version() <= kArchiveVersion) return message;
  return MakeError(ErrorCode::kFailedPrecondition,
                   fmt::format("archive object {}: a newer version of Seshat wrote it", name));
}

template <typename Message>
Result<Message> GetArchived(ObjectStore& store, const std::string& name) {
  SESHAT_TRY_ASSIGN(const std::string bytes, store.Get(name));
  return ParseArchived<Message>(name, bytes);
}

// Collects one shard's spans from ever older volumes, until they reach a starting point.
class RecipeSearch {
 public:
  RecipeSearch(LogEnd end, std::optional<LogIndex> applied) : end_(end), applied_(applied) {
    if (applied_ > end.index) applied_.reset();
  }

  void Add(const v1::ArchivedBase& base) {
    if (FirstUsableIndex(base) > end_.index.value()) return;
    if (!base_ || base.index() >= base_->index()) base_ = base;
  }
  void Add(const v1::ArchivedSpan& span) { spans_.emplace(span.first_index(), span); }

  // `is_last`: there are no older volumes.
  std::optional<ShardRecipe> Find(bool is_last) const {
    if (applied_) {
      if (auto recipe = Cover({.needs_base = false, .after = *applied_})) return recipe;
      const bool has_hole = !spans_.empty() && spans_.begin()->first <= applied_->value() + 1;
      if (!has_hole && !is_last) return std::nullopt;
    }
    if (!base_) return std::nullopt;
    return Cover({.base = *base_, .after = LogIndex(base_->index())});
  }

 private:
  std::optional<ShardRecipe> Cover(ShardRecipe recipe) const {
    recipe.end = end_;
    std::uint64_t covered = recipe.after.value();
    for (const auto& [first, span] : spans_) {
      if (covered >= end_.index.value() || first > covered + 1) break;
      const LogIndex checked(span.digest_index());
      if (checked > recipe.after && checked <= end_.index) recipe.digests[checked] = span.digest();
      if (span.last_index() <= covered) continue;
      recipe.spans.push_back(span);
      covered = span.last_index();
    }
    if (covered < end_.index.value()) return std::nullopt;
    return recipe;
  }

  LogEnd end_;
  std::optional<LogIndex> applied_;
  std::optional<v1::ArchivedBase> base_;
  std::multimap<std::uint64_t, v1::ArchivedSpan> spans_;  // by first index
};

// The entries that `recipe` takes from its span at `position`.
Result<std::vector<Entry>> EntriesOfSpan(const ShardRecipe& recipe, std::size_t position,
                                         const std::string& name, std::string_view segment) {
  const v1::ArchivedSpan& span = recipe.spans[position];
  const LogIndex after =
      position == 0 ? recipe.after : LogIndex(recipe.spans[position - 1].last_index());
  if (span.offset() > segment.size()) return DamagedObject(name, "it is too short");
  std::string_view rest = segment.substr(span.offset(), span.bytes());
  const LogIndex last = std::min(LogIndex(span.last_index()), recipe.end.index);
  std::vector<Entry> entries;
  for (LogIndex index(span.first_index()); index <= last; index = index.Next()) {
    std::string_view record;
    if (!TakeWithLength(rest, record)) return DamagedObject(name, "it is too short");
    if (index <= after) continue;
    SESHAT_TRY_ASSIGN(auto stored, ParseArchived<v1::VersionedLogEntry>(name, record));
    if (stored.index() != index.value() || !v1::LogEntryType_IsValid(stored.entry_type()) ||
        (index == recipe.end.index && stored.term() != recipe.end.term.value())) {
      return DamagedObject(name, fmt::format("entry {} of shard {} is not the one in the manifest",
                                             index.value(), span.shard()));
    }
    entries.push_back({.term = Term(stored.term()),
                       .index = index,
                       .type = static_cast<EntryType>(stored.entry_type()),
                       .feature_level = FeatureLevel(stored.feature_level()),
                       .data = std::make_shared<std::string>(std::move(*stored.mutable_data())),
                       .configuration = nullptr});
  }
  return entries;
}

struct SegmentVisit {
  std::string segment;
  std::uint64_t bytes_min = 0;
  std::vector<std::pair<GroupId, std::size_t>> spans = {};  // positions in the shards' recipes
};

// Keeps the order of each shard's spans, and visits a shared segment once.
std::vector<SegmentVisit> PlanSegmentVisits(const std::map<GroupId, ShardRecipe>& recipes) {
  std::set<std::tuple<std::string, GroupId, std::size_t>> next;
  const auto enqueue = [&](GroupId shard, std::size_t position) {
    const std::vector<v1::ArchivedSpan>& spans = recipes.at(shard).spans;
    if (position < spans.size()) next.emplace(spans[position].segment(), shard, position);
  };
  for (const auto& [shard, recipe] : recipes) enqueue(shard, 0);
  std::vector<SegmentVisit> visits;
  while (!next.empty()) {
    const auto [segment, shard, position] = *next.begin();
    next.erase(next.begin());
    if (visits.empty() || visits.back().segment != segment) visits.push_back({.segment = segment});
    const v1::ArchivedSpan& span = recipes.at(shard).spans[position];
    visits.back().bytes_min = std::max(visits.back().bytes_min, span.offset() + span.bytes());
    visits.back().spans.emplace_back(shard, position);
    enqueue(shard, position + 1);
  }
  return visits;
}

}  // namespace

Result<std::vector<std::string>> ListArchivedClusters(ObjectStore& store) {
  std::vector<std::string> clusters;
  for (std::string after;;) {
    SESHAT_TRY_ASSIGN(const ObjectPage page, store.List("", after));
    for (const ListedObject& object : page.objects) {
      if (object.name <= after) continue;
      const std::size_t slash = object.name.find('/');
      const std::string folder = object.name.substr(0, slash);
      after = slash == std::string::npos ? folder : folder + "/~";  // past all names in it
      if (slash == kClusterIdDigits && object.name.find_first_not_of("0123456789abcdef") == slash) {
        clusters.push_back(folder);
      }
    }
    if (!page.has_more) return clusters;
  }
}

std::string ArchiveTimeText(UnixMillis time) {
  const std::int64_t ms = (time.value % 1000 + 1000) % 1000;
  const std::time_t seconds = (time.value - ms) / 1000;
  return fmt::format("{:%Y-%m-%d %H:%M:%S}.{:03} UTC", fmt::gmtime(seconds), ms);
}

ArchiveCatalog::ArchiveCatalog(ObjectStore& store, std::string cluster, std::size_t downloads_ahead)
    : store_(&store), folder_(std::move(cluster) + '/'), downloads_ahead_(downloads_ahead) {}

ArchiveCatalog::ArchiveCatalog(ObjectStore& store, std::string cluster, v1::ArchiveManifest head)
    : ArchiveCatalog(store, std::move(cluster)) {
  head_ = std::move(head);
}

Status ArchiveCatalog::Refresh() {
  Status read = ReadNewManifests();
  // The leader deletes manifests once it has closed their volume.
  for (int retries = 2; retries > 0 && !read && read.error().code() == ErrorCode::kNotFound;
       --retries) {
    read = ReadNewManifests();
  }
  return read;
}

Result<std::string> ArchiveCatalog::LoadNewestIntact() {
  SESHAT_TRY_ASSIGN(std::vector<std::string> names, ListNewManifests());
  if (names.empty()) return "";
  std::string last = names.back();
  for (std::string name = last;; name = names.back()) {
    const Status read = ReadManifestChain(name);
    if (read) return last;
    names.erase(std::ranges::lower_bound(names, name), names.end());
    if (names.empty() || !IsLostObject(read.error())) return std::unexpected(read.error());
  }
}

Status ArchiveCatalog::ReadNewManifests() {
  SESHAT_TRY_ASSIGN(std::vector<std::string> names, ListNewManifests());
  return names.empty() ? Status() : ReadManifestChain(names.back());
}

Result<std::vector<std::string>> ArchiveCatalog::ListNewManifests() const {
  SESHAT_TRY_ASSIGN(const std::vector<ListedObject> listed,
                    ListAllObjects(*store_, folder_ + std::string(kManifestFolder),
                                   folder_ + NameOfManifest(head_)));
  std::vector<std::string> names;
  for (const ListedObject& object : listed) {
    std::string name = object.name.substr(folder_.size());
    if (IsNumberedName(name)) names.push_back(std::move(name));
  }
  return names;
}

// A deposed leader may have added manifests that its successor never saw. They sort lower, and the
// chain of `previous` passes them by.
Status ArchiveCatalog::ReadManifestChain(std::string& name) {
  const std::string known = NameOfManifest(head_);
  std::vector<v1::ArchiveManifest> chain;
  for (; !name.empty() && name != known; name = chain.back().previous()) {
    SESHAT_TRY_ASSIGN(auto manifest, GetArchived<v1::ArchiveManifest>(*store_, folder_ + name));
    if (NameOfManifest(manifest) != name || manifest.previous() >= name) {
      return DamagedObject(folder_ + name, "it is not the manifest of that name");
    }
    chain.push_back(std::move(manifest));
  }
  for (; !chain.empty(); chain.pop_back()) {
    MergeManifest(head_, chain.back());
    if (head_.previous().empty()) manifests_.clear();
    manifests_.push_back(NameOfManifest(head_));
  }
  return {};
}

UnixMillis ArchiveCatalog::Oldest() const {
  return OldestMoment(head_);
}

UnixMillis ArchiveCatalog::Newest() const {
  return {head_.history().cuts().rbegin()->until_ms()};
}

std::string ArchiveCatalog::TextOf(UnixMillis moment) const {
  const ClockReading reading = ReadingAt(head_, moment);
  return ArchiveTimeText(reading.time) + reading.Suffix();
}

int ArchiveCatalog::VolumeAt(UnixMillis time) const {
  int position = head_.volumes_size();
  if (IsEmpty() || position == 0 || head_.history().cuts(0).time_ms() <= time.value)
    return position;
  --position;
  while (position > 0 && head_.volumes(position).first_ms() > time.value) --position;
  return position;
}

Result<v1::ArchiveHistory> ArchiveCatalog::ReadVolume(int position) const {
  if (position == head_.volumes_size()) return head_.history();
  const std::string name = folder_ + head_.volumes(position).name();
  SESHAT_TRY_ASSIGN(auto history, GetArchived<v1::ArchiveHistory>(*store_, name));
  if (history.cuts().empty() || history.cuts(0).time_ms() != head_.volumes(position).first_ms()) {
    return DamagedObject(name, "it is not the volume in the manifest");
  }
  return history;
}

Result<RestorableCut> ArchiveCatalog::CutAt(UnixMillis time) const {
  if (IsEmpty()) return MakeError(ErrorCode::kNotFound, "the archive has no restorable moment yet");
  const std::int64_t slack_ms = WholeMs(kArchiveIdleInterval + std::chrono::seconds(30));
  if (time < Oldest() || time.value > Newest().value + slack_ms) {
    return MakeError(ErrorCode::kNotFound,
                     fmt::format("{} is outside the archive, which reaches from {} to {}",
                                 TextOf(time), TextOf(Oldest()), TextOf(Newest())));
  }
  for (const v1::ArchiveInterval& gap : head_.gaps()) {
    if (time.value <= gap.after_ms() || time.value >= gap.before_ms()) continue;
    return MakeError(
        ErrorCode::kNotFound,
        fmt::format("{} is in a gap of the archive; the nearest moments are {} and {}",
                    TextOf(time), TextOf({gap.after_ms()}), TextOf({gap.before_ms()})));
  }
  SESHAT_TRY_ASSIGN(const v1::ArchiveHistory history, ReadVolume(VolumeAt(time)));
  int position = history.cuts_size() - 1;
  while (position > 0 && history.cuts(position).time_ms() > time.value) --position;
  const v1::ArchivedCut stored = CutWithRows(history, position);
  RestorableCut cut{.time = {stored.time_ms()}, .until = {stored.until_ms()}};
  SESHAT_TRY(DecodeMembershipRow(stored.membership(), cut.cluster));
  SESHAT_TRY(DecodeShardMapRow(stored.shard_map(), cut.cluster));
  SESHAT_TRY(DecodeSettingsRow(stored.settings(), cut.cluster));
  for (const v1::ArchivedPosition& end : stored.positions()) {
    cut.positions[GroupId(end.shard())] = {Term(end.term()), LogIndex(end.index())};
  }
  const auto is_of = [](const auto& end, const auto& shard) { return end.first == shard.group; };
  if (std::ranges::equal(cut.positions, cut.cluster.shards, is_of)) return cut;
  return MakeError(ErrorCode::kCorruption,
                   fmt::format("the cut of {} lacks a shard", TextOf(cut.time)));
}

Result<std::map<GroupId, ShardRecipe>> ArchiveCatalog::RecipesFor(
    const RestorableCut& cut, const std::map<GroupId, LogIndex>& applied) const {
  std::map<GroupId, RecipeSearch> open;
  for (const auto& [shard, end] : cut.positions) {
    const auto has = applied.find(shard);
    open.try_emplace(shard, end, has == applied.end() ? std::nullopt : std::optional(has->second));
  }
  const auto add = [&](const auto& listed) {
    const auto search = open.find(GroupId(listed.shard()));
    if (search != open.end()) search->second.Add(listed);
  };
  std::map<GroupId, ShardRecipe> recipes;
  const int own = VolumeAt(cut.time);
  for (int position = own; position >= 0 && !open.empty(); --position) {
    SESHAT_TRY_ASSIGN(const v1::ArchiveHistory history, ReadVolume(position));
    if (position == own) std::ranges::for_each(history.bases(), add);
    std::ranges::for_each(history.spans(), add);
    for (const auto& [shard, search] : open) {
      if (auto recipe = search.Find(position == 0)) recipes[shard] = *std::move(recipe);
    }
    std::erase_if(open, [&](const auto& search) { return recipes.contains(search.first); });
  }
  if (open.empty()) return recipes;
  return MakeError(ErrorCode::kNotFound,
                   fmt::format("the archive has no base and log of shard {} for {}",
                               open.begin()->first.value(), TextOf(cut.time)));
}

Status ArchiveCatalog::ReadBase(
    const v1::ArchivedBase& base,
    const std::function<Status(std::string_view key, std::string_view value)>& visit) const {
  std::vector<DownloadQueue::Object> parts;
  parts.reserve(base.parts());
  for (std::uint32_t part = 0; part < base.parts(); ++part) {
    parts.push_back({PartName(folder_ + base.name(), part), base.bytes() / base.parts()});
  }
  DownloadQueue downloads(*store_, parts, downloads_ahead_);
  std::uint64_t bytes = 0;
  for (const auto& [name, expected_bytes] : parts) {
    SESHAT_TRY_ASSIGN(const std::string rows, downloads.Take());
    bytes += rows.size();
    for (std::string_view rest = rows, key, value; !rest.empty();) {
      if (!TakeWithLength(rest, key) || !TakeWithLength(rest, value)) {
        return DamagedObject(name, "it does not decode");
      }
      SESHAT_TRY(visit(key, value));
    }
  }
  if (bytes == base.bytes()) return {};
  return DamagedObject(folder_ + base.name(), "its size is not the one in the manifest");
}

Status ArchiveCatalog::ReadEntries(
    const std::map<GroupId, ShardRecipe>& recipes,
    const std::function<Status(GroupId, std::vector<Entry>)>& visit) const {
  const std::vector<SegmentVisit> plan = PlanSegmentVisits(recipes);
  std::vector<DownloadQueue::Object> segments;
  segments.reserve(plan.size());
  for (const SegmentVisit& step : plan)
    segments.push_back({folder_ + step.segment, step.bytes_min});
  DownloadQueue downloads(*store_, std::move(segments), downloads_ahead_);
  for (const SegmentVisit& step : plan) {
    const std::string name = folder_ + step.segment;
    SESHAT_TRY_ASSIGN(const std::string segment, downloads.Take());
    for (const auto& [shard, position] : step.spans) {
      SESHAT_TRY_ASSIGN(auto entries, EntriesOfSpan(recipes.at(shard), position, name, segment));
      SESHAT_TRY(visit(shard, std::move(entries)));
    }
  }
  return {};
}

}  // namespace seshat
