#include "rows/row_table.h"

#include <fmt/core.h>
#include <gtest/gtest.h>

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "rows/table_view.h"
#include "seshat/base/random.h"

namespace seshat {
namespace {

using RowMap = std::map<std::string, std::string, std::less<>>;

void ApplyTo(RowMap& rows, const std::vector<StateOp>& ops) {
  for (const StateOp& op : ops) {
    if (op.value) {
      rows[op.key] = *op.value;
    } else {
      rows.erase(op.key);
    }
  }
}

Lookup LookUpIn(const RowMap& rows, std::string_view key) {
  const auto row = rows.find(key);
  if (row == rows.end()) return {};
  return {.outcome = Lookup::Outcome::kFound, .value = row->second};
}

std::string Text(const Result<Lookup>& row) {
  return row.value().outcome == Lookup::Outcome::kFound ? "=" + std::string(row->value) : "absent";
}

class MapView final : public OpenEndedView {
 public:
  explicit MapView(std::shared_ptr<const RowMap> rows) : rows_(std::move(rows)) {}

  Result<Lookup> Get(std::string_view key, ReadTier /*tier*/) const override {
    return LookUpIn(*rows_, key);
  }
  Status ScanFrom(std::string_view first, std::optional<std::string_view> end,
                  const RowVisitor& visit) const override {
    for (auto row = rows_->lower_bound(first); row != rows_->end(); ++row) {
      if ((end && row->first >= *end) || !visit(row->first, row->second)) break;
    }
    return {};
  }

 private:
  const std::shared_ptr<const RowMap> rows_;
};

// The two hooks run wherever another thread could do something.
class MapFiles final : public StoredRows, public RowSink {
 public:
  Result<Lookup> Get(std::string_view key, ReadTier tier) const override {
    ++reads;
    if (is_cold && !MayWaitForDisk(tier)) {
      return Lookup{.outcome = Lookup::Outcome::kWouldBlock, .value = {}};
    }
    during_read();
    Lookup row = LookUpIn(*rows(), key);
    during_read();
    return row;
  }
  std::unique_ptr<OpenEndedView> View() const override {
    ++snapshots;
    return std::make_unique<MapView>(rows());
  }
  StoredSize EstimateSize() const override { return {.rows = rows()->size()}; }
  Status EndFile() override {
    if (!added_.empty()) file_ends.push_back(added_.back().key);
    return {};
  }
  Status Add(std::string_view key, RowValue value) override {
    EXPECT_TRUE(added_.empty() || added_.back().key < key);
    added_.push_back({.key = std::string(key), .value = std::optional<std::string>(value)});
    meanwhile();
    return {};
  }
  Status Commit() override {
    if (fails) return MakeError(ErrorCode::kIo, "the disk fails");
    meanwhile();
    last_written = std::exchange(added_, {});
    Store(last_written);
    meanwhile();
    return {};
  }

  void Store(const std::vector<StateOp>& ops) {
    auto next = std::make_shared<RowMap>(*rows());
    ApplyTo(*next, ops);
    const MutexLock lock(mutex_);
    rows_ = std::move(next);
  }
  std::shared_ptr<const RowMap> rows() const {
    const MutexLock lock(mutex_);
    return rows_;
  }

  std::function<void()> meanwhile = [] {};
  std::function<void()> during_read = [] {};
  bool fails = false;
  bool is_cold = false;
  std::vector<StateOp> last_written;
  std::vector<std::string> file_ends;
  mutable std::atomic<int> reads = 0;
  mutable std::atomic<int> snapshots = 0;

 private:
  std::vector<StateOp> added_;
  mutable Mutex mutex_;
  std::shared_ptr<const RowMap> rows_ = std::make_shared<RowMap>();
};

class RowTableTest : public testing::Test {
 protected:
  void Put(const std::string& key, const std::string& value) { table_.Write({{key, value}}); }
  std::string Get(std::string_view key) { return Text(table_.Get(key, ReadTier::kAnywhere)); }
  void WriteOut() { ASSERT_TRUE(table_.WriteOut(files_)); }
  void LimitCleanBytes(std::size_t bytes) { memory_->SetLimits({.clean = bytes}); }
  // Looks up keys that were never used. Returns how many of the lookups reach the files.
  int ReadAbsentRows(int count) {
    const int before = files_.reads;
    for (int i = 0; i < count; ++i) {
      EXPECT_EQ(Get("absent" + std::to_string(++absent_keys_)), "absent");
    }
    return files_.reads - before;
  }
  void StoreRows(int count) {
    std::vector<StateOp> ops;
    for (int i = 0; i < count; ++i) ops.push_back({std::to_string(i), "stored"});
    files_.Store(ops);
  }
  void EvictAll() {
    for (int i = 0; i < 400; ++i) table_.Age();
  }
  // As an applier does it.
  void CreateRows(const std::string& prefix, int count, std::size_t bytes) {
    for (int i = 0; i < count; ++i) {
      const std::string key = fmt::format("{}{:04}", prefix, i);
      ASSERT_EQ(Get(key), "absent");
      Put(key, std::string(bytes, 'v'));
    }
  }

  int absent_keys_ = 0;
  MapFiles files_;
  const std::shared_ptr<RowMemory> memory_ = std::make_shared<RowMemory>(RowBytes{1 << 30});
  RowTable table_{files_, memory_};
};

TEST_F(RowTableTest, ARowIsReadFromTheFilesOnce) {
  files_.Store({{"stored", "1"}});

  for (int i = 0; i < 3; ++i) {
    EXPECT_EQ(Get("stored"), "=1");
    EXPECT_EQ(Get("missing"), "absent");
  }

  EXPECT_EQ(files_.reads, 2);
}

TEST_F(RowTableTest, ReadersShareALongRowAndKeepItWhenItIsReplaced) {
  const std::string old(4096, 'o');
  Put("long", old);
  const RowData first = table_.Get("long", ReadTier::kMemory).value().value;
  RowData second = table_.View()->Get("long", ReadTier::kMemory).value().value;
  EXPECT_EQ(static_cast<const void*>(first.data()), second.data());

  second.Own().front() = 'x';
  EXPECT_EQ(Get("long"), "=" + old);
  Put("long", std::string(old.size(), 'n'));
  WriteOut();
  EvictAll();

  EXPECT_EQ(first.view(), old);
  EXPECT_EQ(std::move(second).Take(), "x" + old.substr(1));
}

TEST_F(RowTableTest, AReplayReadsEachRowOnceAndMayBeLongerForALargeGroup) {
  Put("a", "1");
  Put("a", "2");
  Put("index", "");
  EXPECT_FALSE(table_.IsReplayTooLong(1));
  Put("b", "1");
  EXPECT_TRUE(table_.IsReplayTooLong(1));

  StoreRows(200);
  WriteOut();
  CreateRows("new", 10, 1);
  EXPECT_FALSE(table_.IsReplayTooLong(1));
  Put("a", "3");
  EXPECT_TRUE(table_.IsReplayTooLong(1));
}

TEST_F(RowTableTest, AViewOfRowsInMemoryTakesNoSnapshot) {
  Put("a", "1");
  const auto view = table_.View();
  Put("a", "2");

  EXPECT_EQ(Text(view->Get("a", ReadTier::kMemory)), "=1");
  EXPECT_EQ(files_.snapshots, 0);
}

TEST_F(RowTableTest, AWriteOutHasTheLastValueAndNoRowThatCameAndWent) {
  files_.Store({{"old", "0"}});
  EXPECT_EQ(Get("brief"), "absent");
  Put("brief", "1");
  Put("hot", "1");
  Put("hot", "2");
  table_.Write({{"brief", std::nullopt}, {"old", std::nullopt}});
  EXPECT_EQ(table_.dirty().rows, 1U);
  EXPECT_EQ(table_.dirty().deletions, 1U);

  WriteOut();

  EXPECT_EQ(files_.last_written.size(), 2U);
  EXPECT_EQ(*files_.rows(), (RowMap{{"hot", "2"}}));
  EXPECT_EQ(memory_->used().dirty, 0U);
}

TEST_F(RowTableTest, OnlyCleanRowsAreEvicted) {
  LimitCleanBytes(0);
  for (int i = 0; i < 1000; ++i) Put(std::to_string(i), "value");

  table_.MakeRoom();
  for (int i = 0; i < 1000; ++i) ASSERT_EQ(Get(std::to_string(i)), "=value");
  EXPECT_EQ(files_.reads, 0);

  WriteOut();
  EXPECT_EQ(memory_->used().clean, 0U);
  EXPECT_EQ(Get("7"), "=value");
}

TEST_F(RowTableTest, ARowThatIsUsedStaysWhileOthersPassThrough) {
  constexpr std::size_t kLimit = 256 << 10;
  LimitCleanBytes(kLimit);
  Get("hot");

  for (int i = 0; i < 50'000; ++i) {
    Get(std::to_string(i));
    Get("hot");
    ASSERT_LT(memory_->used().clean, 2 * kLimit);
  }

  EXPECT_LT(files_.reads, 50'000 + 10);
}

TEST_F(RowTableTest, AnIdleTableGivesItsMemoryBack) {
  for (int i = 0; i < 10'000; ++i) Get(std::to_string(i));
  const std::size_t before = memory_->used().clean;

  for (int i = 0; i < 200; ++i) table_.Age();

  EXPECT_LT(memory_->used().clean, before / 10);
}

TEST_F(RowTableTest, AnOldViewHoldsOneVersionOfARow) {
  const std::string value(1000, 'v');
  Put("a", value);
  auto view = table_.View();

  for (int i = 0; i < 1000; ++i) {
    const auto brief = table_.View();
    Put("a", std::to_string(i) + value);
    if (i % 100 == 99) WriteOut();
  }

  EXPECT_LT(memory_->used().clean, 3 * value.size());
  EXPECT_EQ(Text(view->Get("a", ReadTier::kAnywhere)), "=" + value);
  view.reset();
  EXPECT_LT(memory_->used().clean, 2 * value.size());
}

TEST_F(RowTableTest, AFailedWriteOutLosesNoRowAndIsNotFollowedByAnother) {
  LimitCleanBytes(0);
  Put("a", "1");
  files_.fails = true;
  EXPECT_FALSE(table_.WriteOut(files_));
  files_.fails = false;
  Put("b", "2");

  EXPECT_FALSE(table_.WriteOut(files_));

  table_.MakeRoom();
  EXPECT_EQ(Get("a"), "=1");
  EXPECT_TRUE(files_.rows()->empty());
}

TEST_F(RowTableTest, AnAbandonedTableDoesNotCountAsDirty) {
  Put("a", "1");
  const auto view = table_.View();

  table_.Abandon();

  EXPECT_EQ(memory_->used().dirty, 0U);
  EXPECT_EQ(Text(view->Get("a", ReadTier::kAnywhere)), "=1");
}

TEST_F(RowTableTest, AReadThatAWriteOutOvertakesIsNotCached) {
  LimitCleanBytes(0);
  files_.Store({{"a", "old"}});
  files_.during_read = [&, calls = 0]() mutable {
    if (++calls != 2) return;
    Put("a", "new");
    WriteOut();
    LimitCleanBytes(1 << 20);
  };

  EXPECT_EQ(Get("a"), "=old");
  EXPECT_EQ(Get("a"), "=new");
}

TEST_F(RowTableTest, ARowThatAnOldViewReadsIsNotCached) {
  LimitCleanBytes(0);
  files_.Store({{"a", "old"}});
  const std::shared_ptr<const TableView> view = table_.View();
  Put("a", "new");
  WriteOut();
  LimitCleanBytes(1 << 20);

  EXPECT_EQ(Text(view->Get("a", ReadTier::kSmallRows)), "=old");
  EXPECT_EQ(Get("a"), "=new");
}

TEST_F(RowTableTest, TheBlockCacheIsOnlySampledWhileItMisses) {
  StoreRows(3000);
  const auto count_hits = [&](int first, int end) {
    int hits = 0;
    for (int i = first; i < end; ++i) {
      const Lookup row = table_.Get(std::to_string(i), ReadTier::kMemory).value();
      EXPECT_NE(row.outcome, Lookup::Outcome::kNotFound);
      if (row.outcome == Lookup::Outcome::kFound) ++hits;
    }
    return hits;
  };

  files_.is_cold = true;
  EXPECT_EQ(count_hits(0, 1000), 0);
  EXPECT_LT(files_.reads, 100);
  for (int i = 0; i < 100; ++i) ASSERT_EQ(Get(std::to_string(i)), "=stored");
  EXPECT_EQ(count_hits(0, 100), 100);

  files_.is_cold = false;
  EXPECT_GT(count_hits(1000, 2000), 800);
  EXPECT_EQ(count_hits(2000, 3000), 1000);
}

TEST_F(RowTableTest, AFilterIsBuiltOnceAbsentRowsHaveCostAsMuchAsItsScan) {
  StoreRows(20'000);
  ReadAbsentRows(1000);
  EXPECT_EQ(table_.MaintainFilter(SIZE_MAX).value(), 0U);

  ReadAbsentRows(2000);
  EXPECT_EQ(table_.MaintainFilter(15'000).value(), 15'000U);
  EXPECT_EQ(ReadAbsentRows(100), 100);
  EXPECT_EQ(table_.MaintainFilter(15'000).value(), 5'000U);

  EXPECT_LT(ReadAbsentRows(10'000), 300);
  for (int i = 0; i < 20'000; ++i) ASSERT_EQ(Get(std::to_string(i)), "=stored");
}

TEST_F(RowTableTest, RowsThatAreStoredBehindTheFiltersScanAreFound) {
  StoreRows(100);
  ReadAbsentRows(300);
  ASSERT_EQ(table_.MaintainFilter(50).value(), 50U);

  Put("!evicted", "1");
  WriteOut();
  EvictAll();
  ASSERT_TRUE(table_.WriteAround([&] {
    table_.Forget("!direct");
    files_.Store({{"!direct", "2"}});
    return Status();
  }));
  ASSERT_EQ(table_.MaintainFilter(SIZE_MAX).value(), 50U);

  const int reads = files_.reads;
  EXPECT_EQ(Get("!evicted"), "=1");
  EXPECT_EQ(Get("!direct"), "=2");
  EXPECT_EQ(files_.reads, reads + 2);
}

TEST_F(RowTableTest, AnOldViewFindsARowThatWasDeletedBeforeTheFiltersScan) {
  files_.Store({{"a", "1"}});
  const auto view = table_.View();
  table_.Write({{"a", std::nullopt}});
  WriteOut();
  ReadAbsentRows(300);
  ASSERT_TRUE(table_.MaintainFilter(SIZE_MAX));

  EXPECT_EQ(ReadAbsentRows(100), 0);
  EXPECT_EQ(Text(view->Get("a", ReadTier::kAnywhere)), "=1");
}

TEST_F(RowTableTest, AFilterThatOutgrowsItsMemoryIsDropped) {
  LimitCleanBytes(256 << 10);
  ReadAbsentRows(300);
  ASSERT_TRUE(table_.MaintainFilter(SIZE_MAX));
  ASSERT_EQ(ReadAbsentRows(100), 0);

  for (int i = 0; i < 20'000; ++i) Put(std::to_string(i), "value");
  WriteOut();

  EXPECT_EQ(ReadAbsentRows(5000), 5000);
  EXPECT_EQ(table_.MaintainFilter(SIZE_MAX).value(), 0U);
  for (int i = 0; i < 20'000; ++i) ASSERT_EQ(Get(std::to_string(i)), "=value");
}

TEST_F(RowTableTest, NewRowsBehindTheStoredOnesGetFilesOfTheirOwn) {
  files_.Store({{"page-1", "old"}, {"page-2", "old"}});
  CreateRows("key-", 10, 10);
  table_.Write({{"page-1", std::nullopt}});
  CreateRows("page-3-", 200, 16 << 10);
  CreateRows("ttl-", 10, 10);

  WriteOut();

  EXPECT_EQ(files_.file_ends, (std::vector<std::string>{"page-1", "page-3-0199"}));
}

TEST_F(RowTableTest, NewRowsAmongStoredOnesShareTheirFile) {
  files_.Store({{"key-0100-old", "old"}});
  CreateRows("key-", 200, 16 << 10);

  WriteOut();

  EXPECT_TRUE(files_.file_ends.empty());
}

// Each batch sets all rows to its number. Some are long enough to be written in steps.
TEST_F(RowTableTest, ThreadsSeeWholeBatches) {
  constexpr int kRows = 600;
  constexpr int kBatches = 60;
  LimitCleanBytes(64 << 10);
  const auto number_in = [](const Result<Lookup>& row) {
    return std::stoi("0" + std::string(row->value));
  };
  std::atomic<bool> is_done = false;
  const auto read = [&] {
    for (int seen = 0; !is_done;) {
      for (const char* key : {"0", "599"}) {
        const int number = number_in(table_.Get(key, ReadTier::kAnywhere));
        ASSERT_GE(number, std::exchange(seen, number));
      }
      const auto view = table_.View();
      const int number = number_in(view->Get("300", ReadTier::kAnywhere));
      ASSERT_GE(number, seen);
      int equal = 0;
      ASSERT_TRUE(view->ScanFrom("", std::nullopt, [&](std::string_view, std::string_view value) {
        equal += std::stoi(std::string(value)) == number ? 1 : 0;
        return true;
      }));
      ASSERT_EQ(equal, number == 0 ? 0 : kRows);
    }
  };
  std::vector<std::jthread> threads;
  threads.emplace_back(read);
  threads.emplace_back(read);
  threads.emplace_back([&] {
    while (!is_done) WriteOut();
  });

  for (int batch = 1; batch <= kBatches; ++batch) {
    const std::string value = fmt::format("{:<{}}", batch, batch % 2 == 0 ? 2000 : 10);
    std::vector<StateOp> ops;
    for (int row = 0; row < kRows; ++row) ops.push_back({std::to_string(row), value});
    table_.Write(std::move(ops));
  }
  is_done = true;
}

// Random operations against a map. Those of other threads run inside write-outs and direct writes.
class RowTablePropertyTest : public RowTableTest,
                             public testing::WithParamInterface<std::uint64_t> {
 protected:
  struct OpenView {
    std::shared_ptr<const TableView> view;
    RowMap expected;
  };

  std::string NextKey() {
    const std::string kinds[] = {"", "a", "b", "b-with-a-long-beginning", "\xff", "\xff\xff"};
    const std::string& kind = kinds[random_.Below(std::size(kinds))];
    return random_.Chance(1, 20) ? kind : kind + std::to_string(random_.Below(key_count_));
  }
  std::vector<StateOp> NextOps() {
    std::vector<StateOp> ops(random_.Below(6));
    for (StateOp& op : ops) {
      op.key = NextKey();
      if (random_.Chance(1, 4)) continue;
      op.value = random_.Chance(1, 8) ? "" : std::to_string(random_.Next() >> random_.Below(64));
    }
    if (random_.Chance(1, 150)) {  // long, by its bytes
      ops.insert(ops.begin(), {{"long", std::string(1 << 20, 'v')}, {"long", std::nullopt}});
    }
    return ops;
  }
  void CheckScan(const OpenView& open) {
    const std::string first = random_.Chance(1, 3) ? "" : NextKey();
    const std::optional<std::string> end =
        random_.Chance(1, 3) ? std::nullopt : std::optional(NextKey());
    const std::size_t count_max = random_.Chance(1, 2) ? 1 + random_.Below(20) : SIZE_MAX;
    const auto scan = [&](const OpenEndedView& view) {
      std::vector<std::pair<std::string, std::string>> rows;
      EXPECT_TRUE(view.ScanFrom(first, end, [&](std::string_view key, std::string_view value) {
        rows.emplace_back(key, value);
        return rows.size() < count_max;
      }));
      return rows;
    };
    EXPECT_EQ(scan(*open.view), scan(MapView(std::make_shared<RowMap>(open.expected))));
  }
  void Read() {
    const std::string key = NextKey();
    const std::uint64_t choice = random_.Below(100);
    if (choice < 5) {
      ASSERT_TRUE(table_.MaintainFilter(random_.Below(4 * key_count_)));
      ReadAbsentRows(60);
      for (int i = 0; i < 40; ++i) table_.Age();
    } else if (choice < 25) {
      EXPECT_EQ(Get(key), Text(LookUpIn(model_, key)));
    } else if (choice < 33 && views_.size() < 6) {
      views_.push_back({table_.View(), model_});
    } else if (choice < 36) {
      LimitCleanBytes(random_.Chance(1, 2) ? random_.Below(4000) : 1 << 20);
      table_.MakeRoom();
    } else if (!views_.empty()) {
      const auto open = views_.begin() + static_cast<int>(random_.Below(views_.size()));
      if (choice < 42) {
        views_.erase(open);
      } else if (choice < 50) {
        CheckScan(*open);
      } else {
        EXPECT_EQ(Text(open->view->Get(key, ReadTier::kAnywhere)),
                  Text(LookUpIn(open->expected, key)));
      }
    }
  }
  void ReadOrWrite() {
    if (random_.Chance(3, 4)) return Read();
    const std::vector<StateOp> ops = NextOps();
    ApplyTo(model_, ops);
    table_.Write(ops);
  }
  void WriteAround() {
    const std::vector<StateOp> ops = NextOps();
    EXPECT_TRUE(table_.WriteAround([&] {
      for (const StateOp& op : ops) table_.Forget(op.key);
      for (int i = 0; i < 10; ++i) Read();
      files_.Store(ops);
      for (int i = 0; i < 10; ++i) Read();
      return Status();
    }));
    ApplyTo(model_, ops);
  }

  Random random_{GetParam()};
  const std::uint64_t key_count_ = GetParam() % 2 == 0 ? 3 : 30;
  RowMap model_;
  std::vector<OpenView> views_;
};

TEST_P(RowTablePropertyTest, ReadsAndWriteOutsAgreeWithAMap) {
  for (int step = 0; step < 3000 && !HasFailure(); ++step) {
    ReadOrWrite();
    if (!random_.Chance(1, 10 * key_count_)) continue;
    const bool is_alone = random_.Chance(1, 3);
    files_.meanwhile = [&] {
      if (!is_alone) ReadOrWrite();
    };
    const RowMap at_start = model_;
    WriteOut();
    EXPECT_EQ(*files_.rows(), at_start);
    if (is_alone) WriteAround();
  }

  views_.clear();
  files_.meanwhile = [] {};
  LimitCleanBytes(0);
  WriteOut();
  for (int i = 0; i < 5; ++i) table_.MakeRoom();
  ASSERT_TRUE(table_.MaintainFilter(0));
  EXPECT_EQ(memory_->used().clean + memory_->used().dirty, 0U);
}

INSTANTIATE_TEST_SUITE_P(Seeds, RowTablePropertyTest, testing::Range<std::uint64_t>(1, 13));

}  // namespace
}  // namespace seshat
