// The ledger writes an archive, pruning deletes from it, and the catalog reads it.
#include "ledger.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "archive_format.h"
#include "seshat/archive/catalog.h"
#include "seshat/archive/clock_readings.h"
#include "seshat/base/try.h"
#include "seshat/base/wire_format.h"
#include "seshat/objects/memory_object_store.h"
#include "seshat/v1/storage.pb.h"

namespace seshat {
namespace {

class LedgerTest : public testing::Test {
 protected:
  using Indexes = std::vector<std::uint64_t>;  // of the shards 1, 2, ...

  LedgerTest() {
    options_.retention = std::chrono::seconds(100);
    options_.volume_manifests_max = 4;
    ClusterMember member;
    member.id = NodeId(1);
    cluster_ = InitialClusterState(std::string(16, 'c'), {member}, {});
    Elect();
  }

  ArchiveCatalog Catalog() {
    ArchiveCatalog catalog(store_, id_);
    EXPECT_TRUE(catalog.Refresh());
    return catalog;
  }
  void Elect() { ledger_.emplace(options_, Term(++system_term_), Catalog().head(), now_); }
  std::int64_t WallMs() const { return wall_offset_ms_ + WholeMs(now_.since_boot); }

  // Shard 2 is the target of move 7, which has not handed over.
  void Split() {
    SlotSet slots;
    slots.Add(Slot(0));
    cluster_.last_group = GroupId(2);
    cluster_.shards.push_back({.group = GroupId(2), .slots = {}, .replicas = {NodeId(1)}});
    cluster_.moves.push_back({.id = 7, .from = GroupId(1), .to = GroupId(2), .slots = slots});
  }
  void FinishSplit() {
    cluster_.shards[1].slots = cluster_.moves[0].slots;
    cluster_.shards[0].slots = cluster_.shards[0].slots.Without(cluster_.moves[0].slots);
    cluster_.moves.clear();
  }

  UnixMillis Cut(const Indexes& indexes) {
    now_ = now_ + std::chrono::seconds(1);
    CollectedCut cut;
    cut.time = {WallMs()};
    cut.cluster = std::make_shared<ClusterState>(cluster_);
    for (std::size_t i = 0; i < indexes.size(); ++i) {
      cut.positions[GroupId(i + 1)] = {LogIndex(indexes[i]), Term(term_)};
    }
    ledger_->AddCut(cut, now_);
    return cut.time;
  }

  std::string NewName(std::string_view folder) {
    return PartName(NumberedName(folder, ledger_->volume()), ++names_);
  }
  static v1::ShardUpload State(std::uint64_t shard, std::uint64_t index) {
    v1::ShardUpload upload;
    upload.set_shard(shard);
    upload.set_applied_index(index);
    return upload;
  }
  v1::ShardUpload Base(std::uint64_t shard, std::uint64_t index) {
    v1::ShardUpload upload = State(shard, index);
    v1::ArchivedBase& base = *upload.mutable_base();
    base.set_shard(shard);
    base.set_name(NewName(kBaseFolder));
    base.set_parts(1);
    base.set_index(index);
    base.set_term(term_);
    EXPECT_TRUE(store_.Put(PartName(id_ + '/' + base.name(), 0), ""));
    return upload;
  }
  // The entries that the ledger wants.
  v1::ShardUpload Entries(std::uint64_t shard) {
    const auto range = ledger_->WantedRange(GroupId(shard)).value_or(v1::UploadOrder::Range());
    v1::ShardUpload upload = State(shard, range.last_index());
    std::string content;
    for (std::uint64_t index = range.after_index() + 1; index <= range.last_index(); ++index) {
      v1::VersionedLogEntry entry;
      entry.set_version(1);
      entry.set_entry_type(v1::LOG_ENTRY_TYPE_NORMAL);
      entry.set_index(index);
      entry.set_term(term_);
      AppendWithLength(content, entry.SerializeAsString());
    }
    if (content.empty()) return upload;
    v1::ArchivedSpan& span = *upload.add_spans();
    span.set_shard(shard);
    span.set_segment(NewName(kSegmentFolder));
    span.set_bytes(content.size());
    span.set_first_index(range.after_index() + 1);
    span.set_last_index(range.last_index());
    upload.add_terms()->set_index(span.first_index());
    upload.mutable_terms(0)->set_term(term_);
    upload.set_first_write_ms(WallMs());
    EXPECT_TRUE(store_.Put(id_ + '/' + span.segment(), content));
    return upload;
  }
  void Add(const v1::ShardUpload& upload) { ledger_->AddUpload(upload, ledger_->volume(), now_); }

  void Write(const ManifestWrite& write) {
    for (const auto& [name, bytes] : write.objects)
      EXPECT_TRUE(store_.Put(id_ + '/' + name, bytes));
    if (!write.kept) return;
    for (Pruning pruning(store_, id_ + '/', *write.kept); !pruning.Step().value();) continue;
  }
  v1::ArchiveNotice Publish() {
    const ManifestWrite write = ledger_->TakeManifest(uploading_from_, now_);
    Write(write);
    return write.notice;
  }
  // Takes a cut, and does all that a leader would.
  UnixMillis Archive(const Indexes& indexes) {
    const UnixMillis time = Cut(indexes);
    for (std::uint64_t shard = 1; shard <= indexes.size(); ++shard) {
      if (ledger_->WantsBase(GroupId(shard), now_)) Add(Base(shard, indexes[shard - 1]));
      Add(Entries(shard));
    }
    Publish();
    return time;
  }

  // Reads all objects of the cut. Returns where the shards end.
  Result<Indexes> Restore(UnixMillis time) {
    ArchiveCatalog catalog(store_, id_);
    SESHAT_TRY(catalog.Refresh());
    SESHAT_TRY_ASSIGN(const RestorableCut cut, catalog.CutAt(time));
    SESHAT_TRY_ASSIGN(const auto recipes, catalog.RecipesFor(cut));
    Indexes ends;
    for (const auto& [shard, recipe] : recipes) {
      SESHAT_TRY(catalog.ReadBase(recipe.base, [](auto, auto) { return Status(); }));
      ends.push_back(recipe.base.index());
    }
    SESHAT_TRY(catalog.ReadEntries(recipes, [&](GroupId shard, const std::vector<Entry>& entries) {
      for (const Entry& entry : entries) EXPECT_EQ(entry.index.value(), ++ends[shard.value() - 1]);
      return Status();
    }));
    return ends;
  }
  std::string Refusal(UnixMillis time) {
    const Result<Indexes> restored = Restore(time);
    return restored ? "" : restored.error().message();
  }
  std::vector<ListedObject> Objects(std::string_view folder = "") {
    return *ListAllObjects(store_, id_ + '/' + std::string(folder));
  }
  ArchiveLoss Loss(ArchiveInventory& inventory, const ArchiveCatalog& catalog) {
    inventory.Begin(catalog.head(), catalog.manifests());
    while (!inventory.Step().value()) continue;
    return inventory.loss();
  }

  const std::string id_ = std::string(32, 'a');
  ArchiverOptions options_;
  MemoryObjectStore store_;
  ClusterState cluster_;
  std::optional<ArchiveLedger> ledger_;
  MonotonicTime now_;
  std::int64_t wall_offset_ms_ = 1'000'000;
  std::uint64_t system_term_ = 0;
  std::uint64_t term_ = 1;  // of all shards
  std::uint64_t names_ = 0;
  std::uint64_t uploading_from_ = UINT64_MAX;
};

TEST_F(LedgerTest, ACutNeedsABaseThatIsNotNewerEvenByPartOfAnEntry) {
  const UnixMillis early = Cut({5});
  const UnixMillis late = Cut({6});
  v1::ShardUpload base = Base(1, 5);
  base.mutable_base()->set_is_mid_entry(true);
  Add(base);
  Publish();
  EXPECT_TRUE(Catalog().IsEmpty());
  Add(Entries(1));
  Publish();
  EXPECT_THAT(Refusal(early), testing::HasSubstr("outside the archive"));
  EXPECT_EQ(Restore(late), Indexes{6});
}

TEST_F(LedgerTest, DropsCutsWhoseEntriesAnotherTermHasReplaced) {
  Archive({5});
  Cut({6});
  const UnixMillis replaced = Cut({9});
  ++term_;
  EXPECT_EQ(Restore(Archive({7})), Indexes{7});
  EXPECT_EQ(Restore(replaced), Indexes{5});
}

TEST_F(LedgerTest, AnIdleClusterHasNoNewsAndItsRestartIsNoGap) {
  Archive({5});
  for (int i = 0; i < 60; ++i) Cut({5});
  const UnixMillis idle = Cut({5});
  EXPECT_FALSE(ledger_->has_news() || ledger_->WantsBase(GroupId(1), now_));
  EXPECT_EQ(Restore(idle), Indexes{5});
  Elect();
  Archive({6});
  EXPECT_EQ(Restore(idle), Indexes{5});
}

TEST_F(LedgerTest, WritesWhoseCutsWentWithTheirLeaderAreAGap) {
  Archive({5});
  const UnixMillis written = Cut({6});
  now_ = now_ + std::chrono::seconds(20);
  const UnixMillis lost = Cut({7});
  Elect();
  Cut({8});
  v1::ShardUpload entries = Entries(1);
  entries.set_first_write_ms(written.value);
  Add(entries);
  Publish();
  EXPECT_THAT(Refusal(lost), testing::HasSubstr("gap"));
}

TEST_F(LedgerTest, ABrokenChainIsAGapAfterWhichAStandbyNeedsABase) {
  Archive({4});
  const UnixMillis before = Archive({5});
  const UnixMillis lost = Cut({6});
  ledger_->BreakChain(GroupId(1));
  Archive({9});
  const UnixMillis after = Archive({11});
  EXPECT_EQ(Restore(before), Indexes{5});
  EXPECT_THAT(Refusal(lost), testing::HasSubstr("gap"));
  const ArchiveCatalog catalog = Catalog();
  for (const std::uint64_t applied : Indexes{5, 10}) {
    const auto recipes =
        catalog.RecipesFor(*catalog.CutAt(after), {{GroupId(1), LogIndex(applied)}});
    EXPECT_EQ(recipes.value().at(GroupId(1)).needs_base, applied == 5);
  }
}

TEST_F(LedgerTest, OmitsANewShardOnlyIfItsStateRulesOutTheHandOver) {
  Archive({5});
  Split();
  const UnixMillis copying = Cut({5, 2});
  const UnixMillis unsure = Cut({5, 3});
  Add(State(2, 2));
  const UnixMillis based = Cut({5, 4});
  v1::ShardUpload base = Base(2, 4);
  base.set_last_move(7);
  Add(base);
  Publish();
  EXPECT_EQ(Restore(copying), Indexes{5});
  EXPECT_TRUE(Catalog().CutAt(copying).value().cluster.HasEnded(GroupId(2)));
  EXPECT_THAT(Refusal(unsure), testing::HasSubstr("gap"));
  EXPECT_EQ(Restore(based), (Indexes{5, 4}));
}

TEST_F(LedgerTest, NeedsAMergedShardUntilItsLastCutIsArchived) {
  Split();
  FinishSplit();
  Archive({5, 5});
  const UnixMillis before = Cut({5, 6});
  cluster_.shards[0].slots.Add(std::exchange(cluster_.shards[1].slots, {}));
  const UnixMillis merged = Cut({5, 7});
  EXPECT_EQ(Publish().archived_size(), 2);
  Add(Entries(2));
  EXPECT_EQ(Publish().archived_size(), 1);
  for (int step = 0; step < 3; ++step) Archive({5});
  EXPECT_FALSE(ledger_->HasBase(GroupId(2)));
  EXPECT_EQ(Restore(before), (Indexes{5, 6}));
  EXPECT_EQ(Restore(merged), Indexes{5});
}

TEST_F(LedgerTest, AnEmptiedShardThatGetsSlotsBeforeTheNextNoticeLeavesNoGap) {
  Split();
  FinishSplit();
  Archive({5, 5});
  const ClusterState with_slots = cluster_;
  cluster_.shards[0].slots.Add(std::exchange(cluster_.shards[1].slots, {}));
  Cut({5, 6});
  cluster_ = with_slots;
  const UnixMillis refilled = Cut({5, 7});
  Archive({5, 8});
  EXPECT_EQ(Restore(refilled), (Indexes{5, 7}));
}

TEST_F(LedgerTest, ListsAFlushBetweenItsTwoCuts) {
  Archive({5});
  const UnixMillis before = Cut({6});
  const UnixMillis after = Cut({7});
  v1::ShardUpload entries = Entries(1);
  entries.add_flush_indexes(7);
  Add(entries);
  for (std::uint64_t index = 8; index < 16; ++index) Archive({index});
  const v1::ArchiveManifest head = Catalog().head();
  ASSERT_EQ(head.flushes_size(), 1);
  EXPECT_EQ(head.flushes(0).after_ms(), before.value);
  EXPECT_EQ(head.flushes(0).before_ms(), after.value);
}

TEST_F(LedgerTest, AReaderLeavesTheManifestOfADeposedLeader) {
  Archive({5});
  Cut({6});
  Add(Entries(1));
  const ManifestWrite late = ledger_->TakeManifest(uploading_from_, now_);
  Elect();
  Write(late);
  ArchiveCatalog reader = Catalog();
  wall_offset_ms_ -= 5000;
  Archive({7});
  ASSERT_TRUE(reader.Refresh());
  EXPECT_EQ(reader.head().SerializeAsString(), Catalog().head().SerializeAsString());
  EXPECT_GT(reader.Newest(), reader.Oldest());
  EXPECT_EQ(Restore(reader.Newest()), Indexes{7});
}

TEST_F(LedgerTest, RetentionKeepsEveryListedMomentAndBoundsTheObjects) {
  Split();
  FinishSplit();
  std::mt19937 random(1);
  std::map<UnixMillis, Indexes> moments;
  Indexes ends = {1, 1};
  for (int step = 0; step < 600; ++step) {
    ends[0] += random() % 3;
    if (step < 300 && random() % 40 == 0) ++ends[1];  // rarely, then never
    if (random() % 15 == 0) Elect();
    if (random() % 15 == 0) Base(1, ends[0]);  // no manifest lists it
    moments[Archive(ends)] = ends;
    const UnixMillis oldest = Catalog().Oldest();
    ASSERT_EQ(Restore(oldest), moments.at(oldest)) << Refusal(oldest);
  }
  const UnixMillis oldest = Catalog().Oldest();
  EXPECT_NEAR(static_cast<double>(WallMs() - oldest.value), 110'000, 10'000);
  for (const auto& [time, indexes] : moments) {
    EXPECT_TRUE(time < oldest || Restore(time) == indexes) << Refusal(time);
  }
  EXPECT_LT(Objects().size(), 200U);
}

TEST_F(LedgerTest, RetentionSparesAnUploadInProgressAndOtherClusters) {
  const std::string parent = std::string(32, '0');
  ASSERT_TRUE(store_.Put(parent + '/' + NewName(kBaseFolder), ""));
  ASSERT_TRUE(store_.Put("notes/today", ""));
  const std::string slow = PartName(id_ + '/' + Base(1, 1).base().name(), 0);
  uploading_from_ = ledger_->volume();
  for (int step = 0; step < 150; ++step) Archive({1});
  EXPECT_TRUE(store_.Get(slow));
  uploading_from_ = UINT64_MAX;
  for (int step = 0; step < 4; ++step) Archive({1});
  EXPECT_FALSE(store_.Get(slow));
  EXPECT_THAT(ListArchivedClusters(store_).value(), testing::ElementsAre(parent, id_));
}

TEST_F(LedgerTest, AJumpOfTheWallClockDeletesNothing) {
  const UnixMillis first = Archive({1});
  wall_offset_ms_ += 1'000'000'000;
  for (std::uint64_t index = 2; index < 20; ++index) Archive({index});
  EXPECT_EQ(Restore(first), Indexes{1});
}

TEST_F(LedgerTest, ARepeatedTimeMeansTheLaterMomentUnlessItNamesItsClock) {
  const UnixMillis time = Archive({1});
  for (std::uint64_t index = 2; index <= 10; ++index) Archive({index});
  wall_offset_ms_ -= 11'000;
  Archive({11});
  Elect();
  ASSERT_EQ(Archive({12}), time);

  const v1::ArchiveManifest head = Catalog().head();
  EXPECT_EQ(ledger_->NewestMs(), time.value);
  EXPECT_EQ(Restore(MomentOf(head, {time}).value()), Indexes{12});
  EXPECT_EQ(Restore(MomentOf(head, {time, 0}).value()), Indexes{1});
  EXPECT_EQ(ReadingAt(head, time).Suffix(), " clock 0");
  EXPECT_FALSE(MomentOf(head, {time, 2}));
  EXPECT_TRUE(head.gaps().empty());
}

TEST_F(LedgerTest, ClocksThatWereBehindForAWhileHideNoHistory) {
  std::vector<UnixMillis> times;
  for (const int jump_ms : {0, 0, -900'000, 0, 900'000, 0}) {
    wall_offset_ms_ += jump_ms;
    times.push_back(Archive({times.size() + 1}));
  }
  for (std::size_t i = 0; i < times.size(); ++i) {
    EXPECT_EQ(Restore(MomentOf(Catalog().head(), {times[i]}).value()), Indexes{i + 1});
  }

  for (int step = 0; step < 120; ++step) Archive({7});
  EXPECT_EQ(Catalog().head().clocks_size(), 1);
  EXPECT_EQ(ReadingAt(Catalog().head(), Catalog().Newest()).time.value, WallMs());
}

TEST_F(LedgerTest, NamesAMissingOrDamagedObject) {
  UnixMillis time;
  for (std::uint64_t index = 1; index <= 6; ++index) time = Archive({index});
  for (const auto folder : {kBaseFolder, kSegmentFolder, kVolumeFolder, kManifestFolder}) {
    const std::string name = Objects(folder).at(folder == kManifestFolder ? 4 : 0).name;
    const std::string content = store_.Get(name).value();
    ASSERT_TRUE(store_.Delete(name));
    EXPECT_THAT(Refusal(time), testing::HasSubstr(name));
    ASSERT_TRUE(store_.Put(name, "damaged"));
    EXPECT_THAT(Refusal(time), testing::HasSubstr(name));
    ASSERT_TRUE(store_.Put(name, content));
  }
}

TEST_F(LedgerTest, TheInventoryMissesExactlyTheObjectsThatTheNewestCutNeeds) {
  ArchiveInventory inventory(store_, id_);
  for (std::uint64_t index = 1; index < 40; ++index) {
    const UnixMillis time = Archive({index});
    if (index % 13 != 0) continue;
    const ArchiveCatalog catalog = Catalog();
    for (const ListedObject& object : Objects()) {
      if (object.name.ends_with(catalog.manifests().back())) continue;
      const std::string content = store_.Get(object.name).value();
      ASSERT_TRUE(store_.Delete(object.name));
      EXPECT_EQ(Loss(inventory, catalog).first_object, Restore(time) ? "" : object.name);
      ASSERT_TRUE(store_.Put(object.name, content));
    }
  }
}

TEST_F(LedgerTest, AnIdleClusterRestoresAgainAfterTheRepairOfAnyLoss) {
  ArchiveInventory inventory(store_, id_);
  std::uint64_t index = 0;
  for (const auto folder : {kBaseFolder, kSegmentFolder, kVolumeFolder, kManifestFolder}) {
    for (int step = 0; step < 6; ++step) Archive({++index});
    const ArchiveCatalog catalog = Catalog();
    ASSERT_TRUE(store_.Delete(Objects(folder).rbegin()[folder == kManifestFolder ? 1 : 0].name));
    ASSERT_FALSE(Restore(catalog.Newest()));

    const ArchiveLoss loss = Loss(inventory, catalog);
    EXPECT_TRUE(ledger_->Repair(loss));

    EXPECT_EQ(Restore(Archive({index})), Indexes{index}) << folder;
    EXPECT_FALSE(ledger_->Repair(loss));
    EXPECT_EQ(Loss(inventory, Catalog()).first_object, "");
  }
}

}  // namespace
}  // namespace seshat
