// Streams against simple models, and what a test with few entries cannot show: that they are large.
#include "seshat/types/stream.h"

#include <gtest/gtest.h>

#include <map>
#include <set>
#include <string>
#include <vector>

#include "seshat/apply/data_command_table.h"
#include "seshat/apply/executor.h"
#include "seshat/base/random.h"
#include "seshat/keyspace/command_stops.h"
#include "test_shard.h"

namespace seshat {
namespace {

using Words = std::vector<std::string>;

std::int64_t PendingIn(TestShard& shard, const std::string& line) {
  return shard.RunLine(line).items.at(0).integer;
}

TEST(StreamTest, ALargeOneIsWhatAModelSays) {
  TestShard shard;
  Random random(1);
  std::map<std::uint64_t, std::string> model;
  std::uint64_t last = 0;
  for (int i = 0; i < 6000; ++i) {
    if (random.Chance(1, 4) && last > 0) {
      const std::uint64_t id = 1 + random.Below(last);
      const Reply erased = shard.Run({"XDEL", "s", std::to_string(id)});
      ASSERT_EQ(erased.integer, static_cast<std::int64_t>(model.erase(id)));
      continue;
    }
    last += 1 + random.Below(3);
    model[last] = std::string(random.Below(100), 'v');
    shard.Run({"XADD", "s", std::to_string(last), "f", model[last]});
  }

  ASSERT_EQ(shard.RunLine("XLEN s").integer, std::ssize(model));
  for (int i = 0; i < 200; ++i) {
    const std::uint64_t from = random.Below(last + 10);
    const std::uint64_t to = from + random.Below(50);
    std::string expected;
    for (auto at = model.lower_bound(from); at != model.end() && at->first <= to; ++at) {
      expected += std::to_string(at->first) + "-0 " + at->second + "\n";
    }
    std::string got;
    for (const Reply& entry :
         shard.Run({"XRANGE", "s", std::to_string(from), std::to_string(to)}).items) {
      got += entry.items[0].text + " " + entry.items[1].items[1].text + "\n";
    }
    ASSERT_EQ(got, expected);
  }
  EXPECT_EQ(shard.Inconsistency(), "");
}

// What is pending is in two places.
TEST(StreamTest, EveryPendingEntryIsThatOfOneConsumer) {
  TestShard shard;
  Random random(2);
  for (int i = 1; i <= 2000; ++i) shard.Run({"XADD", "s", std::to_string(i), "f", "v"});
  shard.RunLine("XGROUP CREATE s g 0");
  const auto any = [&](const std::string& prefix, std::uint64_t below) {
    return prefix + std::to_string(1 + random.Below(below));
  };
  for (int i = 0; i < 2000; ++i) {
    switch (random.Below(6)) {
      case 0:
        shard.Run({"XACK", "s", "g", any("", 2000), any("", 2000), any("", 2000)});
        break;
      case 1:
        shard.Run({"XCLAIM", "s", "g", any("c", 5), "0", any("", 2000), "FORCE", "JUSTID"});
        break;
      case 2:
        shard.Run({"XAUTOCLAIM", "s", "g", any("c", 5), "0", any("", 2000), "COUNT", "5"});
        break;
      case 3:
        if (random.Chance(1, 50)) shard.Run({"XGROUP", "DELCONSUMER", "s", "g", any("c", 5)});
        break;
      case 4:
        if (random.Chance(1, 50)) shard.Run({"XGROUP", "SETID", "s", "g", any("", 2000)});
        break;
      default:
        shard.Run({"XREADGROUP", "GROUP", "g", any("c", 5), "COUNT", "3", "STREAMS", "s", ">"});
        break;
    }
  }

  const Reply all = shard.RunLine("XPENDING s g - + 5000");
  ASSERT_GT(all.items.size(), 100);
  std::map<std::string, std::int64_t> counts;
  for (const Reply& entry : all.items) ++counts[entry.items[1].text];
  for (const auto& [consumer, count] : counts) {
    const Reply own = shard.Run({"XPENDING", "s", "g", "-", "+", "5000", consumer});
    EXPECT_EQ(std::ssize(own.items), count) << consumer;
  }
  EXPECT_EQ(PendingIn(shard, "XPENDING s g"), std::ssize(all.items));
}

// Only what was added may be read again and again: a copy and a renamed stream, too.
TEST(StreamTest, NothingIsLeftOfWhatIsGone) {
  TestShard shard;
  for (int i = 1; i <= 3000; ++i) shard.Run({"XADD", "s", std::to_string(i), "f", "value"});
  shard.RunLine("XGROUP CREATE s g 0");
  shard.RunLine("XREADGROUP GROUP g c STREAMS s >");
  shard.RunLine("COPY s copy");
  shard.RunLine("RENAME s renamed");
  shard.RunLine("XGROUP DESTROY renamed g");
  shard.RunLine("XTRIM renamed MAXLEN 0");

  EXPECT_EQ(PendingIn(shard, "XPENDING copy g"), 3000);
  EXPECT_EQ(shard.RunLine("XLEN copy").integer, 3000);
  EXPECT_LT(shard.RunLine("MEMORY USAGE renamed").integer, 200);
  EXPECT_EQ(shard.Inconsistency(), "");

  shard.RunLine("DEL copy renamed");
  shard.CollectAllGarbage();
  for (const auto& [row_key, bytes] : shard.store().Contents(kTestGroup)) {
    EXPECT_TRUE(row_key.starts_with(kGroupRowPrefix)) << row_key;
  }
}

// As Redis does: in whole hundreds, and at most 100 of these in one call.
TEST(StreamTest, TrimmingToAboutALengthLetsGoHundreds) {
  TestShard shard;
  const auto length_after = [&](const std::string& line) {
    shard.RunLine(line);
    return shard.RunLine("XLEN s").integer;
  };
  for (int i = 1; i <= 10'950; ++i) shard.Run({"XADD", "s", std::to_string(i), "f", "v"});

  EXPECT_EQ(length_after("XTRIM s MAXLEN ~ 10851"), 10'950);
  EXPECT_EQ(length_after("XTRIM s MAXLEN ~ 10850"), 10'850);
  EXPECT_EQ(length_after("XTRIM s MINID ~ 250"), 10'750);
  EXPECT_EQ(length_after("XTRIM s MAXLEN ~ 0 LIMIT 99"), 10'750);
  EXPECT_EQ(length_after("XTRIM s MAXLEN ~ 0 LIMIT 250"), 10'550);
  EXPECT_EQ(length_after("XTRIM s MAXLEN ~ 0"), 550);
  EXPECT_EQ(length_after("XTRIM s MAXLEN 520"), 520);
  EXPECT_EQ(length_after("XTRIM s MAXLEN ~ 430"), 450);
  EXPECT_EQ(length_after("XTRIM s MAXLEN ~ 0 LIMIT 0"), 0);
}

// Who waits for what comes after now must not wait for what comes after the next try.
TEST(StreamTest, WhoWaitsKeepsTheIdsOfTheFirstTry) {
  TestShard shard;
  shard.RunLine("XADD s 5-1 f v");
  const auto source = MakeStoreRows(shard.store(), kTestGroup);
  Keyspace rows(*source, shard.applied());
  Transaction txn(rows, {.now = shard.now, .may_write = true});
  const std::vector<std::string_view> call = {"XREAD", "BLOCK", "70", "STREAMS",
                                              "s",     "t",     "$",  "3"};
  try {
    DataCommandTable().Find("xread")->run(txn, call);
    FAIL() << "it did not wait";
  } catch (const MustWait& wait) {
    EXPECT_EQ(wait.timeout_ms, 70);
    EXPECT_EQ(wait.if_it_cannot, Reply::NullArray());
    EXPECT_EQ(wait.arguments,
              (Words{"XREAD", "BLOCK", "70", "COUNT", "1000", "STREAMS", "s", "t", "5-1", "3"}));
  }
}

}  // namespace
}  // namespace seshat
