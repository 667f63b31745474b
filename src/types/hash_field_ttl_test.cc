// The TTLs of hash fields: against a model, and when very many expire at once.
#include <gtest/gtest.h>

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/apply/data_command.h"
#include "seshat/apply/data_command_table.h"
#include "seshat/base/random.h"
#include "test_shard.h"

namespace seshat {
namespace {

using Words = std::vector<std::string>;

// The call, followed by FIELDS and the fields from `first` to `end` - 1, each with `value` if any.
Words WithFields(Words call, std::uint64_t first, std::uint64_t end,
                 const std::string& value = "") {
  call.insert(call.end(), {"FIELDS", std::to_string(end - first)});
  for (std::uint64_t n = first; n < end; ++n) {
    call.push_back("f" + std::to_string(n));
    if (!value.empty()) call.push_back(value);
  }
  return call;
}

// Threads: owned by its test.
class ModelledHash {
 public:
  explicit ModelledHash(std::uint64_t seed) : random_(seed), size_(seed % 2 == 0 ? 20 : 1500) {}

  void Change() {
    const std::uint64_t first = random_.Below(size_);
    const std::uint64_t end = first + 1 + random_.Below(random_.Chance(1, 2) ? 3 : size_ / 2);
    const std::int64_t at = shard_.now.value + static_cast<std::int64_t>(random_.Below(60));
    const std::string value = std::to_string(random_.Below(1000));
    const auto run = [&](Words call, const std::string& with, const auto& change) {
      EXPECT_FALSE(shard_.Run(WithFields(std::move(call), first, end, with)).IsError());
      for (std::uint64_t n = first; n < end; ++n) change("f" + std::to_string(n));
    };
    const auto retime = [&](std::int64_t time) {
      return [this, time](const std::string& name) {
        if (fields_.contains(name)) fields_[name].expires_at = time;
      };
    };
    switch (random_.Below(9)) {
      case 0:
        return run({"HSETEX", key_}, value, [&](auto name) { fields_[name] = {value, -1}; });
      case 1:
      case 2:
        return run({"HSETEX", key_, "PXAT", std::to_string(at)}, value,
                   [&](auto name) { fields_[name] = {value, at}; });
      case 3:
        return run({"HSETEX", key_, "KEEPTTL"}, value,
                   [&](auto name) { fields_[name].value = value; });
      case 4:
        return run({"HPEXPIREAT", key_, std::to_string(at)}, "", retime(at));
      case 5:
        return run({"HPERSIST", key_}, "", retime(-1));
      case 6:
        return run({"HGETDEL", key_}, "", [&](auto name) { fields_.erase(name); });
      default:
        return Relocate();
    }
  }

  void PassTime() {
    shard_.now.value += static_cast<std::int64_t>(random_.Below(15));
    if (random_.Chance(1, 4)) shard_.ExpireDue();
    std::erase_if(fields_, [&](const auto& field) {
      return field.second.expires_at != -1 && field.second.expires_at <= shard_.now.value;
    });
  }

  void Check() {
    const std::string name = "f" + std::to_string(random_.Below(size_));
    ASSERT_EQ(shard_.Run({"HPEXPIRETIME", key_, "FIELDS", "1", name}).items.at(0).integer,
              fields_.contains(name) ? fields_[name].expires_at : -2);
    if (random_.Chance(1, 2)) return;  // so that writes meet due fields too
    std::map<std::string, std::string> wanted;
    for (const auto& [each, field] : fields_) wanted[each] = field.value;
    EXPECT_EQ(Pairs(shard_.Run({"HSCAN", key_, "0", "COUNT", "9999"}).items.at(1)), wanted);
    EXPECT_EQ(shard_.Run({"HLEN", key_}).integer, std::ssize(fields_));
    EXPECT_EQ(shard_.Run({"EXISTS", key_}).integer, fields_.empty() ? 0 : 1);
    EXPECT_EQ(Pairs(shard_.Run({"HGETALL", key_})), wanted);
    for (const Reply& picked : shard_.Run({"HRANDFIELD", key_, "-5"}).items) {
      EXPECT_TRUE(fields_.contains(picked.text)) << picked.text;
    }
    EXPECT_EQ(shard_.Inconsistency(), "");
  }

 private:
  struct Field {
    std::string value = {};
    std::int64_t expires_at = -1;
  };

  static std::map<std::string, std::string> Pairs(const Reply& reply) {
    std::map<std::string, std::string> pairs;
    for (std::size_t i = 0; i < reply.items.size(); i += 2) {
      pairs[reply.items[i].text] = reply.items[i + 1].text;
    }
    return pairs;
  }

  void Relocate() {
    const std::string other_key = key_ == "a" ? "b" : "a";
    const std::string other_database = std::to_string(1 - shard_.database);
    const std::uint64_t way = random_.Below(4);
    if (way == 0) shard_.Run({"RENAME", key_, other_key});
    if (way == 1) shard_.Run({"COPY", key_, other_key});
    if (way == 2) shard_.Run({"MOVE", key_, other_database});
    if (way == 3) shard_.Run({"SWAPDB", "0", "1"});
    shard_.Run({"DEL", key_});
    if (way < 2) key_ = other_key;
    if (way >= 2) shard_.database = 1 - shard_.database;
  }

  Random random_;
  const std::uint64_t size_;
  TestShard shard_;
  std::string key_ = "a";
  std::map<std::string, Field> fields_;
};

TEST(HashFieldTtlTest, AgreesWithAModel) {
  for (std::uint64_t seed = 1; seed <= 8 && !HasFailure(); ++seed) {
    ModelledHash hash(seed);
    for (int step = 0; step < 150 && !HasFailure(); ++step) {
      SCOPED_TRACE(testing::Message() << "seed " << seed << ", step " << step);
      hash.Change();
      hash.PassTime();
      hash.Check();
    }
  }
}

class ManyFieldTtlsTest : public testing::Test {
 protected:
  static constexpr std::uint64_t kFields = 20'000;

  ManyFieldTtlsTest() {
    shard_.Run(WithFields({"HSETEX", "h", "PX", "100"}, 0, kFields, "v"));
    shard_.RunLine("HSET h stays v");
  }

  std::size_t RowCount() { return shard_.store().Contents(kTestGroup).size(); }

  ReadOutcome::Kind KindOfRead(const std::vector<std::string_view>& call) {
    ReplyBudget budget{.bytes_max = 1 << 20};
    return ExecuteRead(**DataCommandTable().Resolve(call), call,
                       {.store = &shard_.store(), .group = kTestGroup, .tier = ReadTier::kAnywhere},
                       {.read_time = shard_.now}, budget)
        .value()
        .kind;
  }

  TestShard shard_;
};

TEST_F(ManyFieldTtlsTest, OneEntryExpiresAllAndLaterOnesRemoveThem) {
  const std::size_t rows = RowCount();
  shard_.now.value += 100;

  EXPECT_EQ(shard_.ExpireDue(), 1);

  EXPECT_GT(RowCount(), rows * 9 / 10);
  EXPECT_EQ(KindOfRead({"HLEN", "h"}), ReadOutcome::Kind::kReply);
  EXPECT_EQ(shard_.RunLine("HKEYS h"), Reply::Array({Reply::Bulk("stays")}));
  while (shard_.ExpireDue() > 0) ASSERT_EQ(shard_.RunLine("HLEN h").integer, 1);
  EXPECT_EQ(RowCount(), 2U) << "the hash and the row applied";
  EXPECT_EQ(shard_.Inconsistency(), "");
}

TEST_F(ManyFieldTtlsTest, AFewLiveFieldsAreFoundAmongTheExpired) {
  shard_.Run(WithFields({"HPERSIST", "h"}, 0, 40));
  shard_.Run(WithFields({"HEXPIRE", "h", "1000"}, 40, 80));
  shard_.now.value += 100;

  const Reply listed = shard_.RunLine("HKEYS h");

  EXPECT_EQ(listed.items.size(), 81U);
  while (shard_.ExpireDue() > 0) {
  }
  EXPECT_EQ(listed, shard_.RunLine("HKEYS h"));
}

TEST_F(ManyFieldTtlsTest, AWriteFitsASmallBudget) {
  shard_.now.value += 100;
  shard_.command_bytes_max = 1 << 20;

  EXPECT_EQ(shard_.RunLine("HSET h f7 again"), Reply::Integer(1));

  EXPECT_EQ(shard_.RunLine("HLEN h").integer, 2);
  EXPECT_EQ(shard_.RunLine("HTTL h FIELDS 1 f7").items.at(0).integer, -1);
}

TEST_F(ManyFieldTtlsTest, TheKeyGoesWithItsLastLiveField) {
  shard_.now.value += 100;

  EXPECT_EQ(shard_.RunLine("HDEL h f1 f19999 stays").integer, 1);

  shard_.CollectAllGarbage();
  EXPECT_EQ(RowCount(), 1U);
  EXPECT_EQ(shard_.Inconsistency(), "");
}

TEST_F(ManyFieldTtlsTest, OnlyReadsThatDependOnADueFieldWait) {
  shard_.now.value += 100;

  EXPECT_EQ(KindOfRead({"HGET", "h", "stays"}), ReadOutcome::Kind::kReply);
  EXPECT_EQ(KindOfRead({"HGET", "h", "none"}), ReadOutcome::Kind::kReply);
  EXPECT_EQ(KindOfRead({"HGET", "h", "f1"}), ReadOutcome::Kind::kKeyDue);
  for (const char* name : {"HLEN", "HGETALL", "HRANDFIELD", "EXISTS", "DUMP", "WATCH"}) {
    EXPECT_EQ(KindOfRead({name, "h"}), ReadOutcome::Kind::kKeyDue) << name;
  }
}

// No command has run since WATCH, so no new revision could show the change.
TEST(HashFieldTtlTest, ExecAbortsIfAWatchedFieldIsDue) {
  TestShard shard;
  shard.RunLine("HSET h stays v");
  shard.RunLine("HSETEX h PX 100 FIELDS 1 f v");
  const std::vector<WatchedKey> watched = {{.key = "h", .revision = shard.applied().revision}};
  const std::string transaction = EncodeTransaction(watched, {});
  ASSERT_EQ(shard.Apply(transaction), Reply::Array({}));

  shard.now.value += 100;

  EXPECT_EQ(shard.Apply(transaction), Reply::NullArray());
}

}  // namespace
}  // namespace seshat
