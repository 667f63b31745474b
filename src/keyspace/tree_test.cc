#include "seshat/keyspace/tree.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "seshat/apply/executor.h"
#include "seshat/base/random.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/transaction.h"
#include "support/memory_state_store.h"
#include "test_shard.h"

namespace seshat {
namespace {

constexpr std::string_view kTreeKey = "collection";

// A key with a tree over a store. Batches are taken when the test says so, as the applier would.
// Threads: owned by its test.
class StoredTree {
 public:
  explicit StoredTree(Order order) {
    store_.AddGroup(kTestGroup);
    keyspace_->BeginCommand();
    Tree::AddRoot(*keyspace_, txn().Create(kTreeKey, ValueType::kHash), order);
  }

  Transaction txn() { return {*keyspace_, {.now = UnixMillis{1}, .may_write = true}}; }
  Row& root() { return *txn().Find(kTreeKey); }
  Tree tree() { return {*keyspace_, 0, root()}; }

  void WriteBatch() {
    store_.Write(kTestGroup, keyspace_->TakeBatch(LogIndex(++index_), Term(1)).writes);
  }
  MemoryStateStore::Rows Rows() {
    WriteBatch();
    return store_.Contents(kTestGroup);
  }
  std::size_t PageCount() {
    std::size_t pages = 0;
    for (const auto& [row_key, bytes] : Rows()) {
      pages += row_key.starts_with(RowPrefix(RowKind::kPage, 0)) ? 1 : 0;
    }
    return pages;
  }
  // Reads everything from the store again.
  void Restart() {
    WriteBatch();
    const AppliedState applied = keyspace_->applied();
    keyspace_.emplace(*source_, applied);
  }
  MemoryStateStore& store() { return store_; }

 private:
  MemoryStateStore store_;
  const std::unique_ptr<RowSource> source_ = MakeStoreRows(store_, kTestGroup);
  std::optional<Keyspace> keyspace_{*source_};
  std::uint64_t index_ = 0;
};

using Elements = std::vector<std::pair<std::string, std::string>>;

Elements ElementsOf(Tree tree) {
  Elements elements;
  for (Place place = tree.At(0); place.found(); tree.Next(place)) {
    elements.emplace_back(place.key(), place.value());
  }
  return elements;
}

Elements ElementsBackwards(Tree tree) {
  Elements elements;
  Place last = tree.At(tree.Count() == 0 ? 0 : tree.Count() - 1);
  for (Place place = std::move(last); place.found(); tree.Previous(place)) {
    elements.emplace_back(place.key(), place.value());
  }
  std::ranges::reverse(elements);
  return elements;
}

struct LessInTree {
  Order order = Order::kBytes;
  bool operator()(const std::string& a, const std::string& b) const {
    return TreeKey::Of(order, a) < TreeKey::Of(order, b);
  }
};
using TreeModel = std::map<std::string, std::string, LessInTree>;

// Mostly short, some that need their size in five bytes, some with a long common begin.
std::string RandomKey(Random& random, std::uint64_t key_count) {
  const std::uint64_t n = random.Below(key_count);
  const std::string key = fmt::format("{:x}", n * 0x9E3779B97F4A7C15U);
  if (n % 50 == 0) return std::string(300, 'p') + key;
  return n % 7 == 0 ? key.substr(0, 3) : key;
}

std::string RandomValue(Random& random) {
  const std::size_t size = random.Chance(1, 200) ? 5000 : random.Below(40);
  return std::string(size, static_cast<char>('a' + random.Below(26)));
}

void ExpectFinds(Tree tree, const TreeModel& model, const std::string& key) {
  const auto expected = model.lower_bound(key);
  const bool exists = expected != model.end() && expected->first == key;
  const Place found = tree.Find(key);
  ASSERT_EQ(found.found(), exists);
  if (exists) {
    ASSERT_EQ(found.value(), expected->second);
  }
  Place sought = tree.Seek(key);
  ASSERT_EQ(sought.found(), expected != model.end());
  if (sought.found()) {
    ASSERT_EQ(sought.key(), expected->first);
  }
  tree.Previous(sought);
  ASSERT_EQ(sought.found(), expected != model.begin());
  if (sought.found()) {
    ASSERT_EQ(sought.key(), std::prev(expected)->first);
  }
}

void ExpectSame(StoredTree& stored, const TreeModel& model) {
  const Elements expected(model.begin(), model.end());
  ASSERT_EQ(stored.tree().Count(), model.size());
  ASSERT_EQ(ElementsOf(stored.tree()), expected);
  ASSERT_EQ(ElementsBackwards(stored.tree()), expected);
  for (std::size_t n = 0; n < expected.size(); n += 97) {
    const Place place = stored.tree().At(n);
    ASSERT_EQ(place.key(), expected[n].first);
    ASSERT_EQ(stored.tree().Rank(place), n);
  }
  ASSERT_FALSE(stored.tree().At(expected.size()).found());
  ASSERT_EQ(InconsistencyOf(stored.Rows()), "");
}

class SortedTreeTest : public testing::TestWithParam<Order> {};

TEST_P(SortedTreeTest, BehavesAsAMapWhateverTheBatches) {
  Random random(1);
  StoredTree stored(GetParam());
  StoredTree twin(GetParam());  // the same changes in one batch
  TreeModel model(LessInTree{GetParam()});

  // Grows, shrinks and grows again.
  for (const auto& [steps, erase_percent] : {std::pair{8000, 10}, {10000, 70}, {4000, 30}}) {
    for (int step = 0; step < steps; ++step) {
      const std::string key = RandomKey(random, 4000);
      if (random.Chance(static_cast<std::uint64_t>(erase_percent), 100)) {
        const bool existed = model.erase(key) > 0;
        ASSERT_EQ(stored.tree().Erase(key), existed);
        ASSERT_EQ(twin.tree().Erase(key), existed);
      } else {
        const std::string value = RandomValue(random);
        const bool is_new = model.insert_or_assign(key, value).second;
        ASSERT_EQ(stored.tree().Set(key, value), is_new);
        ASSERT_EQ(twin.tree().Set(key, value), is_new);
      }
      if (step % 10 == 0) ExpectFinds(stored.tree(), model, RandomKey(random, 4000));
      if (random.Chance(1, 100)) stored.WriteBatch();
      if (random.Chance(1, 5000)) stored.Restart();
    }
    ExpectSame(stored, model);
  }

  MemoryStateStore::Rows rows = stored.Rows();
  MemoryStateStore::Rows twin_rows = twin.Rows();
  rows.erase(std::string(kAppliedRowKey));  // says how many batches there were
  twin_rows.erase(std::string(kAppliedRowKey));
  EXPECT_EQ(rows, twin_rows);
}

TEST_P(SortedTreeTest, LeavesNoPageWhenItsElementsAreGone) {
  StoredTree stored(GetParam());
  for (int i = 0; i < 20000; ++i) stored.tree().Set(fmt::format("{:05}", i), "value");
  EXPECT_GT(stored.PageCount(), 100U);

  for (int i = 0; i < 20000; ++i) stored.tree().Erase(fmt::format("{:05}", i * 7919 % 20000));

  EXPECT_EQ(stored.tree().Count(), 0U);
  EXPECT_EQ(stored.PageCount(), 0U);
  EXPECT_EQ(InconsistencyOf(stored.Rows()), "");
}

TEST_P(SortedTreeTest, LeavesNoPageWhenItsKeyIsGone) {
  for (const int size : {1000, 20000}) {  // few pages are removed one by one
    StoredTree stored(GetParam());
    for (int i = 0; i < size; ++i) stored.tree().Set(fmt::format("{:05}", i), "value");
    EXPECT_GT(stored.PageCount(), 1U);

    stored.txn().Delete(kTreeKey);

    EXPECT_EQ(stored.PageCount(), 0U);
    EXPECT_EQ(InconsistencyOf(stored.Rows()), "");
  }
}

TEST_P(SortedTreeTest, IsRightWithManyElementsAndLongKeys) {
  StoredTree stored(GetParam());
  TreeModel model(LessInTree{GetParam()});
  const std::string prefix(3000, 'x');  // so that inner pages have few children
  for (int i = 0; i < 1000; ++i) {
    const std::string key = prefix + fmt::format("{:03}", i * 7 % 1000);
    stored.tree().Set(key, "");
    model[key] = "";
  }
  ExpectSame(stored, model);

  StoredTree large(GetParam());
  for (std::uint64_t i = 0; i < 30000; ++i) large.tree().Set(std::to_string(i * 7919), "value");
  EXPECT_EQ(large.tree().Count(), 30000U);
  EXPECT_EQ(large.tree().Rank(large.tree().At(23456)), 23456U);
}

INSTANTIATE_TEST_SUITE_P(Orders, SortedTreeTest, testing::Values(Order::kBytes, Order::kHashed));

TEST(TreeTest, AListBehavesAsADeque) {
  Random random(2);
  StoredTree stored(Order::kPosition);
  std::deque<std::string> model;

  for (const int erase_percent : {20, 80, 20}) {
    for (int step = 0; step < 4000; ++step) {
      const std::uint64_t n = random.Chance(1, 3)   ? 0
                              : random.Chance(1, 2) ? model.size()
                                                    : random.Below(model.size() + 1);
      const auto at = model.begin() + static_cast<std::ptrdiff_t>(n);
      if (random.Chance(static_cast<std::uint64_t>(erase_percent), 100) && n < model.size()) {
        ASSERT_EQ(stored.tree().At(n).value(), *at);
        stored.tree().Erase(stored.tree().At(n));
        model.erase(at);
      } else if (random.Chance(1, 10) && n < model.size()) {
        *at = RandomValue(random);
        stored.tree().Assign(stored.tree().At(n), *at);
      } else {
        const std::string value = RandomValue(random);
        stored.tree().Insert(n, value);
        model.insert(at, value);
      }
      if (random.Chance(1, 100)) stored.WriteBatch();
    }
    Elements expected;
    for (const std::string& value : model) expected.emplace_back("", value);
    ASSERT_EQ(ElementsOf(stored.tree()), expected);
    ASSERT_EQ(ElementsBackwards(stored.tree()), expected);
    ASSERT_EQ(InconsistencyOf(stored.Rows()), "");
  }
}

TEST(TreeTest, WhatIsFilledInOrderGetsFullPages) {
  for (const bool at_front : {false, true}) {
    StoredTree stored(Order::kPosition);
    for (int i = 0; i < 20000; ++i) {
      stored.tree().Insert(at_front ? 0 : stored.tree().Count(), "0123456789ab");
    }

    // An element has 16 bytes, a page 2048.
    EXPECT_LT(stored.PageCount(), 20000 * 16 / 2048 * 11 / 10);
  }
}

TEST(TreeTest, ASmallCollectionKeepsItsOrderUntilItIsGivenAnother) {
  StoredTree stored(Order::kInsertion);
  Elements expected;
  TreeModel model(LessInTree{Order::kHashed});
  for (int i = 0; i < 500; ++i) {
    expected.emplace_back(fmt::format("{}", i * 37 % 500), "a value of some length");
    stored.tree().Set(expected.back().first, expected.back().second);
    model.insert(expected.back());
  }
  stored.tree().Set("37", "new");
  stored.tree().Erase("74");
  expected[1].second = "new";
  expected.erase(expected.begin() + 2);
  EXPECT_TRUE(stored.tree().is_one_page());
  EXPECT_EQ(ElementsOf(stored.tree()), expected);

  stored.tree().Reorder(Order::kHashed);

  model["37"] = "new";
  model.erase("74");
  EXPECT_FALSE(stored.tree().is_one_page());
  ExpectSame(stored, model);
}

TEST(TreeTest, SeekHashFindsAllKeysOfAHash) {
  StoredTree stored(Order::kHashed);
  for (int i = 0; i < 1000; ++i) stored.tree().Set(std::to_string(i), "");

  std::uint32_t least = 0;
  for (const auto& [key, value] : ElementsOf(stored.tree())) {
    const std::uint32_t hash = Tree::HashOf(key);
    EXPECT_LE(least, hash);
    EXPECT_EQ(stored.tree().SeekHash(hash).key(), key);
    EXPECT_EQ(stored.tree().SeekHash(least).key(), key);
    least = hash + 1;
  }
  EXPECT_FALSE(stored.tree().SeekHash(least).found());
  // On disk: it must never change.
  EXPECT_EQ(Tree::HashOf("field"), 2093582905U);
}

TEST(TreeTest, DamagedBytesAreAnErrorAndNothingElse) {
  Random random(3);
  StoredTree stored(Order::kHashed);
  for (int i = 0; i < 300; ++i) stored.tree().Set(std::to_string(i), "value");
  const MemoryStateStore::Rows sound = stored.Rows();

  int errors = 0;
  for (int round = 0; round < 1000; ++round) {
    StateBatch damage;
    for (const auto& [row_key, bytes] : sound) {
      std::string damaged = bytes;
      if (row_key.starts_with(RowPrefix(RowKind::kPage, 0)) && random.Chance(1, 3)) {
        damaged[random.Below(damaged.size())] = static_cast<char>(random.Below(256));
        if (random.Chance(1, 3)) damaged.resize(random.Below(damaged.size()));
      }
      damage.ops.push_back({.key = row_key, .value = damaged});
    }
    stored.store().Write(kTestGroup, std::move(damage));
    const std::unique_ptr<RowSource> source = MakeStoreRows(stored.store(), kTestGroup);
    Keyspace keyspace(*source);
    Transaction txn(keyspace, {.now = UnixMillis{1}, .may_write = true});
    try {
      Tree tree(keyspace, 0, *txn.Find(kTreeKey));
      ElementsOf(tree);
      for (int i = 0; i < 300; i += 10) tree.Erase(std::to_string(i));
      for (int i = 0; i < 100; ++i) tree.Set(std::to_string(i * 1000), "value");
    } catch (const StoreFailure&) {
      ++errors;
    }
  }
  EXPECT_GT(errors, 0);
}

}  // namespace
}  // namespace seshat
