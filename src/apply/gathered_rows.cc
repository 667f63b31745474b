#include "seshat/apply/gathered_rows.h"

#include <algorithm>
#include <ranges>

#include "command_runs.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/value.h"
#include "seshat/v1/shard.pb.h"

namespace seshat {
namespace {

// Fetching a whole block of pages costs about as much as this many round trips for single ones.
constexpr std::size_t kMissesPerBlock = 16;
constexpr std::size_t kFetchedPageBytesMax = 64 << 20;
// Of the keys in one request for roots.
constexpr std::size_t kAskedKeyBytesMax = 128 << 10;
// Below feature level 4 a reply cannot end early, and is refused if it is too large.
constexpr int kAskedKeysMax = 4096;
// Most scans end after a few keys, so their replies start small and double.
constexpr std::uint32_t kScanBytesMin = 16 << 10;
constexpr std::uint32_t kScanBytesMax = 1 << 20;

bool HasOtherRows(std::string_view row) {
  if (row.empty()) return false;
  const ValueHead head = ReadHead(row);
  return head.tree != 0 || head.has_members;
}

v1::FetchRequest RequestFor(std::string_view row_key, std::uint64_t first_page = 1,
                            std::uint64_t end_page = 1) {
  v1::FetchRequest request;
  v1::RootRequest& root = *request.add_roots();
  root.set_row_key(std::string(row_key));
  root.set_first_page(first_page);
  root.set_end_page(end_page);
  return request;
}

}  // namespace

void GatheredRows::Stop(GatheringStop stop) {
  stop_ = std::move(stop);
  throw Interrupted{TurnedAway::kElsewhere};
}

void GatheredRows::RequireLocks() {
  if (options_.is_guarded) Stop({GatheringStop::Kind::kNeedsLocks});
}

void GatheredRows::Guard(std::string_view row_key, std::string_view stored_root) {
  if (options_.is_guarded && !guards_.AddRoot(row_key, stored_root)) RequireLocks();
}

// --- Shards.

GatheredRows::Shard& GatheredRows::ShardAt(GroupId id) {
  const auto [entry, is_new] = shards_.try_emplace(id);
  Shard& shard = entry->second;
  if (!is_new) return shard;
  shard.id = id;
  shard.changes = access_.ChangesOf(id);
  if (shard.changes != nullptr) Join(shard, shard.changes->applied());
  if (const auto held = options_.held.find(id); held != options_.held.end()) {
    shard.held = &held->second.slots;
  }
  return shard;
}

void GatheredRows::Join(Shard& shard, std::shared_ptr<const AppliedState> applied) {
  shard.applied = std::move(applied);
  shard.reads.since = shard.applied->index;
  if (applied_ != nullptr) AddCounts(*shard.applied);
}

void GatheredRows::Attach(AppliedState& applied) {
  applied_ = &applied;
  if (const ChangeTable* const first = access_.ChangesOf(kFirstDataGroup)) {
    applied.clock_offset_ms = first->applied()->clock_offset_ms;
    applied.holds_expiry = first->applied()->holds_expiry;
  }
  for (const auto& [id, shard] : shards_) {
    if (shard.applied != nullptr) AddCounts(*shard.applied);
  }
}

void GatheredRows::AddCounts(const AppliedState& of_shard) {
  // The next one, because a command may have begun.
  applied_->revision = std::max(applied_->revision, of_shard.revision.Next());
  for (int database = 0; database < kDatabaseCount; ++database) {
    applied_->databases[static_cast<std::size_t>(database)].key_count +=
        of_shard.At(of_shard.places.PlaceOf(database)).ServedCount();
  }
}

UnixMillis GatheredRows::ClockOf(GroupId shard) {
  const std::shared_ptr<const AppliedState>& applied = ShardAt(shard).applied;
  return applied == nullptr ? UnixMillis() : applied->clock;
}

void GatheredRows::Hold(ShardScopes held) {
  options_.held = std::move(held);
  for (auto& [id, shard] : shards_) {
    const auto scope = options_.held.find(id);
    shard.held = scope == options_.held.end() ? nullptr : &scope->second.slots;
  }
}

bool GatheredRows::IsHeld(const Shard& shard, SlotRange slots) {
  if (shard.held == nullptr) return false;
  return slots.first == slots.last ? shard.held->Contains(slots.first)
                                   : shard.held->Contains(SlotSet{slots});
}

SlotRange GatheredRows::RangeFrom(Slot first, Slot last) const {
  SlotRange range{first, first};
  const GroupId shard = first < last ? access_.ShardOf(first) : GroupId();
  while (range.last < last && access_.ShardOf(range.last.Next()) == shard) {
    range.last = range.last.Next();
  }
  return range;
}

GatheredRows::Shard& GatheredRows::Use(SlotRange slots) {
  using enum GatheringStop::Kind;
  if (!avoided_.empty() && avoided_.Overlaps({slots})) Stop({kAvoidedSlot, {}, {slots}});
  Shard& shard = ShardAt(access_.ShardOf(slots.first));
  shard.reads.slots.Add(slots);
  if (shard.changes != nullptr && shard.held != nullptr &&
      !shard.applied->shard.Holds(options_.holder)) {
    Stop({kShardFailed, shard.id});  // another replica has confirmed the lock, or it was aborted
  }
  return shard;
}

void GatheredRows::Require(const CommandScope& scope) {
  const bool is_all = scope.slots.IsAll();
  if (is_all) RequireLocks();
  for (const SlotRange& range : scope.slots) {
    for (Slot first = range.first; first <= range.last;) {
      const SlotRange part = RangeFrom(first, range.last);
      first = part.last.Next();
      Shard& shard = Use(part);
      if (!is_all) continue;
      shard.reads.has_all_rows = true;
      if (shard.applied == nullptr) Fetch(shard, {});  // for the key counts
    }
  }
}

void GatheredRows::CheckReads() {
  RequireLocks();
  for (auto& [id, shard] : shards_) {
    const bool is_held = shard.held != nullptr && shard.held->Contains(shard.reads.slots);
    if (is_held || shard.applied == nullptr) continue;
    bool is_valid = false;
    if (shard.changes != nullptr) {
      const std::shared_ptr<const AppliedState> applied = shard.changes->applied();
      is_valid = shard.changes->Validate(shard.reads, applied->shard, {}, options_.holder) ==
                 Validity::kValid;
    } else {
      v1::FetchRequest request;
      *request.mutable_validate() = ToProto(shard.reads);
      is_valid = Fetch(shard, request).is_valid();
    }
    if (!is_valid) Stop({GatheringStop::Kind::kNeedsLocks});
  }
}

// --- Rows.

RowData GatheredRows::Read(std::string_view row_key) {
  if (row_key == kAppliedRowKey) throw NeedsLog{};  // only a batch knows the key counts
  if (KindOf(row_key) == RowKind::kValue) return ReadRoot(row_key);
  if (KindOf(row_key) == RowKind::kMembers) return ReadMembers(row_key);
  // Page 0 is each shard's own digest.
  const bool is_stored = KindOf(row_key) == RowKind::kPage && PageOfRow(row_key) > 0 &&
                         TreeOfRow(row_key) <= trees_.size();
  if (!is_stored) return {};
  std::string page = ReadPage(TreeOfRow(row_key), PageOfRow(row_key));
  if (options_.is_guarded &&
      !guards_.AddPage(TreeOf(TreeOfRow(row_key)).root_key, PageOfRow(row_key), page)) {
    RequireLocks();
  }
  return page;
}

std::string GatheredRows::ReadRoot(std::string_view row_key) {
  const Slot slot = SlotOfRow(row_key);
  Shard& shard = Use({slot, slot});
  std::string row;
  if (const auto kept = roots_.find(row_key); kept != roots_.end()) {
    row = kept->second.row;
  } else if (shard.changes != nullptr) {
    const std::string stored_key = StoredKey(shard, row_key);
    row = Stored(shard, stored_key, /*from_view=*/false);
    if (HasOtherRows(row)) row = Keep(row_key, Stored(shard, stored_key, /*from_view=*/true), {});
  } else {
    Root root = FetchRoot(shard, row_key);
    row = std::move(root.row);
    if (HasOtherRows(row)) row = Keep(row_key, std::move(row), root.since);
  }
  if (!HasOtherRows(row)) Guard(row_key, row);  // else Keep has done so
  has_ttls_ = has_ttls_ || (!row.empty() && ReadHead(row).NextChange() != UnixMillis());
  if (shard.applied->shard.foreign.Contains(slot))
    Stop({GatheringStop::Kind::kShardFailed, shard.id});
  if (IsHeld(shard, {slot, slot})) return row;
  shard.reads.buckets.push_back(BucketOfRoot(row_key));
  if (row.empty()) return row;
  const ValueHead head = ReadHead(row);
  // The row may be newer than the shard's revision was when the run began. A change of it must
  // still get another revision.
  if (options_.is_guarded) applied_->revision = std::max(applied_->revision, head.revision.Next());
  if (head.tree != 0) shard.reads.buckets.push_back(BucketOfTree(TreeOf(head.tree).number));
  shard.reads.expires_at = EarlierExpiry(shard.reads.expires_at, head.NextChange());
  return row;
}

std::string GatheredRows::ReadMembers(std::string_view row_key) {
  if (const auto kept = roots_.find(row_key); kept != roots_.end()) return kept->second.row;
  const std::string value_key =
      ValueRowKey(RowKind::kValue, DatabaseOf(row_key), UserKeyOf(row_key));
  const auto value = roots_.find(value_key);
  if (value == roots_.end() || value->second.row.empty() ||
      !ReadHead(value->second.row).has_members)
    return {};
  Shard& shard = ShardAt(access_.ShardOf(SlotOfRow(row_key)));
  std::string row = shard.changes != nullptr
                        ? Stored(shard, StoredKey(shard, row_key), /*from_view=*/true)
                        : FetchPart(row_key, value_key, 0, 1, 1).roots(0).row();
  if (!row.empty()) shard.reads.buckets.push_back(BucketOfTree(ReadHead(row).tree));
  return Keep(row_key, std::move(row), value->second.since);
}

const std::string& GatheredRows::Keep(std::string_view row_key, std::string row, LogIndex since) {
  const auto [root, is_new] = roots_.try_emplace(std::string(row_key), Root{std::move(row), since});
  std::string& kept = root->second.row;
  if (is_new) Guard(row_key, kept);
  ValueHead head = is_new && !kept.empty() ? ReadHead(kept) : ValueHead();
  if (head.tree == 0) return kept;
  trees_.push_back({.root_key = root->first, .number = head.tree, .last_page = head.last_page});
  head.tree = trees_.size();
  WriteHead(kept, head);
  return kept;
}

std::string GatheredRows::ReadPage(std::uint64_t tree, std::uint64_t number) {
  Tree& source = trees_.at(tree - 1);
  if (number > source.last_page) return {};
  Shard& shard = ShardAt(access_.ShardOf(SlotOfRow(source.root_key)));
  if (shard.changes != nullptr) {
    return Stored(shard, StoredPageKey(shard, source, number), /*from_view=*/true);
  }
  const std::uint64_t block = number / kBlockPages;
  if (source.blocks[block].absent[number % kBlockPages]) return {};
  if (!pages_.contains({tree, number})) {
    if (page_bytes_ > kFetchedPageBytesMax) {
      pages_.clear();
      page_bytes_ = 0;
    }
    if (++source.blocks[block].misses % kMissesPerBlock != 0) {
      FetchPages(tree, number, number + 1);
    } else if (FetchPages(tree, number, (block + 1) * kBlockPages)) {
      FetchPages(tree, std::max<std::uint64_t>(block * kBlockPages, 1), number);
    }
  }
  auto page = pages_.extract({tree, number});
  if (page.empty()) return {};
  page_bytes_ -= page.mapped().size();
  return std::move(page.mapped());
}

void GatheredRows::ScanPages(std::uint64_t tree, std::uint64_t first_page, const VisitPage& visit) {
  RequireLocks();
  const Tree source = TreeOf(tree);
  Shard& shard = ShardAt(access_.ShardOf(SlotOfRow(source.root_key)));
  if (shard.changes != nullptr) {
    return ScanStored(shard, StoredPageKey(shard, source, first_page),
                      StoredPageKey(shard, source, source.last_page + 1),
                      [&](std::string_view row_key, std::string_view page) {
                        return visit(PageOfRow(row_key), page);
                      });
  }
  for (std::uint64_t first = first_page; first <= source.last_page;) {
    const v1::FetchReply part =
        FetchPart(source.root_key, source.root_key, source.number, first, first + kBlockPages);
    for (const v1::TreePage& page : part.roots(0).pages()) {
      if (!visit(page.number(), page.row())) return;
    }
    first = part.next_page() != 0 ? part.next_page() : first + kBlockPages;
  }
}

void GatheredRows::Scan(std::string_view first, std::string_view end, const Visit& visit) {
  const int database = DatabaseOf(first);
  if (KindOf(first) == RowKind::kPage && TreeOfRow(first) <= trees_.size()) {
    const std::uint64_t tree = TreeOfRow(first);
    const std::uint64_t first_page = std::max<std::uint64_t>(PageOfRow(first), 1);
    return ScanPages(tree, first_page, [&](std::uint64_t number, std::string_view page) {
      const std::string row_key = PageRowKey(database, tree, number);
      return row_key < end && visit(row_key, page);
    });
  }
  if (KindOf(first) != RowKind::kValue) return;
  RequireLocks();
  // Transaction::ScanKeys ends at the beginning of a slot.
  const Slot last = SlotOfRow(end).Previous();
  for (Slot slot = SlotOfRow(first); slot <= last;) {
    const SlotRange part = RangeFrom(slot, last);
    slot = part.last.Next();
    Shard& shard = Use(part);
    shard.reads.has_all_rows = true;
    const RowRange rows = RowsOfSlots(RowKind::kValue, database, part);
    if (!ScanShard(shard, std::max(std::string(first), rows.first), rows.end, visit)) return;
  }
}

bool GatheredRows::ScanShard(Shard& shard, const std::string& first, const std::string& end,
                             const Visit& visit) {
  bool goes_on = true;
  const auto take = [&](std::string_view row_key, std::string_view row, LogIndex since) {
    if (!HasSoundHead(row)) ThrowMalformedRow(row_key);
    return goes_on =
               visit(row_key, HasOtherRows(row) ? Keep(row_key, std::string(row), since) : row);
  };
  if (shard.changes != nullptr) {
    ScanStored(shard, StoredKey(shard, first), StoredKey(shard, end),
               [&](std::string_view stored_key, std::string_view row) {
                 return take(InDatabase(stored_key, DatabaseOf(first)), row, {});
               });
    return goes_on;
  }
  std::uint32_t bytes_max = kScanBytesMin;
  for (std::string next = first; goes_on && !next.empty();) {
    v1::FetchRequest request;
    request.mutable_scan()->set_first(next);
    request.mutable_scan()->set_end(end);
    request.mutable_scan()->set_bytes_max(bytes_max);
    const v1::FetchReply reply = Fetch(shard, request);
    for (const v1::Root& root : reply.roots()) {
      if (!goes_on || root.row().empty() || root.row_key() < first || root.row_key() >= end)
        continue;
      take(root.row_key(), root.row(), LogIndex(reply.index()));
    }
    next = reply.scan_next();
    bytes_max = std::min(2 * bytes_max, kScanBytesMax);
  }
  return goes_on;
}

// --- Local replicas.

std::string GatheredRows::StoredKey(const Shard& shard, std::string_view row_key) {
  return InDatabase(row_key, shard.applied->places.PlaceOf(DatabaseOf(row_key)));
}

std::string GatheredRows::StoredPageKey(const Shard& shard, const Tree& tree,
                                        std::uint64_t number) {
  return PageRowKey(shard.applied->places.PlaceOf(DatabaseOf(tree.root_key)), tree.number, number);
}

const StateView& GatheredRows::ViewOf(Shard& shard) {
  if (shard.view != nullptr) return *shard.view;
  Result<std::unique_ptr<StateView>> view = store_.View(shard.id);
  if (!view) Stop({GatheringStop::Kind::kShardFailed, shard.id});  // the replica was removed
  if (shard.changes->expects_snapshot()) {
    const Result<AppliedState> stored = ReadAppliedState(**view);
    if (!stored || stored->index > shard.changes->applied()->index) {
      Stop({GatheringStop::Kind::kNeedsLocks});
    }
  }
  // A move may have begun to remove values, or to bring them.
  if (shard.changes->Validate({.since = shard.reads.since}, {}, {}) != Validity::kValid) {
    Stop({GatheringStop::Kind::kNeedsLocks});
  }
  shard.view = *std::move(view);
  return *shard.view;
}

std::string GatheredRows::Stored(Shard& shard, const std::string& stored_key, bool from_view) {
  Result<Lookup> found = from_view ? ViewOf(shard).Get(stored_key, options_.tier)
                                   : store_.Get(shard.id, stored_key, options_.tier);
  if (!found && found.error().code() == ErrorCode::kNotFound) {
    Stop({GatheringStop::Kind::kShardFailed, shard.id});
  }
  std::string row = RowOrThrow(stored_key, std::move(found)).Take();
  const bool is_root = KindOf(stored_key) != RowKind::kPage;
  if (is_root && !row.empty() && !HasSoundHead(row)) ThrowMalformedRow(stored_key);
  return row;
}

void GatheredRows::ScanStored(Shard& shard, std::string_view first, std::string_view end,
                              const Visit& visit) {
  if (options_.tier == ReadTier::kMemory) throw NotInMemory{};
  const Status scanned = ViewOf(shard).Scan(first, end, visit);
  if (!scanned) throw StoreFailure{scanned.error()};
}

// --- Other nodes.

bool GatheredRows::Note(Shard& shard, const v1::FetchReply& reply) {
  std::optional<SlotSet> foreign = SlotSet::Decode(reply.foreign_slots());
  if (!foreign || foreign->Overlaps(shard.reads.slots) ||
      reply.key_counts_size() != kDatabaseCount ||
      !std::ranges::all_of(reply.roots(), IsSoundRoot)) {
    return false;
  }
  if (shard.applied != nullptr) return true;
  AppliedState applied{.index = LogIndex(reply.index()),
                       .clock = {reply.time_ms()},
                       .revision = Revision(reply.revision()),
                       .shard = {.foreign = *std::move(foreign)}};
  for (int database = 0; database < kDatabaseCount; ++database) {
    applied.databases[static_cast<std::size_t>(database)].key_count = reply.key_counts(database);
  }
  Join(shard, std::make_shared<const AppliedState>(std::move(applied)));
  return true;
}

void GatheredRows::ReadAhead::Ask(v1::FetchRequest& request) {
  first = request.roots_size();
  std::size_t bytes = 0;
  for (auto key = expected.begin(); key != expected.end() && bytes < kAskedKeyBytesMax; ++key) {
    v1::RootRequest& root = *request.add_roots();
    root.set_row_key(*key);
    root.set_first_page(1);
    bytes += key->size();
    if (request.roots_size() >= kAskedKeysMax) break;
  }
  end = request.roots_size();
}

void GatheredRows::ReadAhead::Take(const v1::FetchReply& reply) {
  fetched.clear();
  for (const v1::Root& root : reply.roots() | std::views::take(end) | std::views::drop(first)) {
    fetched.try_emplace(root.row_key(), Root{root.row(), LogIndex(reply.index())});
    if (!expected.empty()) expected.pop_front();
  }
}

void GatheredRows::Expect(int database, std::span<const std::string_view> keys) {
  for (const std::string_view key : keys) {
    const GroupId shard = access_.ShardOf(SlotOf(key));
    if (access_.ChangesOf(shard) != nullptr) continue;
    ahead_[shard].expected.push_back(ValueRowKey(RowKind::kValue, database, key));
  }
}

void GatheredRows::AskAhead(FetchRequests& requests) {
  for (auto& [shard, ahead] : ahead_) ahead.Ask(requests[shard]);
}

bool GatheredRows::Add(GroupId shard, const v1::FetchReply& reply) {
  if (access_.ChangesOf(shard) != nullptr) return true;
  if (!Note(ShardAt(shard), reply)) return false;
  ahead_[shard].Take(reply);
  return true;
}

v1::FetchReply GatheredRows::Fetch(Shard& shard, const v1::FetchRequest& request) {
  v1::FetchReply reply;
  if (!access_.Fetch(shard.id, request, reply) || !Note(shard, reply)) {
    Stop({GatheringStop::Kind::kShardFailed, shard.id});
  }
  return reply;
}

GatheredRows::Root GatheredRows::FetchRoot(Shard& shard, std::string_view row_key) {
  ReadAhead& ahead = ahead_[shard.id];
  if (const auto root = ahead.fetched.find(row_key); root != ahead.fetched.end())
    return root->second;
  const auto next = std::ranges::find(ahead.expected, row_key);
  const bool is_expected = next != ahead.expected.end();
  v1::FetchRequest request = is_expected ? v1::FetchRequest() : RequestFor(row_key);
  if (is_expected) {
    ahead.expected.erase(ahead.expected.begin(), next);
    ahead.Ask(request);
  }
  v1::FetchReply reply = Fetch(shard, request);
  if (reply.roots().empty()) Stop({GatheringStop::Kind::kShardFailed, shard.id});
  if (is_expected) {
    // ReadRoot checks the slots of the later roots against the first reply.
    if (SlotSet::Decode(reply.foreign_slots()) != shard.applied->shard.foreign) {
      Stop({GatheringStop::Kind::kNeedsLocks});
    }
    ahead.Take(reply);
  }
  return {std::move(*reply.mutable_roots(0)->mutable_row()), LogIndex(reply.index())};
}

bool GatheredRows::FetchPages(std::uint64_t tree, std::uint64_t first, std::uint64_t end) {
  Tree& source = trees_.at(tree - 1);
  v1::FetchReply part = FetchPart(source.root_key, source.root_key, source.number, first, end);
  auto& absent = source.blocks[first / kBlockPages].absent;
  if (part.next_page() != 0) end = std::min(end, part.next_page());
  for (std::uint64_t number = first; number < end; ++number) absent.set(number % kBlockPages);
  for (v1::TreePage& page : *part.mutable_roots(0)->mutable_pages()) {
    absent.reset(page.number() % kBlockPages);
    std::string& kept = pages_[{tree, page.number()}];
    page_bytes_ = page_bytes_ - kept.size() + page.row().size();
    kept = std::move(*page.mutable_row());
  }
  return part.next_page() == 0;
}

v1::FetchReply GatheredRows::FetchPart(std::string_view row_key, const std::string& root_key,
                                       std::uint64_t number, std::uint64_t first_page,
                                       std::uint64_t end_page) {
  const Slot slot = SlotOfRow(row_key);
  Shard& shard = ShardAt(access_.ShardOf(slot));
  v1::FetchRequest request = RequestFor(row_key, first_page, end_page);
  if (!IsHeld(shard, {slot, slot})) {
    const ReadSet value{.since = roots_.at(root_key).since,
                        .buckets = {BucketOfRoot(root_key), BucketOfTree(number)}};
    *request.mutable_validate() = ToProto(value);
  }
  v1::FetchReply reply = Fetch(shard, request);
  if (request.has_validate() && !reply.is_valid()) Stop({GatheringStop::Kind::kNeedsLocks});
  const bool advances = reply.next_page() == 0 || reply.next_page() > first_page;
  if (reply.roots_size() != 1 || !advances) Stop({GatheringStop::Kind::kShardFailed, shard.id});
  return reply;
}

}  // namespace seshat
