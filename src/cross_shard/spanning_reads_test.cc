// Reads across shards: what their validation must notice.
#include <gtest/gtest.h>

#include "seshat/cross_shard/waiting_task.h"
#include "seshat/ports/read_ahead.h"
#include "shards_fixture.h"

namespace seshat {
namespace {

class SpanningReadsTest : public ShardsTest {
 protected:
  // Sends a read that then waits for the read index of shard 3, which has the key "a".
  void BeginRead(const std::vector<Words>& commands) {
    groups_[2]->has_lease = false;
    groups_[2]->grants_at_once = false;
    ASSERT_EQ(client_.Pipeline(commands), "");
  }
  std::string EndRead() {
    groups_[2]->grants_at_once = true;
    groups_[2]->GrantReads();
    Pass(1);
    return client_.Received();
  }
  void Apply(std::uint64_t shard, const Words& command) {
    groups_[shard - 1]->ApplyFromElsewhere(EncodedCommand(command));
  }
  std::size_t Proposals() const {
    return groups_[0]->batches + groups_[1]->batches + groups_[2]->batches;
  }
};

TEST_F(SpanningReadsTest, TheyWriteNoLog) {
  client_.Run({"MSET", "a", "1", "b", "2", "c", "3"});
  Pass(1000);
  const std::size_t before = Proposals();

  EXPECT_EQ(client_.Run({"MGET", "a", "b", "x"}), "*3\r\n$1\r\n1\r\n$1\r\n2\r\n$-1\r\n");
  EXPECT_EQ(client_.Pipeline({{"MULTI"}, {"EXISTS", "a", "c"}, {"STRLEN", "b"}, {"EXEC"}}),
            "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:2\r\n:1\r\n");
  EXPECT_EQ(Proposals(), before);
}

TEST_F(SpanningReadsTest, InterleavedTasksKeepTheirOwnReadAheadHooks) {
  const ShardCalls calls(node_.service().subsystems().routing,
                         std::make_shared<IoLane>(node_.loop, node_.loop, 1));
  const DiskWait wait{.store = *calls.env().ports.store};
  std::string called;
  const DiskWaitHook of_thread([&](const DiskWait& /*wait*/) { called += 't'; });
  std::vector<Future<CallStatus>> tasks;
  for (const char name : {'a', 'b'}) {
    tasks.push_back(WaitingTask::Run(calls, {}, [&, name](WaitingTask& task) {
      const DiskWaitHook own([&](const DiskWait& /*wait*/) { called += name; });
      CallStatus status = task.Await<void>([&] { return calls.CatchUp(kFirstDataGroup); });
      DiskWaitHook::Notify(wait);
      return status;
    }));
  }

  Pass(1);
  DiskWaitHook::Notify(wait);

  EXPECT_EQ(called, "abt");
}

TEST_F(SpanningReadsTest, APipelineAsksEachShardOnce) {
  for (const auto& group : groups_) group->has_lease = group->grants_at_once = false;
  std::vector<Words> pipeline;
  std::string replies;
  for (int i = 0; i < 30; ++i) {
    pipeline.insert(pipeline.end(), {{"GET", "a"}, {"PING"}, {"EXISTS", "c"}});
    replies += "$-1\r\n+PONG\r\n:0\r\n";
  }
  EXPECT_EQ(client_.Pipeline(pipeline), "");

  for (const auto& group : groups_) group->GrantReads();
  Pass(1);

  EXPECT_EQ(client_.Received(), replies);
}

TEST_F(SpanningReadsTest, AChangeBeforeTheValidationRepeatsTheRead) {
  BeginRead({{"MGET", "a", "b"}});
  Apply(3, {"SET", "a", "1"});

  EXPECT_EQ(EndRead(), "*2\r\n$1\r\n1\r\n$-1\r\n");
}

TEST_F(SpanningReadsTest, AKeyThatCameAndWentIsAChange) {
  BeginRead({{"MGET", "a", "b"}});
  groups_[2]->ApplyFromElsewhere(EncodeTransaction(
      {}, std::vector{EncodedCommand({"SET", "a", "1"}), EncodedCommand({"DEL", "a"})}));

  groups_[2]->GrantReads();
  Pass(1);

  EXPECT_EQ(client_.Received(), "");
  EXPECT_EQ(EndRead(), "*2\r\n$-1\r\n$-1\r\n");
}

TEST_F(SpanningReadsTest, AWatchedKeyThatIsAbsentAbortsOnlyIfItHasChanged) {
  const std::vector<Words> across = {{"MULTI"}, {"GET", "b"}, {"EXEC"}};
  client_.Run({"WATCH", "a"});
  EXPECT_EQ(client_.Pipeline(across), "+OK\r\n+QUEUED\r\n*1\r\n$-1\r\n");

  client_.Run({"WATCH", "a"});
  EXPECT_EQ(client_.Pipeline({{"MULTI"}, {"GET", "a"}, {"EXEC"}, {"GET", "b"}}),
            "+OK\r\n+QUEUED\r\n*1\r\n$-1\r\n$-1\r\n");

  client_.Run({"WATCH", "a"});
  other_.Pipeline({{"SET", "a", "1"}, {"DEL", "a"}});
  EXPECT_EQ(client_.Pipeline(across), "+OK\r\n+QUEUED\r\n*-1\r\n");
}

TEST_F(SpanningReadsTest, FlushAndSwapAreChanges) {
  for (const Words& change : {Words{"FLUSHDB"}, Words{"SWAPDB", "0", "1"}}) {
    groups_[2]->grants_at_once = true;
    other_.Run({"SET", "a", "1"});
    BeginRead({{"EXISTS", "a", "b"}});

    groups_[2]->grants_at_once = true;
    other_.Run(change);

    EXPECT_EQ(client_.Received(), ":0\r\n") << change[0];
  }
}

TEST_F(SpanningReadsTest, AKeyThatIsDueAtTheValidationIsNotReturned) {
  client_.Run({"SET", "a", "1", "PX", "10"});
  groups_[2]->applies_at_once = false;  // so that its expiration is not logged
  BeginRead({{"EXISTS", "a", "b"}});
  Pass(20);

  EXPECT_EQ(EndRead(), "");
  groups_[2]->applies_at_once = true;
  groups_[2]->ApplyAll();
  Pass(1);

  EXPECT_EQ(client_.Received(), ":0\r\n");
}

TEST_F(SpanningReadsTest, AClockAheadOfTheLeadersRepeatsTheReadOfATtl) {
  client_.Run({"SET", "a", "1", "EX", "100"});
  BeginRead({{"EXISTS", "a", "b"}});
  TestGroup& group = *groups_[2];

  for (auto& grant : std::exchange(group.reads, {})) {
    grant(ReadPermit{UnixMillis{group.CurrentStamp().value - 30'000}, group.AppliedIndex()});
  }
  Pass(1);

  EXPECT_EQ(client_.Received(), "");
  EXPECT_EQ(EndRead(), ":1\r\n");
}

TEST_F(SpanningReadsTest, AFieldThatIsDueAtTheValidationIsNotReturned) {
  client_.Run({"HSETEX", "a", "PX", "10", "FIELDS", "1", "f", "v"});
  groups_[2]->applies_at_once = false;  // so that its expiration is not logged
  BeginRead({{"EXISTS", "a", "b"}});
  Pass(20);

  EXPECT_EQ(EndRead(), "");
  groups_[2]->applies_at_once = true;
  groups_[2]->ApplyAll();
  Pass(1);

  EXPECT_EQ(client_.Received(), ":0\r\n");
}

TEST_F(SpanningReadsTest, TheyWaitForADecidedTransaction) {
  client_.Run({"SET", "a", "1"});
  Lock(2, "c", lost_);
  Lock(3, "a", lost_);
  DecideToDeleteA(lost_);

  EXPECT_EQ(client_.Run({"EXISTS", "a", "b"}), "");
  Pass(500);

  EXPECT_EQ(client_.Received(), ":0\r\n");
}

TEST_F(SpanningReadsTest, KeysThatKeepChangingAreReadUnderLocks) {
  BeginRead({{"EXISTS", "a", "b"}});
  std::string reply;
  for (int i = 0; i < 10 && reply.empty(); ++i) {
    Apply(3, {"INCR", "a"});
    groups_[2]->GrantReads();
    Pass(1);
    reply = client_.Received();
  }

  EXPECT_EQ(reply, ":1\r\n");
}

TEST_F(SpanningReadsTest, AShardWithoutAQuorumFailsOnlyItsOwnReads) {
  client_.Run({"SET", "c", "1"});
  BeginRead({{"GET", "a"}, {"GET", "c"}});
  EXPECT_EQ(other_.Run({"INCR", "c"}), ":2\r\n");

  Pass(5000);
  groups_[2]->RefuseReads(Error(ErrorCode::kUnavailable, "no quorum"));
  Pass(20);

  EXPECT_EQ(client_.Received(), "-CLUSTERDOWN no quorum\r\n$1\r\n2\r\n");
}

TEST_F(SpanningReadsTest, AReadOfOneKeyWaitsOnlyForTheLockThatItMeets) {
  client_.Run({"SET", "a", "1"});
  Lock(3, "a", lost_);
  Lock(3, "a", {NodeId(1), 99, 2, GroupId(2)});
  EXPECT_EQ(client_.Run({"GET", "a"}), "");

  v1::ShardStep unlock = StepOf(lost_);
  unlock.mutable_finish();
  Step(3, unlock);
  Pass(1);

  EXPECT_EQ(client_.Received(), "$1\r\n1\r\n");
}

// Another client holds the clients' whole share, and has the turn.
class ReadsWithoutMemoryTest : public ShardsTest {
 protected:
  static constexpr std::size_t kMiB = 1 << 20;
  const std::vector<Words> large_reads_ = {
      {"MGET", "a", "b"}, {"KEYS", "*"}, {"SCAN", "0", "COUNT", "10000"}};

  void SetUp() override {
    ShardsTest::SetUp();
    client_.Run({"MSET", "a", std::string(2 * kMiB, 'v'), "b", "1", "c", "2"});
    for (int i = 0; i < 1500; ++i) {
      client_.Run({"SET", std::to_string(i) + std::string(1000, 'k'), ""});
    }
    node_.memory->SetLimits(800 * kMiB, 100 * kMiB);
  }
  void FillAccount() {
    charge_.Set(100 * kMiB);
    ASSERT_TRUE(holder_.Admit(10 * kMiB));
  }
  std::size_t ChargedForReads() const {
    return node_.memory->GetStatistics().usage[MemoryUse::kReads];
  }

  ClientMemory holder_{node_.memory};
  MemoryCharge charge_{&holder_, MemoryUse::kOutput};
};

TEST_F(ReadsWithoutMemoryTest, LargeOnesWaitForRoomWithoutHoldingAny) {
  for (const Words& read : large_reads_) {
    const std::string expected = client_.Run(read);
    FillAccount();

    ASSERT_EQ(client_.Run(read).size(), 0U) << read[0];
    Pass(100);
    EXPECT_EQ(ChargedForReads(), 0U) << read[0];
    EXPECT_EQ(other_.Run({"MGET", "b", "c"}), "*2\r\n$1\r\n1\r\n$1\r\n2\r\n");
    EXPECT_EQ(other_.Run({"KEYS", "b"}), "*1\r\n$1\r\nb\r\n");
    charge_.Set(0);
    Pass(20);

    EXPECT_TRUE(client_.Received() == expected) << read[0];
    EXPECT_EQ(ChargedForReads(), 0U) << read[0];
  }
}

TEST_F(ReadsWithoutMemoryTest, TheyFailAtTheirTimeout) {
  FillAccount();
  for (const Words& read : large_reads_) {
    ASSERT_EQ(client_.Run(read).size(), 0U) << read[0];

    Pass(60'000);

    EXPECT_TRUE(client_.Received().starts_with("-OOM no room for a reply of ")) << read[0];
  }
}

TEST_F(ReadsWithoutMemoryTest, AReplyIsChargedWhileItAwaitsItsValidation) {
  groups_[2]->has_lease = groups_[2]->grants_at_once = false;

  ASSERT_EQ(client_.Run({"MGET", "a", "b"}).size(), 0U);

  EXPECT_GE(ChargedForReads(), 2 * kMiB);
}

}  // namespace
}  // namespace seshat
