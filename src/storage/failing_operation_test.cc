// Any single operation of the disk fails, once: the node stops and acknowledges nothing more, or
// gives up the snapshot or the incoming state that it was for; the operation is not tried again,
// and after a power failure everything acknowledged is still there.
//
// Appending to the log and syncing it are not among them: RocksDB may end the process when another
// thread syncs the log right after (docs/design.md#rocksdb), which a node survives and a test does
// not. disk_failure_test.cc has both, with one thread at the log.
#include <algorithm>

#include "faulty_disk.h"
#include "random_workload.h"
#include "storage_fixture.h"

namespace seshat {
namespace {

namespace fs = std::filesystem;

struct FaultCase {
  const char* name;
  FileKind kind;
  DiskOperation operation;
  bool stops = true;  // else the data does not depend on it, and RocksDB may go on
};

void PrintTo(const FaultCase& fault, std::ostream* out) {
  *out << fault.name;
}

class FailingOperationTest : public testing::TestWithParam<FaultCase> {
 protected:
  ~FailingOperationTest() override { fs::remove_all(root_); }

  // One life with the `nth` such operation failing; false when it never came to that.
  bool Live(int nth) {
    fs::remove_all(root_);
    FaultyDisk disk(root_);
    Random random(static_cast<std::uint64_t>(nth));
    StorageOptions options{.data_dir = root_ / "data"};
    options.env = disk.env();
    options.wal_bytes_max = std::uint64_t{32} << 10;
    options.idle_mark_delay = std::chrono::hours(1);
    options.redo_time_max = std::chrono::milliseconds(2);
    options.memory.write_buffer_bytes = std::size_t{4} << 20;
    RandomWorkload workload(disk, options.data_dir, random.Next());
    const auto open = [&] {
      workload.ForgetStop();
      return StorageEngine::Open(options, workload, metrics_, NodeId(1));
    };
    {
      auto engine = open();
      EXPECT_TRUE(engine);
      workload.Run(**engine, 50, RandomWorkload::Pace::kOneByOne);
    }

    disk.Fail(GetParam().kind, GetParam().operation, nth);
    {
      auto engine = open();
      if (engine) {
        workload.Run(**engine, 300, RandomWorkload::Pace::kOneByOne);
        (*engine)->Stop();
        // The word comes from RocksDB's own threads, some time after the failure. One that strikes
        // only from here on meets an engine that is closing.
        if (disk.has_failed() && GetParam().stops) {
          EXPECT_TRUE(
              Eventually([&] { return !workload.stops().empty() || workload.was_refused(); }));
        }
        EXPECT_LE(workload.stops().size(), 1u);
        if (!workload.stops().empty()) ExpectNoMorePromises(**engine, workload);
      }
    }
    if (!disk.has_failed()) return false;
    EXPECT_EQ(disk.syncs_after_failed_sync(), 0);

    disk.CutPower();
    disk.Restart();
    disk.LoseUnsynced(random);
    auto engine = open();
    EXPECT_TRUE(engine) << engine.error().message();
    if (!engine) return true;
    const Status verified = workload.Verify(**engine);
    EXPECT_TRUE(verified) << verified.error().message();
    const Status identity = workload.VerifyIdentity();
    EXPECT_TRUE(identity) << identity.error().message();
    return true;
  }

  static void ExpectNoMorePromises(StorageEngine& engine, RandomWorkload& workload) {
    const std::uint64_t before = workload.acknowledged();
    workload.WriteOnce(engine);
    engine.Stop();
    EXPECT_EQ(workload.acknowledged(), before);
  }

  const fs::path root_ = TestFolder();
  RecordingMetrics metrics_;
};

TEST_P(FailingOperationTest, StopsTheNodeAndLosesNothingAcknowledged) {
  const int factor = static_cast<int>(NumberFromEnvironment("SESHAT_FAILING_FACTOR", 2));
  int failures = 0;

  for (int nth = 1; nth < 200; nth = std::max(nth + 1, nth * factor)) {
    SCOPED_TRACE(nth);
    if (!Live(nth)) break;
    ++failures;
    if (HasFailure()) break;
  }

  EXPECT_GT(failures, 0);
}

INSTANTIATE_TEST_SUITE_P(
    All, FailingOperationTest,
    testing::Values(FaultCase{"LogCreate", FileKind::kLog, DiskOperation::kCreate},
                    FaultCase{"LogClose", FileKind::kLog, DiskOperation::kClose, false},
                    FaultCase{"LogRemove", FileKind::kLog, DiskOperation::kRemove, false},
                    FaultCase{"TableCreate", FileKind::kTable, DiskOperation::kCreate},
                    FaultCase{"TableAppend", FileKind::kTable, DiskOperation::kAppend},
                    FaultCase{"TableSync", FileKind::kTable, DiskOperation::kSync},
                    FaultCase{"TableClose", FileKind::kTable, DiskOperation::kClose},
                    FaultCase{"TableRemove", FileKind::kTable, DiskOperation::kRemove, false},
                    FaultCase{"ManifestCreate", FileKind::kManifest, DiskOperation::kCreate},
                    FaultCase{"ManifestAppend", FileKind::kManifest, DiskOperation::kAppend},
                    FaultCase{"ManifestSync", FileKind::kManifest, DiskOperation::kSync},
                    FaultCase{"CurrentRename", FileKind::kCurrent, DiskOperation::kRename},
                    FaultCase{"FolderSync", FileKind::kFolder, DiskOperation::kSync, false},
                    FaultCase{"OtherCreate", FileKind::kOther, DiskOperation::kCreate, false},
                    FaultCase{"OtherAppend", FileKind::kOther, DiskOperation::kAppend, false},
                    FaultCase{"OtherSync", FileKind::kOther, DiskOperation::kSync, false},
                    FaultCase{"OtherRename", FileKind::kOther, DiskOperation::kRename, false}),
    [](const testing::TestParamInfo<FaultCase>& test) { return test.param.name; });

}  // namespace
}  // namespace seshat
