#include "seshat/types/string_value.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "seshat/apply/executor.h"
#include "seshat/base/random.h"
#include "test_shard.h"

namespace seshat {
namespace {

constexpr std::string_view kKey = "key";

struct Change {
  bool replaces = false;  // all there was; or it writes at `offset`
  std::uint64_t offset = 0;
  std::string text = {};
};

Change RandomChange(Random& random) {
  const std::uint64_t size_max = random.Chance(1, 4) ? 70'000 : 20;
  Change change{.replaces = random.Chance(1, 12)};
  // Zeros too, because pages of zeros need not exist.
  change.text.assign(random.Below(size_max), random.Chance(1, 3) ? '\0' : 'a');
  // Anywhere, and around the edges of pages.
  change.offset = random.Chance(1, 3) ? random.Below(200'000)
                                      : random.Below(12) * kStringPageBytes + random.Below(3);
  return change;
}

void Apply(const Change& change, std::string& model) {
  if (change.replaces) model.clear();
  const std::uint64_t offset = change.replaces ? 0 : change.offset;
  model.resize(std::max(model.size(), offset + change.text.size()));
  model.replace(offset, change.text.size(), change.text);
}

// Threads: owned by its test.
class StringReplica {
 public:
  StringReplica() : source_(MakeStoreRows(store_, kTestGroup)), rows_(*source_) {
    store_.AddGroup(kTestGroup);
  }

  void Apply(const Change& change) {
    rows_.BeginCommand();
    Transaction txn(rows_, {.may_write = true});
    if (change.replaces) {
      SetString(txn, kKey, change.text);
    } else {
      StringValue(txn, kKey).Write(change.offset, change.text);
    }
  }
  std::string Read(std::uint64_t offset, std::uint64_t count) {
    Transaction txn(rows_, {.may_write = true});
    return StringValue(txn, kKey).Read(offset, count);
  }
  void EndBatch(std::uint64_t index) {
    store_.Write(kTestGroup, rows_.TakeBatch(LogIndex(index), Term(1)).writes);
  }
  MemoryStateStore::Rows Rows() const { return store_.Contents(kTestGroup); }

 private:
  MemoryStateStore store_;
  const std::unique_ptr<RowSource> source_;
  Keyspace rows_;
};

TEST(StringValueTest, RandomChangesGiveWhatTheyGiveToAStringWhateverTheBatches) {
  constexpr std::uint64_t kChanges = 40;
  for (std::uint64_t seed = 0; seed < 30; ++seed) {
    SCOPED_TRACE(seed);
    Random random(seed);
    std::string model;
    StringReplica replica;
    StringReplica other;
    for (std::uint64_t i = 1; i <= kChanges; ++i) {
      const Change change = RandomChange(random);
      Apply(change, model);
      replica.Apply(change);
      other.Apply(change);
      const std::uint64_t offset = random.Below(model.size() + 1);
      const std::uint64_t count = random.Below(model.size() - offset + 1);
      ASSERT_TRUE(replica.Read(offset, count) == model.substr(offset, count));
      if (i == kChanges || random.Chance(1, 2)) replica.EndBatch(i);
      if (i == kChanges || random.Chance(1, 8)) other.EndBatch(i);
    }
    ASSERT_TRUE(other.Read(0, model.size()) == model);
    ASSERT_EQ(InconsistencyOf(replica.Rows()), "");
    ASSERT_TRUE(replica.Rows() == other.Rows());
  }
}

TEST(StringValueTest, ASmallChangeOfALargeValueWritesOnePage) {
  TestShard shard;
  shard.Run({"SET", "key", std::string(1'000'000, 'a')});
  const MemoryStateStore::Rows before = shard.store().Contents(kTestGroup);

  shard.Run({"SETRANGE", "key", "500000", "b"});

  int changed = 0;
  for (const auto& [row_key, bytes] : shard.store().Contents(kTestGroup)) {
    if (before.at(row_key) != bytes) ++changed;
  }
  EXPECT_EQ(changed, 4);  // the page, the digest of all pages, the key's row, the group's state
}

TEST(StringValueTest, AByteFarBehindTheEndCostsOnePage) {
  TestShard shard;

  shard.Run({"SETRANGE", "key", "500000000", "b"});

  EXPECT_EQ(shard.store().Contents(kTestGroup).size(), 4U);
  EXPECT_EQ(shard.Run({"STRLEN", "key"}), Reply::Integer(500'000'001));
}

}  // namespace
}  // namespace seshat
