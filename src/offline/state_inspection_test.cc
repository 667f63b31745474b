#include "seshat/offline/state_inspection.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>

#include "seshat/apply/data_command.h"
#include "seshat/cluster/system_state_machine.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/row_digest.h"
#include "seshat/replica/state_audit.h"
#include "test_node.h"

namespace seshat {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

constexpr UnixMillis kLater{1'800'000'000'000};

// A group's rows, in order.
class Rows : public StateView {
 public:
  // What a group has after these commands.
  explicit Rows(const std::vector<std::vector<std::string>>& commands = {}) {
    if (commands.empty()) return;
    TestLoop loop;
    MemoryStateStore store;
    TestGroup group(loop, store);
    for (const std::vector<std::string>& command : commands) {
      group.ApplyFromElsewhere(EncodedCommand(command));
    }
    const auto contents = store.Contents(kFirstDataGroup);
    rows.insert(contents.begin(), contents.end());
    applied = ReadAppliedState(store, kFirstDataGroup).value();
  }
  void PutApplied() { rows[std::string(kAppliedRowKey)] = EncodeAppliedState(applied); }

  Result<Lookup> Get(std::string_view, ReadTier) const override { return Lookup{}; }
  Status Scan(std::string_view, std::string_view,
              const std::function<bool(std::string_view, std::string_view)>& visit) const override {
    for (const auto& [key, value] : rows) visit(key, value);
    return {};
  }

  std::map<std::string, std::string> rows;
  AppliedState applied;
};

Rows SoundRows() {
  return Rows({{"SET", "a", "value"}, {"SET", "b", "value", "PXAT", std::to_string(kLater.value)}});
}

std::string RowOf(std::string_view key) {
  return ValueRowKey(RowKind::kValue, 0, key);
}

TEST(StateInspectionTest, SoundRowsAreCountedAndHaveNoProblem) {
  const Rows rows = SoundRows();

  const Result<InspectedState> state = InspectState(kFirstDataGroup, rows);

  ASSERT_TRUE(state);
  EXPECT_THAT(state->problems, IsEmpty());
  EXPECT_EQ(state->key_count, 2);
  EXPECT_EQ(state->digest, rows.applied.Digest());
  EXPECT_EQ(state->applied, rows.applied);
}

TEST(StateInspectionTest, GarbageIsNoKeyButNeitherADirectoryNorASnapshotMayLoseIt) {
  const Rows rows({{"MSET", "kept", "v", "flushed", "v"},
                   {"MOVE", "kept", "1"},
                   {"SETRANGE", "large", "5000000", "v"},
                   {"DEL", "large"},
                   {"FLUSHDB"}});
  ASSERT_EQ(rows.applied.garbage.ObjectCount(), 2U);

  EXPECT_THAT(InspectState(kFirstDataGroup, rows)->problems, IsEmpty());
  EXPECT_EQ(AuditView(AuditedRows::kData, rows).value().key_count, 1U);
  for (const auto& [key, value] : rows.rows) {
    if (!CountsForDigest(key)) continue;
    Rows damaged = rows;
    damaged.rows.erase(key);
    EXPECT_FALSE(InspectState(kFirstDataGroup, damaged)->problems.empty()) << PrintableKey(key);
    EXPECT_FALSE(AuditView(AuditedRows::kData, damaged)) << PrintableKey(key);
  }
}

TEST(StateInspectionTest, AGroupThatAppliedNothingIsSound) {
  const Result<InspectedState> state = InspectState(kFirstDataGroup, Rows());

  ASSERT_TRUE(state);
  EXPECT_THAT(state->problems, IsEmpty());
  EXPECT_EQ(state->applied, AppliedState{});
}

TEST(StateInspectionTest, ARowThatIsGoneShowsInCountAndDigest) {
  Rows rows = SoundRows();
  rows.rows.erase(RowOf("a"));

  const Result<InspectedState> state = InspectState(kFirstDataGroup, rows);

  EXPECT_THAT(state->problems,
              ElementsAre(HasSubstr("tells of 2 keys, there are 1"), HasSubstr("has the digest")));
}

TEST(StateInspectionTest, AnotherValueShowsInTheDigest) {
  Rows rows = SoundRows();
  rows.rows[RowOf("a")].back() = 'X';

  const Result<InspectedState> state = InspectState(kFirstDataGroup, rows);

  EXPECT_THAT(state->problems, ElementsAre(HasSubstr("has the digest")));
}

TEST(StateInspectionTest, ExpiryRowsMustBeThoseOfTheValues) {
  Rows rows = SoundRows();
  ASSERT_EQ(rows.rows.erase(ExpiryRowKey(0, kLater, "b")), 1);
  rows.rows[ExpiryRowKey(0, UnixMillis{7}, "b")] = "";

  const Result<InspectedState> state = InspectState(kFirstDataGroup, rows);

  EXPECT_THAT(state->problems, ElementsAre(HasSubstr("expiry rows")));
}

TEST(StateInspectionTest, ARowThatDoesNotDecodeIsNamed) {
  Rows rows = SoundRows();
  const std::string key = RowOf("a");
  rows.applied.databases[0].digest += HashRow(key, "\xff") - HashRow(key, rows.rows[key]);
  rows.rows[key] = "\xff";
  rows.PutApplied();

  const Result<InspectedState> state = InspectState(kFirstDataGroup, rows);

  EXPECT_THAT(state->problems, ElementsAre(HasSubstr(PrintableKey(key))));
}

TEST(StateInspectionTest, KeysWithoutTheRowAppliedAreAProblem) {
  Rows rows = SoundRows();
  rows.rows.erase(std::string(kAppliedRowKey));

  const Result<InspectedState> state = InspectState(kFirstDataGroup, rows);

  EXPECT_THAT(state->problems, testing::Contains(HasSubstr("row applied is missing")));
}

TEST(StateInspectionTest, ProblemsAreBoundedAndTheRestIsCounted) {
  Rows rows;
  for (int i = 0; i < 100; ++i) rows.rows[RowOf("key" + std::to_string(i))] = "\xff";
  rows.applied.databases[0].key_count = 100;
  rows.PutApplied();

  const Result<InspectedState> state = InspectState(kFirstDataGroup, rows);

  ASSERT_EQ(state->problems.size(), 21);
  EXPECT_THAT(state->problems.back(), HasSubstr("81 more of this kind"));
}

TEST(StateInspectionTest, ADamagedRowOfTheSystemGroupIsNamed) {
  Rows rows;
  rows.rows["membership"] = "\xff";
  rows.PutApplied();

  const Result<InspectedState> state = InspectState(kSystemGroup, rows);

  EXPECT_THAT(state->problems, ElementsAre(HasSubstr("row membership")));
}

TEST(StateInspectionTest, AClientsCommandHasItsNameAndKeys) {
  const Result<InspectedCommand> command =
      InspectCommand(kFirstDataGroup, EncodedCommand({"mset", "a", "1", "b", "2"}));

  ASSERT_TRUE(command);
  EXPECT_EQ(command->name, "MSET");
  EXPECT_THAT(command->keys, ElementsAre("a", "b"));
  EXPECT_THAT(command->arguments, ElementsAre("mset", "a", "1", "b", "2"));
}

TEST(StateInspectionTest, ATransactionHasTheKeysOfItsCommands) {
  const std::string commands[] = {EncodedCommand({"SET", "a", "1"}), EncodedCommand({"GET", "b"})};

  const Result<InspectedCommand> command =
      InspectCommand(kFirstDataGroup, EncodeTransaction({}, commands));

  ASSERT_TRUE(command);
  EXPECT_EQ(command->name, "EXEC");
  EXPECT_THAT(command->keys, ElementsAre("a", "b"));
}

TEST(StateInspectionTest, CommandsThatNoClientSentHaveTheirKind) {
  const ExpiringKey key{.key = "k", .expires_at = kLater, .revision = Revision(1)};
  const Result<InspectedCommand> expire =
      InspectCommand(kFirstDataGroup, EncodeExpireKeys({&key, 1}));
  const Result<InspectedCommand> report = InspectCommand(kSystemGroup, EncodeReportState({}));

  EXPECT_EQ(expire->name, "(expire)");
  EXPECT_THAT(expire->keys, ElementsAre("k"));
  EXPECT_EQ(InspectCommand(kFirstDataGroup, EncodeMarkState())->name, "(mark)");
  EXPECT_EQ(report->name, "(report)");
  const std::pair<std::string, std::string> system_commands[] = {
      {"(bootstrap)", EncodeBootstrapCluster(InitialClusterState("c", {}, {}))},
      {"(register)", EncodeRegisterNode({})},
      {"(add)", EncodeAddNode({})},
      {"(remove)", EncodeRemoveNode(NodeId(1))},
      {"(place)", EncodePlaceReplicas({})},
      {"(forget)", EncodeForgetNode(NodeId(1))}};
  for (const auto& [name, command] : system_commands) {
    const Result<InspectedCommand> inspected = InspectCommand(kSystemGroup, command);
    ASSERT_TRUE(inspected) << name << ": " << inspected.error().message();
    EXPECT_EQ(inspected->name, name);
  }
  EXPECT_FALSE(InspectCommand(kSystemGroup, "\xff"));
  EXPECT_FALSE(InspectCommand(kFirstDataGroup, "\xff"));
}

}  // namespace
}  // namespace seshat
