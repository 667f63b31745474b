// What golden dialogues cannot show of lists: large ones, and many calls.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/apply/data_command_table.h"
#include "seshat/apply/executor.h"
#include "seshat/base/random.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/transaction.h"
#include "test_shard.h"

namespace seshat {
namespace {

std::string RandomElement(Random& random) {
  const std::string name = "e" + std::to_string(random.Below(500));
  return random.Chance(1, 200) ? name + std::string(5000, 'x') : name;
}

void AddElements(TestShard& shard, int count) {
  std::vector<std::string> command = {"RPUSH", "l"};
  for (int n = 0; n < count; ++n) command.push_back("e" + std::to_string(n));
  shard.Run(command);
}

std::size_t PageCount(TestShard& shard) {
  return static_cast<std::size_t>(std::ranges::count_if(
      shard.store().Contents(kTestGroup),
      [](const auto& row) { return row.first.starts_with(RowPrefix(RowKind::kPage, 0)); }));
}

// A list beside a deque: both get the same random commands.
// Threads: owned by its test.
class ListAndDeque {
 public:
  explicit ListAndDeque(std::uint64_t seed) : random_(seed) {}

  void Write(bool grows) {
    const std::uint64_t most = random_.Chance(1, 10) ? 200 : 3;
    switch (random_.Below(8)) {
      case 0:
        return grows ? Pop(most / 3) : Push(most / 3);
      case 1:
        return Replace();
      case 2:
        return Insert();
      case 3:
        return Remove();
      case 4:
        return Trim();
      case 5:
        return Move();
      default:
        return grows ? Push(most) : Pop(most);
    }
  }

  void Read() {
    if (model_.empty()) return;
    const std::size_t begin = random_.Below(model_.size());
    const std::size_t last = std::min(begin + random_.Below(300), model_.size() - 1);
    Expect({"LRANGE", "l", Index(begin), Index(last)}, Array(begin, last + 1));
    Expect({"LINDEX", "l", Index(begin)}, Reply::Bulk(model_[begin]));

    const std::string element = RandomElement(random_);
    std::vector<Reply> places;
    for (std::size_t i = model_.size(); i > 0; --i) {
      if (model_[i - 1] == element) places.push_back(Reply::Integer(static_cast<int>(i) - 1));
    }
    Expect({"LPOS", "l", element}, places.empty() ? Reply::Null() : places.back());
    Expect({"LPOS", "l", element, "RANK", "-1", "COUNT", "0"}, Reply::Array(places));
  }

  void ExpectSame() {
    Expect({"LRANGE", "l", "0", "-1"}, Array(0, model_.size()));
    Expect({"LLEN", "l"}, Reply::Integer(Size()));
    EXPECT_EQ(shard_.Inconsistency(), "");
  }

  std::int64_t Size() const { return static_cast<std::int64_t>(model_.size()); }

 private:
  using Words = std::vector<std::string>;

  void Expect(const Words& command, const Reply& reply) {
    ASSERT_EQ(ToText(shard_.Run(command)), ToText(reply)) << testing::PrintToString(command);
  }
  Reply Array(std::size_t begin, std::size_t end) const {
    std::vector<Reply> elements;
    for (std::size_t i = begin; i < end; ++i) elements.push_back(Reply::Bulk(model_[i]));
    return Reply::Array(std::move(elements));
  }
  // Counted from either end.
  std::string Index(std::size_t place) {
    return std::to_string(static_cast<std::int64_t>(place) - (random_.Chance(1, 2) ? Size() : 0));
  }
  auto At(std::size_t n) { return model_.begin() + static_cast<std::ptrdiff_t>(n); }

  void Push(std::uint64_t most) {
    const bool at_left = random_.Chance(1, 2);
    Words command = {at_left ? "LPUSH" : "RPUSH", "l"};
    for (std::uint64_t left = 1 + random_.Below(most + 1); left > 0; --left) {
      command.push_back(RandomElement(random_));
      at_left ? model_.push_front(command.back()) : model_.push_back(command.back());
    }
    Expect(command, Reply::Integer(Size()));
  }

  void Pop(std::uint64_t most) {
    const bool at_left = random_.Chance(1, 2);
    const std::uint64_t count = 1 + random_.Below(most + 1);
    const Words command = {at_left ? "LPOP" : "RPOP", "l", std::to_string(count)};
    if (model_.empty()) return Expect(command, Reply::NullArray());
    std::vector<Reply> popped;
    while (popped.size() < count && !model_.empty()) {
      popped.push_back(Reply::Bulk(at_left ? model_.front() : model_.back()));
      at_left ? model_.pop_front() : model_.pop_back();
    }
    Expect(command, Reply::Array(std::move(popped)));
  }

  void Replace() {
    if (model_.empty()) return;
    const std::size_t place = random_.Below(model_.size());
    model_[place] = RandomElement(random_);
    Expect({"LSET", "l", Index(place), model_[place]}, Reply::Ok());
  }

  void Insert() {
    const std::string pivot = RandomElement(random_);
    const bool is_after = random_.Chance(1, 2);
    const auto at = std::ranges::find(model_, pivot);
    const Words command = {"LINSERT", "l", is_after ? "AFTER" : "BEFORE", pivot, "new"};
    if (at == model_.end()) return Expect(command, Reply::Integer(model_.empty() ? 0 : -1));
    model_.insert(at + (is_after ? 1 : 0), "new");
    Expect(command, Reply::Integer(Size()));
  }

  void Remove() {
    const std::int64_t count = static_cast<std::int64_t>(random_.Below(5)) - 2;
    const std::string element = RandomElement(random_);
    std::vector<std::size_t> places;
    for (std::size_t i = 0; i < model_.size(); ++i) {
      if (model_[i] == element) places.push_back(i);
    }
    if (count < 0) std::ranges::reverse(places);
    if (count != 0) places.resize(std::min<std::size_t>(places.size(), std::abs(count)));
    std::ranges::sort(places, std::greater<>());
    for (std::size_t place : places) model_.erase(At(place));
    Expect({"LREM", "l", std::to_string(count), element},
           Reply::Integer(static_cast<std::int64_t>(places.size())));
  }

  void Trim() {
    const std::size_t left = std::min<std::size_t>(random_.Below(5), model_.size());
    const std::size_t right = std::min<std::size_t>(random_.Below(5), model_.size() - left);
    model_.erase(model_.begin(), At(left));
    model_.erase(At(model_.size() - right), model_.end());
    Expect({"LTRIM", "l", std::to_string(left), std::to_string(-1 - static_cast<int>(right))},
           Reply::Ok());
  }

  void Move() {
    const bool from_left = random_.Chance(1, 2);
    const bool to_left = random_.Chance(1, 2);
    const Words command = {"LMOVE", "l", "l", from_left ? "LEFT" : "RIGHT",
                           to_left ? "left" : "right"};
    if (model_.empty()) return Expect(command, Reply::Null());
    const std::string element = from_left ? model_.front() : model_.back();
    from_left ? model_.pop_front() : model_.pop_back();
    to_left ? model_.push_front(element) : model_.push_back(element);
    Expect(command, Reply::Bulk(element));
  }

  Random random_;
  TestShard shard_;
  std::deque<std::string> model_;
};

TEST(ListCommandsTest, AListBehavesAsADeque) {
  ListAndDeque lists(1);
  std::int64_t largest = 0;
  for (const bool grows : {true, false, true}) {
    for (int step = 0; step < 1200; ++step) {
      lists.Write(grows);
      if (step % 10 == 0) lists.Read();
      if (step % 500 == 0) lists.ExpectSame();
      if (testing::Test::HasFatalFailure()) return;
      largest = std::max(largest, lists.Size());
    }
    lists.ExpectSame();
  }
  EXPECT_GT(largest, 1000);  // several pages
}

Reply RunIn(Transaction& txn, std::string_view line) {
  const std::vector<std::string> words = SplitLine(line);
  const std::vector<std::string_view> arguments(words.begin(), words.end());
  return DataCommandTable().Resolve(arguments).value()->run(txn, arguments);
}

// Counts the rows that commands read from the store.
// Threads: owned by its test.
class CountedRows : public RowSource {
 public:
  explicit CountedRows(TestShard& shard) : rows_(MakeStoreRows(shard.store(), kTestGroup)) {}

  RowData Read(std::string_view row_key) override {
    ++reads;
    return rows_->Read(row_key);
  }
  void Scan(std::string_view first, std::string_view end,
            const std::function<bool(std::string_view, std::string_view)>& visit) override {
    ADD_FAILURE() << "a list is read by its pages";
    rows_->Scan(first, end, visit);
  }

  int reads = 0;

 private:
  const std::unique_ptr<RowSource> rows_;
};

TEST(ListCommandsTest, ASmallQuestionReadsLittleOfALargeList) {
  TestShard shard;
  AddElements(shard, 20'000);
  ASSERT_GT(PageCount(shard), 50U);
  for (const char* line :
       {"LLEN l", "LINDEX l 10000", "LINDEX l -1", "LRANGE l 10000 10010", "LPOS l e10",
        "LPOS l e19990 RANK -1", "LPOS l none MAXLEN 10", "LPUSH l a", "RPUSH l a b c", "LPOP l",
        "RPOP l 10", "LSET l 10000 a", "LINSERT l AFTER e10 a", "LREM l -1 e19990",
        "LTRIM l 10 -10", "LMOVE l other LEFT RIGHT", "RPOPLPUSH l l"}) {
    CountedRows rows(shard);
    Keyspace keyspace(rows, shard.applied());
    Transaction txn(keyspace, {.now = shard.now, .may_write = true});

    EXPECT_FALSE(RunIn(txn, line).IsError()) << line;
    EXPECT_LE(rows.reads, 10) << line;
  }
}

TEST(ListCommandsTest, NothingGoesWhenTheReplyIsTooLarge) {
  TestShard shard;
  AddElements(shard, 100);
  CountedRows rows(shard);
  Keyspace keyspace(rows, shard.applied());
  const TransactionOptions options{.now = shard.now, .may_write = true, .reply_bytes_max = 100};

  for (const char* line : {"LRANGE l 0 -1", "LPOP l 50", "RPOP l 50", "LMPOP 1 l LEFT COUNT 50"}) {
    Transaction txn(keyspace, options);
    EXPECT_THROW(RunIn(txn, line), CommandError) << line;
  }
  Transaction txn(keyspace, options);
  EXPECT_EQ(RunIn(txn, "LLEN l").integer, 100);
}

TEST(ListCommandsTest, PagesGoWithTheirElements) {
  TestShard shard;
  AddElements(shard, 20'000);
  ASSERT_GT(PageCount(shard), 50U);
  shard.Run({"COPY", "l", "copy"});

  EXPECT_EQ(shard.Run({"LPOP", "l", "19000"}).items.size(), 19'000U);
  EXPECT_EQ(shard.Run({"LINDEX", "l", "0"}).text, "e19000");
  EXPECT_EQ(shard.Inconsistency(), "");
  shard.Run({"LTRIM", "l", "-3", "-2"});
  shard.Run({"LTRIM", "copy", "10000", "10001"});

  EXPECT_EQ(PageCount(shard), 0U);
  EXPECT_EQ(ToText(shard.Run({"LRANGE", "l", "0", "-1"})), "*2\n  \"e19997\"\n  \"e19998\"\n");
  EXPECT_EQ(ToText(shard.Run({"LRANGE", "copy", "0", "-1"})), "*2\n  \"e10000\"\n  \"e10001\"\n");
  EXPECT_EQ(shard.Inconsistency(), "");
}

// As in Redis: what counts is whether the command could have changed the list.
TEST(ListCommandsTest, ATrimIsAChangeForWatchEvenIfNothingGoes) {
  TestShard shard;
  AddElements(shard, 3);
  const std::string before = ToText(shard.Run({"WATCH", "l"}));

  shard.Run({"LREM", "l", "0", "none"});
  shard.Run({"LPOP", "l", "0"});
  EXPECT_EQ(ToText(shard.Run({"WATCH", "l"})), before);
  shard.Run({"LTRIM", "l", "0", "-1"});
  EXPECT_NE(ToText(shard.Run({"WATCH", "l"})), before);
}

}  // namespace
}  // namespace seshat
