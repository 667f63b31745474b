// What the executor makes of log entries and reads, and of what can be wrong with them.
#include "seshat/apply/executor.h"

#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "seshat/apply/data_command_table.h"
#include "seshat/keyspace/expiry_index.h"
#include "seshat/keyspace/key_layout.h"
#include "test_shard.h"

namespace seshat {
namespace {

using Call = std::vector<std::string_view>;

StateBatch RowsOf(std::vector<StateOp> ops) {
  StateBatch batch;
  batch.ops = std::move(ops);
  return batch;
}

TEST(ApplyTest, ACommandThatIsNotKnownStopsTheReplica) {
  TestShard shard;
  const std::unique_ptr<RowSource> source = MakeStoreRows(shard.store(), kTestGroup);
  Keyspace rows(*source);
  DataCommand scratch;

  const Result<Reply> reply =
      ApplyDataCommand(EncodeClientCommand(0, Call{"FUTURE", "k"}), rows, {}, scratch);

  ASSERT_FALSE(reply.has_value());
  EXPECT_EQ(reply.error().code(), ErrorCode::kFailedPrecondition);
  EXPECT_EQ(reply.error().message(),
            "the log holds the command \"FUTURE\", which this node does not know: it was written "
            "by a newer Seshat");
}

TEST(ApplyTest, WhatIsWrongWithACommandIsItsReply) {
  TestShard shard;
  shard.limits = {.key_bytes_max = 3, .value_bytes_max = 5};
  const auto apply = [&](const Call& call) {
    return shard.Apply(EncodeClientCommand(0, call)).text;
  };

  EXPECT_EQ(apply({"SET", "long", "v"}), "ERR key of 4 bytes exceeds the limit of 3 bytes");
  EXPECT_EQ(apply({"SET", "k", "123456"}), "ERR value of 6 bytes exceeds the limit of 5 bytes");
  EXPECT_EQ(apply({"SET", "k", "v", "EX"}), "ERR syntax error");
  EXPECT_EQ(apply({"SET", "k"}), "ERR wrong number of arguments for 'set' command");
  EXPECT_EQ(shard.applied().KeyCount(), 0U);
}

TEST(ApplyTest, AnExpiryEventRemovesOnlyTheLifetimeAndRevisionThatItNames) {
  TestShard shard;
  shard.RunLine("SET k v PX 100");
  const ExpiringKey old{.key = "k",
                        .expires_at = UnixMillis{shard.now.value + 100},
                        .revision = shard.applied().revision};
  shard.RunLine("APPEND k w");
  ExpiringKey current = old;
  current.revision = shard.applied().revision;
  ExpiringKey other_time = current;
  ++other_time.expires_at.value;
  const auto expire = [&](const std::vector<ExpiringKey>& keys) {
    return shard.Apply(EncodeExpireKeys(keys)).integer;
  };

  EXPECT_EQ(expire({current}), 0);  // not due yet
  shard.now.value += 100;
  EXPECT_EQ(expire({old, other_time, {.key = "missing"}}), 0);
  EXPECT_EQ(expire({current}), 1);
  EXPECT_EQ(expire({current}), 0);
}

class ReadTest : public testing::Test {
 protected:
  Result<ReadOutcome> TryToRead(const Call& call, ReadableRows rows) {
    rows.group = kTestGroup;
    return ExecuteRead(*DataCommandTable().Find(call[0]), call, rows, {.read_time = shard_.now},
                       budget_);
  }
  ReadOutcome Read(const Call& call, ReadTier tier = ReadTier::kAnywhere) {
    return TryToRead(call, {.store = &shard_.store(), .tier = tier}).value();
  }

  ReplyBudget budget_{.bytes_max = 1000};
  TestShard shard_;
};

TEST_F(ReadTest, RowsThatAreNotInMemoryMakeItWaitUnlessItMayBlock) {
  shard_.RunLine("SET k v");
  shard_.store().SetCold(true);

  for (const Call& call : {Call{"GET", "k"}, {"MGET", "k", "l"}, {"DBSIZE"}, {"KEYS", "*"}}) {
    EXPECT_EQ(Read(call, ReadTier::kMemory).kind, ReadOutcome::Kind::kWouldBlock) << call[0];
    EXPECT_EQ(Read(call).kind, ReadOutcome::Kind::kReply) << call[0];
  }
}

TEST_F(ReadTest, AKeyThatIsDueIsNamedForItsExpiry) {
  shard_.RunLine("SET k v PX 10");
  shard_.now.value += 10;

  for (std::string_view name : {"GET", "EXISTS", "STRLEN", "PTTL", "TYPE", "MGET", "WATCH"}) {
    const ReadOutcome outcome = Read({name, "k"});
    EXPECT_EQ(outcome.kind, ReadOutcome::Kind::kKeyDue) << name;
    EXPECT_EQ(outcome.due, (DueKey{.key = "k", .expires_at = shard_.now, .revision = Revision(1)}));
  }
}

TEST_F(ReadTest, WhatHasToWriteGoesThroughTheLog) {
  EXPECT_EQ(Read({"WATCH", "absent"}).kind, ReadOutcome::Kind::kNeedsLog);
}

// Writes just before a view is taken.
// Threads: owned by its test.
class BusyStore final : public StateStore {
 public:
  BusyStore(const StateStore& store, std::function<void()> write)
      : store_(store), write_(std::move(write)) {}

  Result<Lookup> Get(GroupId group, std::string_view key, ReadTier tier) const override {
    return store_.Get(group, key, tier);
  }
  Result<std::unique_ptr<StateView>> View(GroupId group) const override {
    write_();
    return store_.View(group);
  }
  void Write(GroupId /*group*/, StateBatch /*batch*/) override {}

 private:
  const StateStore& store_;
  const std::function<void()> write_;
};

TEST_F(ReadTest, ManyKeysAreOfOneMoment) {
  shard_.RunLine("MSET a 1 b 1");
  const BusyStore store(shard_.store(), [&] { shard_.RunLine("MSET a 2 b 2"); });
  const auto view = shard_.store().View(kTestGroup).value();
  const Call call = {"MGET", "a", "b"};

  EXPECT_EQ(TryToRead(call, {.store = &store, .tier = ReadTier::kAnywhere})->reply,
            Reply::Array({Reply::Bulk("2"), Reply::Bulk("2")}));
  EXPECT_EQ(TryToRead(call, {.tier = ReadTier::kAnywhere, .view = view.get()})->reply,
            Reply::Array({Reply::Bulk("1"), Reply::Bulk("1")}));
}

TEST_F(ReadTest, ItsTimeIsNotEarlierThanItsRows) {
  shard_.RunLine("SET brief v PX 10");
  const UnixMillis granted_at = shard_.now;
  ReadHints hints;
  hints.Reopen(shard_.applied());
  const BusyStore store(shard_.store(), [&] {
    shard_.now.value = granted_at.value + 10;
    shard_.RunLine("SET later v PX 100");
    hints.BeforeWrite(shard_.applied());
  });
  const auto read = [&](const Call& call, const ReadHints* its_hints) {
    return ExecuteRead(*DataCommandTable().Find(call[0]), call,
                       {.store = &store, .group = kTestGroup},
                       {.read_time = granted_at, .hints = its_hints}, budget_)
        .value();
  };

  for (const ReadHints* const given : {&hints, &hints, static_cast<ReadHints*>(nullptr)}) {
    EXPECT_EQ(read({"MGET", "brief", "later"}, given).kind, ReadOutcome::Kind::kKeyDue);
    EXPECT_EQ(read({"PTTL", "later"}, given).reply, Reply::Integer(100));
  }
}

TEST_F(ReadTest, GetGivesTheSameWithAndWithoutHints) {
  shard_.RunLine("SET plain value");
  shard_.RunLine("SET lasting value PX 1000");
  shard_.RunLine("SET due value PX 10");
  shard_.RunLine("SETRANGE paged 70000 x");
  shard_.RunLine("SETRANGE large 60000 x");
  shard_.RunLine("RPUSH list value");
  ReadHints hints;
  hints.Reopen(shard_.applied());
  const auto read = [&](const char* key, const ReadHints* its_hints, std::size_t bytes_max) {
    KeyLookups lookups;
    ReplyBudget budget{.bytes_max = bytes_max};
    const ReadOptions options{
        .read_time = {shard_.now.value + 10}, .lookups = &lookups, .hints = its_hints};
    const ReadOutcome outcome =
        ExecuteRead(*DataCommandTable().Find("get"), Call{"GET", key},
                    {.store = &shard_.store(), .group = kTestGroup}, options, budget)
            .value();
    return std::tuple(outcome.kind, outcome.reply, budget.bytes, lookups.hits.load(),
                      lookups.misses.load());
  };

  for (const char* const key : {"plain", "lasting", "due", "paged", "large", "list", "absent"}) {
    for (const std::size_t bytes_max : {4, 5, 1 << 20}) {
      EXPECT_TRUE(read(key, &hints, bytes_max) == read(key, nullptr, bytes_max)) << key;
    }
  }
}

TEST_F(ReadTest, RepliesShareABudget) {
  shard_.RunLine("MSET a 12345 b 12345");
  budget_ = {.bytes_max = 15};
  EXPECT_FALSE(Read({"MGET", "a", "b"}).reply.IsError());

  EXPECT_EQ(Read({"MGET", "a", "b"}).reply,
            Reply::Error("ERR the reply, with those sent along with it, would have more than 15 "
                         "bytes (limits.client_output_hard_bytes_max)"));
  EXPECT_EQ(Read({"GET", "a"}).reply, Reply::Bulk("12345"));
  EXPECT_TRUE(Read({"GET", "b"}).reply.IsError());
  EXPECT_EQ(Read({"EXISTS", "a", "b"}).reply, Reply::Integer(2));
}

TEST_F(ReadTest, ErrorsOfTheStoreComeUp) {
  shard_.store().Write(kTestGroup, RowsOf({{ValueRowKey(RowKind::kValue, 0, "k"), "damaged"}}));
  EXPECT_EQ(TryToRead({"GET", "k"}, {.store = &shard_.store()}).error().message(),
            "row \\x01\\x00\\x1d\\xcdO\\xda\\x88\\x1dk does not decode");

  shard_.store().FailReads(Error(ErrorCode::kCorruption, "bad block"));
  for (const Call& call : {Call{"GET", "k"}, {"MGET", "a", "b"}, {"DBSIZE"}}) {
    EXPECT_EQ(TryToRead(call, {.store = &shard_.store()}).error().message(), "bad block");
  }
}

TEST(ExpiryIndexTest, KeysAreCollectedInOrderOfTimeUpToTheLimit) {
  TestShard shard;
  for (int i : {3, 1, 2, 9}) {
    shard.RunLine("SET " + std::to_string(i) + " v PX " + std::to_string(i));
  }
  const auto view = shard.store().View(kTestGroup).value();
  const auto at = [&](int ms) { return UnixMillis{shard.now.value + ms}; };
  const auto collect = [&](RowRange& range, std::size_t rows_max) {
    const DueKeys due = CollectDueKeys(*view, range, rows_max).value();
    range.first = due.end;
    std::string keys;
    for (const DueKey& key : due.keys) keys += key.key;
    return keys;
  };
  RowRange early = ExpiryRanges(*view, {}, at(3)).value().at(0);
  RowRange late = ExpiryRanges(*view, at(2), at(9)).value().at(0);

  EXPECT_EQ(collect(early, 2), "12");
  EXPECT_EQ(collect(early, 2), "3");
  EXPECT_EQ(early.first, early.end);
  EXPECT_EQ(collect(late, 3), "239");
  EXPECT_EQ(NextExpiry(*view, {}).value(), at(1));
  EXPECT_EQ(NextExpiry(*view, at(4), at(20)).value(), at(9));
  EXPECT_EQ(NextExpiry(*view, at(4), at(6)).value(), at(6));
}

TEST(ExpiryIndexTest, AnIndexThatDisagreesWithTheDataIsCorruption) {
  TestShard shard;
  const std::string row_key = ExpiryRowKey(0, UnixMillis{5}, "k");
  shard.store().Write(kTestGroup, RowsOf({{row_key, ""}}));
  const auto collect = [&] {
    const auto view = shard.store().View(kTestGroup).value();
    return CollectDueKeys(*view, {row_key, PrefixEnd(row_key)}, 10);
  };

  EXPECT_EQ(collect().error().code(), ErrorCode::kCorruption);
  shard.RunLine("SET k v PX 100");
  EXPECT_EQ(collect().error().code(), ErrorCode::kCorruption);
}

}  // namespace
}  // namespace seshat
