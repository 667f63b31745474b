// Random histories: however entries are split into batches, and wherever a replica starts anew, the
// same entries give the same replies and the same bytes.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "random_commands.h"
#include "seshat/apply/data_command.h"
#include "seshat/apply/executor.h"
#include "seshat/base/random.h"
#include "seshat/keyspace/expiry_index.h"
#include "seshat/keyspace/garbage.h"
#include "seshat/keyspace/keyspace.h"
#include "test_shard.h"

namespace seshat {
namespace {

struct Entry {
  UnixMillis stamp;
  std::vector<std::string> commands;
  std::size_t collected_weight = 0;  // of garbage, before the commands
};

// Applies entries as an applier does.
// Threads: owned by its test.
class Replica {
 public:
  explicit Replica(FeatureLevel level) : level_(level) { store_.AddGroup(kTestGroup); }

  std::vector<Reply> Apply(const Entry& entry, bool ends_batch) {
    std::vector<Reply> replies;
    keyspace_->AdoptRules({.level = level_});
    const ApplyOptions options{.entry_time = keyspace_->BeginEntry(entry.stamp, Term(1))};
    CollectGarbage(*keyspace_, entry.collected_weight);
    for (const std::string& command : entry.commands) {
      replies.push_back(ApplyDataCommand(command, *keyspace_, options, scratch_).value());
    }
    ++index_;
    if (ends_batch) {
      store_.Write(kTestGroup, keyspace_->TakeBatch(LogIndex(index_), Term(1)).writes);
    }
    return replies;
  }

  // The expiry event that a leader would propose now.
  std::string ExpiryEvent(UnixMillis now) const {
    const auto view = store_.View(kTestGroup).value();
    const std::vector<RowRange> ranges = ExpiryRanges(*view, {}, now).value();
    DueKeys due;
    if (!ranges.empty()) due = CollectDueKeys(*view, ranges.front(), kExpiringKeysMax).value();
    std::vector<ExpiringKey> keys;
    for (const DueKey& key : due.keys) {
      keys.push_back({key.place, key.key, key.expires_at, key.revision});
    }
    return EncodeExpireKeys(keys);
  }

  MemoryStateStore::Rows Rows() const { return store_.Contents(kTestGroup); }

  // Pre: the last entry ended a batch.
  void Restart() { keyspace_.emplace(*source_, ReadAppliedState(store_, kTestGroup).value()); }

 private:
  const FeatureLevel level_;
  MemoryStateStore store_;
  const std::unique_ptr<RowSource> source_ = MakeStoreRows(store_, kTestGroup);
  std::optional<Keyspace> keyspace_{*source_};
  DataCommand scratch_;
  std::uint64_t index_ = 0;
};

std::string NextCommand(RandomCommands& commands, std::uint64_t number) {
  Random& random = commands.random();
  const auto encode_one = [&] {
    const std::vector<std::string> call =
        random.Chance(1, 6) ? commands.NextRead() : commands.NextWrite();
    const std::vector<std::string_view> arguments(call.begin(), call.end());
    return EncodeClientCommand(random.Chance(1, 6) ? 1 : 0, arguments);
  };
  if (!random.Chance(1, 10)) {
    std::string command = encode_one();
    // Some are sent again: whatever they are by then, they do not run twice.
    const CommandOrigin origin{.session = random.Below(3), .number = number - random.Below(2)};
    AppendOrigin(command, origin);
    return command;
  }
  std::vector<std::string> transaction;
  for (std::uint64_t left = random.Below(5); left > 0; --left) transaction.push_back(encode_one());
  return EncodeTransaction({}, transaction);
}

TEST(KeyspacePropertyTest, BatchesAndRestartsChangeNeitherRepliesNorBytes) {
  constexpr int kEntries = 60;
  for (std::uint64_t seed = 1; seed <= 100; ++seed) {
    SCOPED_TRACE(testing::Message() << "seed " << seed);
    RandomCommands commands(seed, RandomExpiries::kSoon);
    Random& random = commands.random();
    const FeatureLevel level = seed % 3 == 0 ? kFeatureLevelMin : kFeatureLevelMax;
    Replica replica(level);  // a batch for each entry
    Replica other(level);
    UnixMillis now{1'000'000};
    std::string late_event;
    std::uint64_t number = 0;
    for (int i = 1; i <= kEntries; ++i) {
      // The stamp of a new leader may lie behind.
      now.value += static_cast<std::int64_t>(random.Below(20)) - 3;
      Entry entry{.stamp = now, .commands = {}, .collected_weight = random.Below(2)};
      if (!late_event.empty()) entry.commands.push_back(std::exchange(late_event, {}));
      if (random.Chance(1, 3)) late_event = replica.ExpiryEvent(now);
      for (std::uint64_t left = random.Below(6); left > 0; --left) {
        entry.commands.push_back(NextCommand(commands, ++number));
      }
      const bool ends_batch = i == kEntries || random.Chance(1, 5);

      ASSERT_EQ(replica.Apply(entry, true), other.Apply(entry, ends_batch));

      ASSERT_EQ(InconsistencyOf(replica.Rows()), "");
      if (ends_batch) {
        ASSERT_TRUE(replica.Rows() == other.Rows());
        if (random.Chance(1, 2)) other.Restart();
      }
    }
  }
}

// `#` is 0, 1 or 2. A string that is written at 5 MiB is a large tree.
std::string NextGarbageCommand(Random& random) {
  static const std::vector<std::string> kLines = {"SETRANGE # 5242880 #",
                                                  "SETRANGE # 524288# #",
                                                  "SETRANGE # 3276# #",
                                                  "GETRANGE # -3 -1",
                                                  "HSETEX # EX 1000 FIELDS 1 # v",
                                                  "SET # v EX 1000",
                                                  "EXPIRE # 1000",
                                                  "DEL #",
                                                  "MOVE # #",
                                                  "RENAME # #",
                                                  "COPY # # DB # REPLACE",
                                                  "SWAPDB 0 #",
                                                  "FLUSHDB",
                                                  "FLUSHDB",
                                                  "DBSIZE",
                                                  "KEYS *"};
  std::string line = random.Chance(1, 1000) ? "FLUSHALL" : kLines[random.Below(kLines.size())];
  for (char& each : line) {
    if (each == '#') each = static_cast<char>('0' + random.Below(3));
  }
  const std::vector<std::string> words = SplitLine(line);
  return EncodeClientCommand(random.Chance(1, 4) ? 1 : 0,
                             std::vector<std::string_view>(words.begin(), words.end()));
}

TEST(KeyspacePropertyTest, GarbageIsNeitherSeenNorLostWheneverItIsCollected) {
  constexpr int kEntries = 100;
  const std::string keep = EncodeClientCommand(9, std::vector<std::string_view>{"SET", "k", "v"});
  for (std::uint64_t seed = 1; seed <= 12; ++seed) {
    SCOPED_TRACE(testing::Message() << "seed " << seed);
    Random random(seed);
    Replica model(kFeatureLevelBounded);  // removes rows at once
    Replica replica(kFeatureLevelMax);
    Replica other(kFeatureLevelMax);
    for (int i = 1; i <= kEntries; ++i) {
      // Without collection, FLUSHDB runs out of places.
      Entry entry{
          .stamp = {1}, .commands = {keep}, .collected_weight = seed % 3 * random.Below(600)};
      while (entry.commands.size() < 10) entry.commands.push_back(NextGarbageCommand(random));
      if (i == kEntries) entry = {.stamp = {1}, .commands = {}, .collected_weight = SIZE_MAX};
      const bool ends_batch = i == kEntries || random.Chance(1, 5);

      const std::vector<Reply> replies = model.Apply(entry, true);
      ASSERT_EQ(replica.Apply(entry, true), replies);
      ASSERT_EQ(other.Apply(entry, ends_batch), replies);

      if (!ends_batch) continue;
      ASSERT_EQ(InconsistencyOf(replica.Rows()), "");
      ASSERT_TRUE(replica.Rows() == other.Rows());
      other.Restart();
    }
    // A tree may count as moved in only one of them.
    const auto is_data = [](const auto& row) { return !row.first.starts_with(kGroupRowPrefix); };
    EXPECT_EQ(std::ranges::count_if(replica.Rows(), is_data),
              std::ranges::count_if(model.Rows(), is_data));
  }
}

}  // namespace
}  // namespace seshat
