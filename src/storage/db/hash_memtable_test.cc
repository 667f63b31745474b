#include "db/hash_memtable.h"

#include <fmt/core.h>
#include <gtest/gtest.h>
#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/write_batch.h>

#include <atomic>
#include <iterator>
#include <map>
#include <memory>
#include <random>
#include <string>
#include <thread>
#include <utility>

namespace seshat {
namespace {

using Rows = std::map<std::string, std::string>;

std::string Key(std::uint64_t number) {
  return fmt::format("row:{:05}", number);
}

// A database whose only family keeps what it has in memory by hash.
class HashMemtableTest : public testing::Test {
 protected:
  HashMemtableTest() {
    rocksdb::Options options;
    options.env = env_.get();
    options.create_if_missing = true;
    options.memtable_factory = MakeHashMemtableFactory(1 << 20);
    rocksdb::DB* opened = nullptr;
    const rocksdb::Status status = rocksdb::DB::Open(options, "/db", &opened);
    EXPECT_TRUE(status.ok()) << status.ToString();
    db_.reset(opened);
  }

  void Put(const std::string& key, const std::string& value) {
    ASSERT_TRUE(db_->Put({}, key, value).ok());
    rows_[key] = value;
  }
  void Delete(const std::string& key) {
    ASSERT_TRUE(db_->Delete({}, key).ok());
    rows_.erase(key);
  }

  std::string Get(const std::string& key, const rocksdb::Snapshot* snapshot = nullptr) {
    rocksdb::ReadOptions options;
    options.snapshot = snapshot;
    std::string value;
    return db_->Get(options, key, &value).ok() ? value : "-";
  }

  std::unique_ptr<rocksdb::Iterator> Iterate(const rocksdb::Snapshot* snapshot = nullptr) {
    rocksdb::ReadOptions options;
    options.snapshot = snapshot;
    return std::unique_ptr<rocksdb::Iterator>(db_->NewIterator(options));
  }

  // Reads everything, in both directions, as of `snapshot`.
  void ExpectRows(const Rows& rows, const rocksdb::Snapshot* snapshot = nullptr) {
    const std::unique_ptr<rocksdb::Iterator> it = Iterate(snapshot);
    Rows read;
    for (it->SeekToFirst(); it->Valid(); it->Next()) {
      const std::string key = it->key().ToString();
      EXPECT_TRUE(read.empty() || read.rbegin()->first < key) << key;
      read.emplace_hint(read.end(), key, it->value().ToString());
    }
    EXPECT_EQ(read, rows);
    auto expected = rows.rbegin();
    for (it->SeekToLast(); it->Valid(); it->Prev(), ++expected) {
      ASSERT_NE(expected, rows.rend());
      ASSERT_EQ(it->key().ToString(), expected->first);
      ASSERT_EQ(it->value().ToString(), expected->second);
    }
    EXPECT_EQ(expected, rows.rend());
  }

  const std::unique_ptr<rocksdb::Env> env_{rocksdb::NewMemEnv(rocksdb::Env::Default())};
  std::unique_ptr<rocksdb::DB> db_;
  Rows rows_;
};

TEST_F(HashMemtableTest, FindsTheNewestVersionOfARowAndThatOfASnapshot) {
  Put("a", "1");
  Put("b", "1");
  const rocksdb::Snapshot* const snapshot = db_->GetSnapshot();
  Put("a", "2");
  Delete("b");
  Put("c", "2");

  EXPECT_EQ(Get("a") + Get("b") + Get("c"), "2-2");
  EXPECT_EQ(Get("a", snapshot) + Get("b", snapshot) + Get("c", snapshot), "11-");
  ExpectRows({{"a", "1"}, {"b", "1"}}, snapshot);
  ExpectRows({{"a", "2"}, {"c", "2"}});
  db_->ReleaseSnapshot(snapshot);
}

TEST_F(HashMemtableTest, HasWhatAMapHasAfterAnyChanges) {
  std::mt19937 random(20261224);
  const auto pick = [&](std::uint64_t below) { return random() % below; };
  for (int round = 0; round < 12; ++round) {
    const Rows before = rows_;
    const rocksdb::Snapshot* const snapshot = db_->GetSnapshot();
    // Some rounds fill several runs of sorted rows, others a part of one.
    for (std::uint64_t changes = pick(2) == 0 ? 6000 : 50; changes > 0; --changes) {
      const std::string key = Key(pick(5000));
      if (pick(4) == 0) {
        Delete(key);
      } else {
        Put(key, fmt::format("{}", changes));
      }
    }
    for (int i = 0; i < 200; ++i) {
      const std::string key = Key(pick(5000));
      const auto row = rows_.find(key);
      ASSERT_EQ(Get(key), row == rows_.end() ? "-" : row->second);
      const std::unique_ptr<rocksdb::Iterator> it = Iterate();
      it->Seek(key);
      const auto next = rows_.lower_bound(key);
      ASSERT_EQ(it->Valid() ? it->key().ToString() : "", next == rows_.end() ? "" : next->first);
      it->SeekForPrev(key);
      const auto after = rows_.upper_bound(key);
      ASSERT_EQ(it->Valid() ? it->key().ToString() : "",
                after == rows_.begin() ? "" : std::prev(after)->first);
    }
    ExpectRows(rows_);
    ExpectRows(before, snapshot);
    db_->ReleaseSnapshot(snapshot);
    if (round % 4 == 3) {
      ASSERT_TRUE(db_->Flush({}).ok());
      ExpectRows(rows_);
    }
  }
}

// Each batch gives all rows the same value; some rows are new.
TEST_F(HashMemtableTest, ReadersSeeWholeBatchesWhileRowsAreAdded) {
  std::atomic<bool> is_done = false;
  std::thread writer([&] {
    for (std::uint64_t round = 1; round <= 3000; ++round) {
      rocksdb::WriteBatch batch;
      for (const char* const key : {"a", "m", "z"}) batch.Put(key, std::to_string(round)).ok();
      batch.Put(Key(round), std::to_string(round)).ok();
      EXPECT_TRUE(db_->Write({}, &batch).ok());
    }
    is_done = true;
  });
  while (!is_done) {
    const rocksdb::Snapshot* const snapshot = db_->GetSnapshot();
    const std::string round = Get("a", snapshot);
    EXPECT_EQ(Get("z", snapshot), round);
    std::size_t rows = 0;
    const std::unique_ptr<rocksdb::Iterator> it = Iterate(snapshot);
    for (it->Seek("b"); it->Valid(); it->Next()) {
      if (it->key().starts_with("row:")) {
        ++rows;
      } else {
        EXPECT_EQ(it->value().ToString(), round);
      }
    }
    EXPECT_EQ(rows, round == "-" ? 0 : std::stoul(round));
    db_->ReleaseSnapshot(snapshot);
  }
  writer.join();
}

TEST_F(HashMemtableTest, ReadersFindEveryRowWhileTheTableGrows) {
  constexpr std::uint64_t kRows = 30'000;
  Put(Key(0), "v");
  const std::jthread reader([&](const std::stop_token& stop) {
    while (!stop.stop_requested()) ASSERT_EQ(Get(Key(0)), "v");
  });

  for (std::uint64_t i = 1; i < kRows; ++i) Put(Key(i), "v");

  for (std::uint64_t i = 0; i < kRows; ++i) ASSERT_EQ(Get(Key(i)), "v") << i;
}

}  // namespace
}  // namespace seshat
