// The power or any single operation of the disk fails while a snapshot is taken and kept, or a
// state comes in and is installed, or groups begin anew: after a restart the old is there or the
// new, never a mix, and the node starts.
#include <algorithm>
#include <climits>
#include <functional>

#include "faulty_disk.h"
#include "random_workload.h"
#include "seshat/base/random.h"
#include "snapshot_fixture.h"

namespace seshat {
namespace {

namespace fs = std::filesystem;

// One data directory from its making to its restart after a failure.
class SnapshotCrashTest : public testing::Test {
 protected:
  ~SnapshotCrashTest() override { fs::remove_all(root_); }

  using Story = std::function<bool(StorageEngine&)>;  // whether it was promised
  using Check = std::function<void(StorageEngine&, bool promised)>;

  std::unique_ptr<StorageEngine> Open() {
    Result<std::unique_ptr<StorageEngine>> opened =
        StorageEngine::Open(options_, *fatal_, metrics_, NodeId(1));
    EXPECT_TRUE(opened) << opened.error().message();
    return opened ? *std::move(opened) : nullptr;
  }
  static bool WriteAndWait(StorageEngine& engine, const RecordingFatal& fatal, LogWrite write) {
    auto durable = std::make_shared<std::atomic<bool>>(false);
    engine.log().Write(std::move(write), [durable] { *durable = true; });
    return Eventually([&] { return *durable || !fatal.reasons().empty(); }) && *durable;
  }
  void Prepare(StorageEngine& engine) {
    ASSERT_TRUE(engine.log().CreateGroup(kFirstDataGroup, "old"));
    ASSERT_TRUE(WriteAndWait(engine, *fatal_, Records(kFirstDataGroup, 1, {"a", "b", "c"})));
    engine.state().Write(kFirstDataGroup, Puts(old_rows_));
    for (const std::uint64_t index : {1u, 2u}) {
      auto taken = engine.snapshots().Take({0});
      ASSERT_TRUE(taken);
      ASSERT_TRUE(engine.snapshots().Keep(*std::move(taken), LogIndex(index),
                                          {{.group = kFirstDataGroup, .metadata = "m"}}));
    }
    engine.state().Write(kFirstDataGroup, Puts({{"later", "1"}}));
  }
  // `arm` chooses the failure; false when it never came.
  bool Live(const Story& story, const Check& check, Random& random,
            const std::function<void(FaultyDisk&)>& arm,
            const std::function<bool(const FaultyDisk&)>& came) {
    fs::remove_all(root_);
    FaultyDisk disk(root_);
    fatal_ = std::make_unique<RecordingFatal>();
    options_ = StorageOptions{.data_dir = root_ / "data"};
    options_.env = disk.env();
    options_.idle_mark_delay = std::chrono::hours(1);
    std::unique_ptr<StorageEngine> engine = Open();
    if (engine == nullptr) return false;
    Prepare(*engine);
    if (testing::Test::HasFatalFailure()) return false;

    arm(disk);
    bool promised = story(*engine);
    promised = promised && !disk.power_is_off();
    const bool before_the_end = came(disk);
    disk.CutPower();
    engine.reset();
    disk.Restart();
    if (random.Chance(3, 4)) disk.LoseUnsynced(random);
    fatal_ = std::make_unique<RecordingFatal>();
    engine = Open();
    if (engine == nullptr) return false;
    check(*engine, promised);
    engine.reset();
    return before_the_end;
  }
  void FailEverywhere(const Story& story, const Check& check, int stride_max = INT_MAX) {
    const int stride =
        std::min(stride_max, static_cast<int>(NumberFromEnvironment("SESHAT_CRASH_STRIDE", 8)));
    Random random(NumberFromEnvironment("SESHAT_FIRST_SEED", 1));
    int power_failures = 0;
    for (int nth = 1;; nth += 1 + stride / 4) {  // a story has only some 30 operations
      SCOPED_TRACE("power failure at operation " + std::to_string(nth));
      const bool came = Live(
          story, check, random, [&](FaultyDisk& disk) { disk.CutPowerAt(nth); },
          [](const FaultyDisk& disk) { return disk.power_is_off(); });
      if (HasFailure()) return;
      if (!came) break;
      ++power_failures;
    }
    int failures = 0;
    // Appending to the log and syncing it are left out for the reason in failing_operation_test.cc.
    for (const FileKind kind : {FileKind::kTable, FileKind::kManifest, FileKind::kCurrent,
                                FileKind::kFolder, FileKind::kOther}) {
      for (const DiskOperation operation :
           {DiskOperation::kCreate, DiskOperation::kAppend, DiskOperation::kSync,
            DiskOperation::kClose, DiskOperation::kRename, DiskOperation::kRemove}) {
        for (int nth = 1;; nth += stride) {
          SCOPED_TRACE("failure of kind " + std::to_string(static_cast<int>(kind)) +
                       ", operation " + std::to_string(static_cast<int>(operation)) + ", number " +
                       std::to_string(nth));
          const bool came = Live(
              story, check, random, [&](FaultyDisk& disk) { disk.Fail(kind, operation, nth); },
              [](const FaultyDisk& disk) { return disk.has_failed(); });
          if (HasFailure()) return;
          if (!came) break;
          ++failures;
        }
      }
    }
    std::cout << power_failures << " power failures, " << failures << " failed operations\n";
    EXPECT_GT(power_failures, 3);
    EXPECT_GT(failures, 3);
  }

  const std::vector<std::pair<std::string, std::string>> old_rows_{{"old", "1"}, {"~own", "old"}};
  const fs::path root_ = TestFolder();
  std::unique_ptr<RecordingFatal> fatal_;
  RecordingMetrics metrics_;
  StorageOptions options_;
};

TEST_F(SnapshotCrashTest, ASnapshotIsKeptWholeOrNotAtAll) {
  const auto story = [](StorageEngine& engine) {
    Result<std::shared_ptr<Snapshot>> taken = engine.snapshots().Take({0});
    if (!taken) return false;
    return engine.snapshots()
        .Keep(*std::move(taken), LogIndex(3), {{.group = kFirstDataGroup, .metadata = "m3"}})
        .has_value();
  };
  const auto check = [](StorageEngine& engine, bool promised) {
    EXPECT_THAT(engine.open_report().unusable_snapshots, testing::IsEmpty());
    const auto kept = engine.snapshots().Kept();
    ASSERT_EQ(kept.size(), 2u);
    const bool is_new = kept.front()->name().ends_with("-3");
    EXPECT_TRUE(is_new || !promised);
    StateRows rows{{"old", "1"}, {"~own", "old"}};
    EXPECT_EQ(RowsOf(*kept.back()), rows);
    if (is_new) rows.emplace("later", "1");
    EXPECT_EQ(RowsOf(*kept.front()), rows);
    EXPECT_EQ(kept.front()->groups().front().metadata, is_new ? "m3" : "m");
    // What a snapshot shows needs no log any more, in the database either.
    EXPECT_TRUE(!is_new || RowsOf(engine) == rows);
  };

  FailEverywhere(story, check);
}

TEST_F(SnapshotCrashTest, DirtyRowsAreWrittenOutTogetherOrNotAtAll) {
  const auto story = [this](StorageEngine& engine) {
    StateBatch batch = Puts({{"new", "1"}, {"~own", "new"}});
    batch.ops.push_back({.key = "old", .value = std::nullopt});
    batch.is_durable = true;
    engine.state().Write(kFirstDataGroup, std::move(batch));
    return fatal_->reasons().empty();
  };
  const auto check = [](StorageEngine& engine, bool promised) {
    const StateRows rows = RowsOf(engine);
    EXPECT_EQ(rows, promised || rows.contains("new")
                        ? (StateRows{{"later", "1"}, {"new", "1"}, {"~own", "new"}})
                        : (StateRows{{"old", "1"}, {"~own", "old"}}));
  };

  FailEverywhere(story, check, /*stride_max=*/1);
}

TEST_F(SnapshotCrashTest, AWriteOutOfSeveralFilesIsWholeOrAbsent) {
  const std::string page(3 << 20, 'p');
  const auto story = [&](StorageEngine& engine) {
    EXPECT_TRUE(engine.state().Get(kFirstDataGroup, "page", ReadTier::kAnywhere));
    StateBatch batch = Puts({{"page", page}, {"~own", "new"}});
    batch.is_durable = true;
    engine.state().Write(kFirstDataGroup, std::move(batch));
    return fatal_->reasons().empty();
  };
  const auto check = [&](StorageEngine& engine, bool promised) {
    const StateRows rows = RowsOf(engine);
    const StateRows before{{"old", "1"}, {"~own", "old"}};
    const StateRows after{{"later", "1"}, {"old", "1"}, {"page", page}, {"~own", "new"}};
    EXPECT_TRUE(rows == after || (rows == before && !promised));
  };

  FailEverywhere(story, check);
}

TEST_F(SnapshotCrashTest, AStateIsInstalledWholeOrNotAtAll) {
  const auto story = [this](StorageEngine& engine) {
    Result<std::shared_ptr<IncomingState>> state = Receive(engine, {{"new", "1"}, {"~own", "new"}});
    if (!state) return false;
    LogWrite write = Installation(*std::move(state), 100, "new");
    write.records = {{.index = LogIndex(100), .value = "x"}};
    write.state_row = "term";
    return WriteAndWait(engine, *fatal_, std::move(write));
  };
  const auto check = [](StorageEngine& engine, bool promised) {
    const Result<LogContents> log = engine.log().Load(kFirstDataGroup);
    ASSERT_TRUE(log) << log.error().message();
    const bool is_new = log->snapshot_row == "new";
    EXPECT_TRUE(is_new || !promised);
    EXPECT_EQ(log->state_row.has_value(), is_new);
    EXPECT_EQ(log->first_index, LogIndex(is_new ? 100 : 1));
    EXPECT_EQ(log->last_index, LogIndex(is_new ? 100 : 3));
    StateRows rows = RowsOf(engine);
    rows.erase("later");  // was not synced
    EXPECT_EQ(rows, is_new ? (StateRows{{"new", "1"}, {"~own", "new"}})
                           : (StateRows{{"old", "1"}, {"~own", "old"}}));
  };

  FailEverywhere(story, check);
}

TEST_F(SnapshotCrashTest, GroupsBeginAnewTogetherOrNotAtAll) {
  const auto beginning = [](GroupId group) {
    return NewBeginning{.group = group,
                        .rows = {{.key = "~own", .value = "new"}},
                        .first_index = LogIndex(100),
                        .snapshot_row = "new",
                        .state_row = "term"};
  };
  const auto story = [&](StorageEngine& engine) {
    if (!engine.log().CreateGroup(kSystemGroup, "old")) return false;
    Result<std::shared_ptr<IncomingState>> state = Receive(engine, {{"new", "1"}, {"~own", "x"}});
    if (!state) return false;
    NewBeginning replaced = beginning(kFirstDataGroup);
    replaced.state = *std::move(state);
    return engine.BeginAnew({beginning(kSystemGroup), std::move(replaced)}).has_value();
  };
  const auto check = [](StorageEngine& engine, bool promised) {
    const Result<LogContents> log = engine.log().Load(kFirstDataGroup);
    ASSERT_TRUE(log) << log.error().message();
    const bool is_new = log->snapshot_row == "new";
    EXPECT_TRUE(is_new || !promised);
    EXPECT_EQ(log->first_index, LogIndex(is_new ? 100 : 1));
    EXPECT_EQ(log->last_index, LogIndex(is_new ? 99 : 3));
    StateRows rows = RowsOf(engine);
    rows.erase("later");  // was not synced
    EXPECT_EQ(rows, is_new ? (StateRows{{"new", "1"}, {"~own", "new"}})
                           : (StateRows{{"old", "1"}, {"~own", "old"}}));
    const Result<LogContents> system = engine.log().Load(kSystemGroup);
    if (!system) {  // not made yet
      EXPECT_FALSE(is_new);
      return;
    }
    EXPECT_EQ(system->snapshot_row, is_new ? "new" : "old");
    EXPECT_EQ(RowsOf(engine, kSystemGroup).size(), is_new ? 1u : 0u);
  };

  FailEverywhere(story, check);
}

}  // namespace
}  // namespace seshat
