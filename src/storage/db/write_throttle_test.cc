// One group's compactions lag behind: that group waits, and nothing else does.
#include <rocksdb/env.h>

#include <chrono>
#include <cstddef>
#include <future>
#include <memory>
#include <string>

#include "storage_fixture.h"

namespace seshat {
namespace {

// Occupies all of RocksDB's compaction threads while it lives.
class CompactionPause {
 public:
  CompactionPause() {
    rocksdb::Env& env = *rocksdb::Env::Default();
    const std::shared_future<void> ended = end_.get_future().share();
    for (int i = env.GetBackgroundThreads(rocksdb::Env::LOW); i > 0; --i) {
      env.Schedule(&Wait, std::make_unique<std::shared_future<void>>(ended).release());
    }
  }
  ~CompactionPause() { end_.set_value(); }
  CompactionPause(const CompactionPause&) = delete;
  CompactionPause& operator=(const CompactionPause&) = delete;

 private:
  static void Wait(void* ended) {
    std::unique_ptr<std::shared_future<void>>(static_cast<std::shared_future<void>*>(ended))
        ->wait();
  }

  std::promise<void> end_;
};

class WriteThrottleTest : public StorageFixture {
 protected:
  static constexpr GroupId kOtherGroup{2};

  void SetUp() override {
    options_.redo_time_max = std::chrono::hours(1);  // no write-out adds a file
    OpenWithGroup();
    ASSERT_TRUE(engine_->log().CreateGroup(kOtherGroup, "snapshot"));
  }
  void AddLevel0Files(int count) {
    for (int i = 0; i < count; ++i) {
      StateBatch batch = Puts({{"key", std::to_string(i)}});
      batch.is_durable = true;
      engine_->state().Write(kFirstDataGroup, std::move(batch));
    }
  }
  // Of 100 batches, one every millisecond.
  int BatchesAdmitted(GroupId group, std::size_t bytes = 300'000) {
    now_ = now_ + std::chrono::minutes(1);
    int admitted = 0;
    for (int i = 0; i < 100; ++i) {
      now_ = now_ + std::chrono::milliseconds(1);
      if (engine_->WriteDelay(group, now_) > Duration(0)) continue;
      engine_->state().Write(group, Puts({{"key", std::string(bytes, 'v')}}));
      ++admitted;
    }
    return admitted;
  }

  MonotonicTime now_{std::chrono::hours(1)};
};

TEST_F(WriteThrottleTest, OnlyTheGroupWithTheBacklogIsSlowedAndThenStopped) {
  {
    const CompactionPause pause;
    AddLevel0Files(1 + 19);  // the first one goes to the last level
    EXPECT_EQ(BatchesAdmitted(kFirstDataGroup), 100);
    AddLevel0Files(1);
    EXPECT_EQ(BatchesAdmitted(kFirstDataGroup), 20);
    AddLevel0Files(4);
    EXPECT_EQ(BatchesAdmitted(kFirstDataGroup), 5);
    EXPECT_EQ(BatchesAdmitted(kFirstDataGroup, /*bytes=*/100), 100);
    AddLevel0Files(12);
    EXPECT_EQ(BatchesAdmitted(kFirstDataGroup), 0);

    EXPECT_EQ(BatchesAdmitted(kOtherGroup), 100);
    EXPECT_TRUE(WriteAndWait(Records(kOtherGroup, 1, {"entry"})));
    EXPECT_TRUE(WriteAndWait(Records(kFirstDataGroup, 1, {"entry"})));
    engine_->ReclaimSpace(now_);  // wakes the compactions, and must not wait for them
  }

  EXPECT_TRUE(Eventually([&] { return BatchesAdmitted(kFirstDataGroup) == 100; }));
}

}  // namespace
}  // namespace seshat
