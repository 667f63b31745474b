// The slots that commands with a STORE option need, at each feature level.
#include <gtest/gtest.h>

#include <string>
#include <string_view>
#include <vector>

#include "seshat/keyspace/shard_state.h"
#include "test_shard.h"

namespace seshat {
namespace {

// Runs `line` on a shard in which the slot of `key` belongs to another shard.
bool IsTurnedAwayWithout(std::string_view key, std::string_view line, bool is_level_3) {
  MemoryStateStore store;
  store.AddGroup(kTestGroup);
  const auto source = MakeStoreRows(store, kTestGroup);
  AppliedState applied;
  applied.shard.foreign.Add(SlotOf(key));
  if (is_level_3) applied.feature_level = kFeatureLevelBounded;
  Keyspace rows(*source, applied);
  const std::vector<std::string> words = SplitLine(line);
  const std::string command =
      EncodeClientCommand(0, std::vector<std::string_view>(words.begin(), words.end()));
  DataCommand scratch;
  return ApplyDataCommand(command, rows, {}, scratch).value().turned_away.has_value();
}

TEST(StoreScopeTest, FromLevel3ADestinationNamedLikeAnOptionIsChecked) {
  EXPECT_TRUE(IsTurnedAwayWithout("store", "SORT k STORE store ALPHA", true));
  EXPECT_TRUE(IsTurnedAwayWithout("d", "SORT k STORE by STORE d", true));
}

TEST(StoreScopeTest, OlderEntriesKeepTheirResults) {
  EXPECT_FALSE(IsTurnedAwayWithout("store", "SORT k STORE store ALPHA", false));
  EXPECT_FALSE(IsTurnedAwayWithout("d", "SORT k STORE by STORE d", false));
  EXPECT_TRUE(IsTurnedAwayWithout("ALPHA", "SORT k STORE store ALPHA", false));
  EXPECT_TRUE(IsTurnedAwayWithout("d", "SORT k LIMIT 0 1 GET # STORE d", false));
  EXPECT_TRUE(IsTurnedAwayWithout("ASC", "GEORADIUS k 0 0 1 m STORE store ASC", false));
  EXPECT_TRUE(IsTurnedAwayWithout("d", "GEORADIUSBYMEMBER k m 1 m STOREDIST d", false));
}

}  // namespace
}  // namespace seshat
