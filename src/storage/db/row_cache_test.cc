#include "db/row_cache.h"

#include <gtest/gtest.h>

#include <atomic>
#include <string>
#include <thread>
#include <vector>

namespace seshat {
namespace {

Lookup Found(std::string value) {
  return {.outcome = Lookup::Outcome::kFound, .value = std::move(value)};
}

StateBatch Put(std::string key, std::string value) {
  return {.clear_all_but_prefix = {},
          .erased_prefixes = {},
          .ops = {{std::move(key), std::move(value)}}};
}

// "-": there is no such row; "?": not known.
std::string Ask(RowCache& cache, std::string_view key) {
  std::uint64_t ticket = 0;
  const std::optional<Lookup> row = cache.Find(key, ticket);
  if (!row) return "?";
  return row->outcome == Lookup::Outcome::kFound ? row->value : "-";
}

void Read(RowCache& cache, std::string_view key, const Lookup& row) {
  std::uint64_t ticket = 0;
  ASSERT_FALSE(cache.Find(key, ticket));
  cache.Add(key, row, ticket);
}

class RowCacheTest : public testing::Test {
 protected:
  std::shared_ptr<RowMemory> memory_ = std::make_shared<RowMemory>(1 << 20);
  RowCache cache_{memory_};
};

TEST_F(RowCacheTest, KnowsWhatWasReadAlsoThatThereIsNoSuchRow) {
  Read(cache_, "a", Found("1"));
  Read(cache_, "b", Lookup());

  EXPECT_EQ(Ask(cache_, "a"), "1");
  EXPECT_EQ(Ask(cache_, "b"), "-");
  EXPECT_EQ(Ask(cache_, "c"), "?");
}

TEST_F(RowCacheTest, KnowsNothingOfRowsWhileTheyAreWritten) {
  Read(cache_, "a", Found("1"));
  Read(cache_, "b", Found("2"));
  const StateBatch batch = Put("a", "longer");

  cache_.BeginChange(batch);
  EXPECT_EQ(Ask(cache_, "a"), "?");
  EXPECT_EQ(Ask(cache_, "b"), "2");
  cache_.EndChange();

  EXPECT_EQ(Ask(cache_, "a"), "longer");
}

TEST_F(RowCacheTest, OfSeveralOperationsOnARowTheLastOneCounts) {
  Read(cache_, "a", Found("1"));
  StateBatch batch = Put("a", "2");
  batch.ops.push_back({.key = "a", .value = std::nullopt});
  batch.ops.push_back({.key = "a", .value = "3"});
  batch.ops.push_back({.key = "a", .value = "4"});

  cache_.BeginChange(batch);
  cache_.EndChange();

  EXPECT_EQ(Ask(cache_, "a"), "4");
}

TEST_F(RowCacheTest, WhatWasReadBeforeAChangeOrDuringItIsNotKept) {
  std::uint64_t before = 0;
  std::uint64_t during = 0;
  ASSERT_FALSE(cache_.Find("a", before));
  const StateBatch batch = Put("a", "new");
  cache_.BeginChange(batch);
  ASSERT_FALSE(cache_.Find("a", during));
  cache_.Add("a", Found("old"), during);
  cache_.EndChange();

  cache_.Add("a", Found("old"), before);
  cache_.Add("a", Found("old"), during);

  EXPECT_EQ(Ask(cache_, "a"), "?");
}

TEST_F(RowCacheTest, ForgetsWhatBeginsWithAnErasedPrefix) {
  Read(cache_, "one:1", Found("1"));
  Read(cache_, "one:2", Found("2"));
  Read(cache_, "other", Found("3"));
  const StateBatch batch{.clear_all_but_prefix = {}, .erased_prefixes = {"one:"}, .ops = {}};

  cache_.BeginChange(batch);
  cache_.EndChange();

  EXPECT_EQ(Ask(cache_, "one:1"), "?");
  EXPECT_EQ(Ask(cache_, "one:2"), "?");
  EXPECT_EQ(Ask(cache_, "other"), "3");
}

TEST_F(RowCacheTest, StaysWithinItsMemoryAndKeepsWhatIsUsed) {
  const std::string value(1000, 'v');
  Read(cache_, "hot", Found(value));
  for (int i = 0; i < 10'000; ++i) {
    Read(cache_, "cold:" + std::to_string(i), Found(value));
    ASSERT_NE(Ask(cache_, "hot"), "?") << i;
  }
  EXPECT_LE(memory_->bytes(), (1 << 20) + 64 * 2000);

  // Values that grow by being written need room, too.
  for (int i = 0; i < 10'000; ++i) {
    const StateBatch batch = Put("cold:" + std::to_string(i), std::string(20'000, 'w'));
    cache_.BeginChange(batch);
    cache_.EndChange();
  }
  EXPECT_LE(memory_->bytes(), (1 << 20) + 64 * 40'000);
}

// Two rows that are always written together, and readers who look at the first one first: who has
// seen a batch in it must not miss it in the second one.
TEST_F(RowCacheTest, MakesRoomWhenItsMemoryBecomesSmaller) {
  for (int i = 0; i < 100; ++i) Read(cache_, "key" + std::to_string(i), Found("value"));
  memory_->SetMax(1000);

  cache_.MakeRoom();

  EXPECT_LE(memory_->bytes(), 1000);
  EXPECT_GT(memory_->bytes(), 0);
}

TEST_F(RowCacheTest, ReadersNeverSeeABatchInOneRowAndMissItInTheOther) {
  std::atomic<int> published{0};  // what the family has: both rows change in one moment
  std::atomic<bool> is_done{false};
  const auto read = [&](const std::string& key) {
    std::uint64_t ticket = 0;
    if (const std::optional<Lookup> row = cache_.Find(key, ticket)) return std::stoi(row->value);
    const int value = published.load();
    cache_.Add(key, Found(std::to_string(value)), ticket);
    return value;
  };
  std::vector<std::thread> readers;
  for (int i = 0; i < 2; ++i) {
    readers.emplace_back([&, i] {
      while (!is_done) {
        const int first = read(i == 0 ? "a" : "b");
        const int second = read(i == 0 ? "b" : "a");
        ASSERT_LE(first, second);
      }
    });
  }
  for (int i = 1; i <= 20'000; ++i) {
    StateBatch batch = Put("a", std::to_string(i));
    batch.ops.push_back({.key = "b", .value = std::to_string(i)});
    if (i % 4 == 0) batch.erased_prefixes = {"a", "b"};  // so that they are added anew
    cache_.BeginChange(batch);
    published = i;
    cache_.EndChange();
  }
  is_done = true;
  for (std::thread& reader : readers) reader.join();
}

TEST_F(RowCacheTest, AgingLetsOnlyRowsGoThatNobodyReads) {
  Read(cache_, "idle", Found("1"));
  Read(cache_, "busy", Found("2"));

  for (int step = 0; step < 64; ++step) {
    cache_.Age();
    ASSERT_EQ(Ask(cache_, "busy"), "2");
  }

  EXPECT_EQ(Ask(cache_, "idle"), "?");
}

}  // namespace
}  // namespace seshat
