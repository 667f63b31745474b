#include "seshat/archive/replay.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "archive_format.h"
#include "seshat/apply/data_command.h"
#include "seshat/base/try.h"
#include "seshat/base/wire_format.h"
#include "seshat/objects/memory_object_store.h"
#include "seshat/raft/group_beginning.h"
#include "seshat/replica/data_state_machine.h"
#include "seshat/v1/shard.pb.h"
#include "seshat/v1/storage.pb.h"
#include "support/memory_state_store.h"

namespace seshat {
namespace {

// One shard, and an archive of it with a base after the first entry.
class ReplayTest : public testing::Test {
 protected:
  static constexpr GroupId kShard = kFirstDataGroup;

  ReplayTest() {
    source_.AddGroup(kShard);
    cluster_.limits.value_bytes_max = 1000;
    Log({Command({"SET", "first", "1"})});
    std::string rows;
    for (const auto& [key, value] : source_.Contents(kShard)) {
      AppendWithLength(rows, key);
      AppendWithLength(rows, value);
    }
    EXPECT_TRUE(objects_.Put(PartName("c/base", 0), rows));
    v1::ArchivedBase& base = *history().add_bases();
    base.set_shard(kShard.value());
    base.set_name("base");
    base.set_parts(1);
    base.set_bytes(rows.size());
    base.set_index(1);
    base.set_term(1);
    base.set_key_count(1);
    base.set_digest(Applied(source_).Digest());
  }

  static std::string Command(std::vector<std::string_view> words,
                             const CommandOrigin& origin = {}) {
    std::string command = EncodeClientCommand(0, words);
    AppendOrigin(command, origin);
    return command;
  }
  static AppliedState Applied(const StateStore& state) { return *ReadAppliedState(state, kShard); }
  v1::ArchiveHistory& history() { return *manifest_.mutable_history(); }

  // Applies and archives one entry, and returns the cut after it.
  RestorableCut Log(const std::vector<std::string>& commands) {
    const LogIndex index = Applied(source_).index.Next();
    v1::ProposalBatch batch;
    batch.set_version(1);
    batch.set_stamp_ms(1000);
    batch.set_command_bytes_max(1 << 28);
    for (const std::string& command : commands) batch.add_commands(command);
    const auto data = std::make_shared<std::string>(batch.SerializeAsString());
    const auto machine = *DataStateMachine::Open(source_, {.limits = cluster_.limits});
    EXPECT_TRUE(ReplayEntries(
        kShard, {{Term(1), index, EntryType::kNormal, kFeatureLevelMax, data, nullptr}}, *machine));

    v1::VersionedLogEntry entry;
    entry.set_version(1);
    entry.set_term(1);
    entry.set_index(index.value());
    entry.set_entry_type(static_cast<v1::LogEntryType>(EntryType::kNormal));
    entry.set_feature_level(kFeatureLevelMax.value());
    entry.set_data(*data);
    std::string segment;
    AppendWithLength(segment, entry.SerializeAsString());
    v1::ArchivedSpan& span = *history().add_spans();
    span.set_shard(kShard.value());
    span.set_segment(NumberedName(kSegmentFolder, index.value()));
    span.set_bytes(segment.size());
    span.set_first_index(index.value());
    span.set_last_index(index.value());
    span.set_digest_index(index.value());
    span.set_digest(Applied(source_).Digest());
    EXPECT_TRUE(objects_.Put("c/" + span.segment(), segment));
    return {.positions = {{kShard, {Term(1), index}}}, .cluster = cluster_};
  }

  RestorableCut Lock(const TransactionId& id) {
    v1::ShardStep step;
    *step.mutable_id() = ToProto(id);
    *step.mutable_lock() = ToProto(SlotLock{.holder = id, .scope = {.slots = SlotSet::All()}});
    return Log({Command({kShardStep, step.SerializeAsString()})});
  }

  Status Replay(const RestorableCut& cut) {
    manifest_.set_version(kArchiveVersion);
    manifest_.set_number(1);
    SESHAT_TRY(objects_.Put("c/" + NameOfManifest(manifest_), manifest_.SerializeAsString()));
    ArchiveCatalog catalog(objects_, "c");
    SESHAT_TRY(catalog.Refresh());
    const auto install = [&](GroupId shard, LogIndex, const BaseRows& rows) -> Status {
      StateBatch batch;
      batch.clear_all_but_prefix = kRowsEnd;
      SESHAT_TRY(rows([&](std::string_view key, std::string_view value) {
        batch.ops.push_back({std::string(key), std::string(value)});
        return Status();
      }));
      restored_.Write(shard, batch);
      ++installs_;
      return {};
    };
    return ReplayToCut(catalog, cut, {kShard}, {.state = &restored_, .install = install});
  }

  void Put(GroupId shard, std::string_view key, std::string value) {
    StateBatch batch;
    batch.ops.push_back({std::string(key), std::move(value)});
    restored_.Write(shard, batch);
  }

  ClusterState cluster_;
  MemoryStateStore source_;
  MemoryStateStore restored_;
  MemoryObjectStore objects_;
  v1::ArchiveManifest manifest_;
  int installs_ = 0;
};

TEST_F(ReplayTest, KeepsSessionsAndLimitsAndLoadsTheBaseOnlyToGoBack) {
  const std::string increment = Command({"INCR", "n"}, {.session = 7, .number = 1});
  const RestorableCut early = Log({increment});
  const auto early_rows = source_.Contents(kShard);
  const RestorableCut late = Log({increment, Command({"SETRANGE", "long", "5000", "x"})});

  ASSERT_TRUE(Replay(early));
  ASSERT_TRUE(Replay(late));
  EXPECT_EQ(restored_.Contents(kShard), source_.Contents(kShard));
  EXPECT_EQ(installs_, 1);

  ASSERT_TRUE(Replay(early));
  EXPECT_EQ(restored_.Contents(kShard), early_rows);
}

TEST_F(ReplayTest, AStateWithAPartOfTheNextEntryIsPastTheCut) {
  const RestorableCut cut = Log({Command({"INCR", "n"})});
  ASSERT_TRUE(Replay(cut));
  AppliedState applied = Applied(restored_);
  applied.next_entry_commands = 1;
  Put(kShard, kAppliedRowKey, EncodeAppliedState(applied));

  ASSERT_TRUE(Replay(cut));

  EXPECT_EQ(installs_, 2);
}

TEST_F(ReplayTest, ADifferentDigestFailsEveryAttempt) {
  Log({Command({"INCR", "n"})});
  history().mutable_spans()->rbegin()->set_digest(1);
  const RestorableCut cut = Log({Command({"INCR", "n"})});

  for (int attempt = 0; attempt < 2; ++attempt) {
    const Status replayed = Replay(cut);
    ASSERT_FALSE(replayed);
    EXPECT_THAT(replayed.error().message(), testing::HasSubstr("at entry 2"));
  }
}

TEST_F(ReplayTest, ABaseThatDiffersFromItsManifestIsNotInstalled) {
  history().mutable_bases(0)->set_digest(1);

  EXPECT_FALSE(Replay(Log({Command({"INCR", "n"})})));
  EXPECT_EQ(installs_, 0);
}

TEST_F(ReplayTest, FinishingDeliversDecisionsAbortsTheRestAndLetsNoTimePass) {
  const GroupId home(2);
  const TransactionId decided{.node = NodeId(1), .number = 1, .home = home};
  Lock(decided);
  Lock({.node = NodeId(1), .number = 2, .home = home});
  RestorableCut cut = Lock({.node = NodeId(1), .number = 3, .home = GroupId(9)});
  ASSERT_TRUE(Replay(cut));
  ASSERT_EQ(Applied(restored_).shard.locks.size(), 3U);
  v1::Decision decision;
  decision.add_writes()->set_shard(kShard.value());
  decision.mutable_writes(0)->add_flushed(0);
  Put(home, DecisionRowKey(decided), decision.SerializeAsString());
  cut.positions[home] = {};

  ASSERT_TRUE(FinishTransactions(cut, restored_));

  EXPECT_EQ(Applied(restored_).KeyCount(), 0U);
  EXPECT_THAT(Applied(restored_).shard.locks, testing::IsEmpty());
  EXPECT_EQ(Applied(restored_).clock, Applied(source_).clock);
}

TEST_F(ReplayTest, FinishingEndsAClockShift) {
  v1::ShardStep step;
  step.mutable_correct_clock()->set_number(1);
  step.mutable_correct_clock()->set_shift_ms(500);
  const RestorableCut cut = Log({Command({kShardStep, step.SerializeAsString()})});
  ASSERT_TRUE(Replay(cut));
  ASSERT_TRUE(Applied(restored_).clock_shift);

  ASSERT_TRUE(FinishTransactions(cut, restored_));

  EXPECT_FALSE(Applied(restored_).clock_shift);
}

}  // namespace
}  // namespace seshat
