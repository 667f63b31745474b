#include "seshat/keyspace/absent_keys.h"

#include <gtest/gtest.h>

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "seshat/apply/data_command.h"
#include "seshat/base/random.h"
#include "test_shard.h"

namespace seshat {
namespace {

WatchedKey WatchIn(TestShard& shard, const std::string& key) {
  const Reply reply = shard.Run({"WATCH", key});
  return {.key = key, .revision = Revision(static_cast<std::uint64_t>(reply.items.at(0).integer))};
}

bool ExecRuns(TestShard& shard, const std::vector<WatchedKey>& watched) {
  return shard.Apply(EncodeTransaction(watched, {})) == Reply::Array({});
}

TEST(AbsentKeysTest, TheLeastRecentlyWatchedMakeRoomWithinABound) {
  TestShard shard;
  shard.RunLine("SET other v");
  const auto source = MakeStoreRows(shard.store(), kTestGroup);
  Keyspace rows(*source, shard.applied());
  AbsentKeys keys(rows);
  const Revision first = keys.Watch(0, "abandoned");
  keys.Watch(0, "renewed");
  const Revision second = rows.BeginCommand();

  for (int i = 0; i < 750'000; ++i) {
    keys.Watch(0, std::to_string(i));
    if (i % 250'000 == 0) keys.Watch(0, "renewed");
  }

  EXPECT_FALSE(keys.IsAbsentSince(0, "abandoned", first));
  EXPECT_TRUE(keys.IsAbsentSince(0, "renewed", first));
  for (int i = 500'000; i < 750'000; ++i) {
    ASSERT_TRUE(keys.IsAbsentSince(0, std::to_string(i), second));
  }
  std::size_t bytes = 0;
  for (const Row* row : rows.changed()) bytes += row->bytes.size();
  EXPECT_LE(bytes, (8U << 20) + 8);
}

TEST(AbsentKeysTest, ExecFailsExactlyAfterACreationOrASwapWhileTheLevelRises) {
  const std::vector<std::string> keys = {"a", "b", "c", "d", "e", "f"};
  struct Watcher {
    WatchedKey watched = {};
    bool has_conflict = false;
  };
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    Random random(seed);
    TestShard shard;
    shard.level = kFeatureLevelShards;
    std::vector<Watcher> watchers;
    for (std::uint64_t step = 0; step < 50; ++step) {
      if (step == seed) shard.level = kFeatureLevelBounded;
      const std::string& key = keys[random.Next() % keys.size()];
      if (random.Chance(1, 2)) {
        watchers.push_back({.watched = WatchIn(shard, key)});
      } else if (random.Chance(1, 6)) {
        shard.RunLine("SWAPDB 0 1");
        for (Watcher& watcher : watchers) watcher.has_conflict = true;
      } else {
        shard.Run({"SET", key, "v"});
        shard.RunLine(random.Chance(1, 2) ? "FLUSHALL" : "DEL " + key);
        for (Watcher& watcher : watchers) watcher.has_conflict |= watcher.watched.key == key;
      }
      for (const Watcher& watcher : watchers) {
        ASSERT_NE(ExecRuns(shard, {watcher.watched}), watcher.has_conflict) << seed << " " << step;
      }
    }
  }
}

}  // namespace
}  // namespace seshat
