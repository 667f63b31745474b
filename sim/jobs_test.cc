// The checks of jobs: that they accept what an application may see, and nothing else.
#include <chrono>
#include <string>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "job_ledger.h"
#include "job_story.h"
#include "network.h"

namespace seshat {
namespace {

using testing::HasSubstr;
using testing::Optional;

struct JobLedgerTest : testing::Test {
  JobNumber Push(const std::string& queue) {
    const JobNumber job = ledger.Add(queue, 100);
    ledger.OnAcknowledged(job);
    return job;
  }

  JobLedger ledger;
};

TEST_F(JobLedgerTest, AnAcknowledgedJobMustBeFoundExactlyOnce) {
  const std::string text = ledger.TextOf(Push("a"));
  ledger.Add("a", 100);  // its push has no reply

  EXPECT_THAT(ledger.FindLoss(), Optional(HasSubstr("lost")));
  EXPECT_EQ(ledger.OnFound(text), std::nullopt);
  EXPECT_EQ(ledger.FindLoss(), std::nullopt);
  EXPECT_THAT(ledger.OnFound(text), Optional(HasSubstr("twice")));
}

TEST_F(JobLedgerTest, AJobMustArriveWhole) {
  const std::string text = ledger.TextOf(Push("a"));

  EXPECT_THAT(ledger.OnFound(text.substr(0, 99)), Optional(HasSubstr("nobody pushed")));
  EXPECT_THAT(ledger.OnFound("other"), Optional(HasSubstr("nobody pushed")));
}

TEST_F(JobLedgerTest, ARefusedJobMustNotBeFoundBeforeOrAfterTheRefusal) {
  const JobNumber early = ledger.Add("a", 100);
  const JobNumber late = ledger.Add("a", 100);

  EXPECT_EQ(ledger.OnFound(ledger.TextOf(early)), std::nullopt);
  EXPECT_THAT(ledger.OnRefused(early), Optional(HasSubstr("refused")));
  EXPECT_EQ(ledger.OnRefused(late), std::nullopt);
  EXPECT_THAT(ledger.OnFound(ledger.TextOf(late)), Optional(HasSubstr("refused")));
}

TEST_F(JobLedgerTest, AnUnansweredTakeExcusesOnlyWhatItAskedFor) {
  Push("a");
  Push("a");
  ledger.Excuse({"b"}, 5);
  ledger.Excuse({"a"}, 1);
  EXPECT_NE(ledger.FindLoss(), std::nullopt);

  ledger.Excuse({"a"}, 1);

  EXPECT_EQ(ledger.FindLoss(), std::nullopt);
}

TEST_F(JobLedgerTest, ATakeFromSeveralQueuesExcusesTheJobThatNoOtherDoes) {
  Push("a");
  Push("b");
  ledger.Excuse({"a", "b"}, 1);
  EXPECT_NE(ledger.FindLoss(), std::nullopt);

  ledger.Excuse({"a"}, 1);

  EXPECT_EQ(ledger.FindLoss(), std::nullopt);
}

struct JobStoryTest : testing::Test {
  // Answers all commands under way alike, and returns the first complaint.
  std::optional<std::string> Answer(const Reply& reply, JobExcuse excuse) {
    std::optional<std::string> wrong;
    while (!wrong && worker.IsAwaitingReply()) wrong = worker.OnReply(reply, excuse);
    return wrong;
  }
  std::vector<CommandText> Send() {
    return worker.NextCommands(random, {.job_bytes_max = 1000, .pipeline_max = 4});
  }
  std::vector<CommandText> SendNumbered() {
    for (;;) {
      std::vector<CommandText> commands = Send();
      const bool names_id = commands.front().front() == "CLIENT";
      if (names_id && commands.size() > 1) return commands;
      Answer(names_id ? Reply::Integer(7) : Reply::NullArray(), JobExcuse::kNone);
    }
  }

  const Reply unknown = Reply::Error("UNKNOWN outcome: for a reason");
  Random random{1};
  JobLedger ledger;
  JobQueues queues{false};
  JobStory worker{ledger, queues, /*is_producer=*/false};
};

TEST_F(JobStoryTest, AnUnknownOutcomeNeedsAnExcuse) {
  Send();
  EXPECT_EQ(Answer(unknown, JobExcuse::kOutage), std::nullopt);
  Send();
  EXPECT_THAT(Answer(unknown, JobExcuse::kNone), Optional(HasSubstr("UNKNOWN")));
}

TEST_F(JobStoryTest, ANumberedTakeIsRepeatedAndExcusesNothing) {
  for (std::size_t place = 0; place < JobQueues::kCount; ++place)
    ledger.OnAcknowledged(ledger.Add(queues.name(place), 100));
  const std::vector<CommandText> commands = SendNumbered();

  worker.GiveUp();
  EXPECT_EQ(Send(), commands);
  Answer(unknown, JobExcuse::kOutage);
  EXPECT_EQ(Send(), commands);
  Answer(Reply::NullArray(), JobExcuse::kNone);

  EXPECT_FALSE(worker.MustRetry());
  EXPECT_THAT(ledger.FindLoss(), Optional(HasSubstr("job 0")));
}

// Node 2 has just heard a beacon of node 1.
struct SimHearingTest : testing::Test {
  SimHearingTest() {
    network.Attach(NodeId(1), {});
    network.Attach(NodeId(2), {});
    network.SendBeacon(NodeId(1));
  }
  bool HearsAfter(int ms) {
    scheduler.RunUntil(scheduler.now() + std::chrono::milliseconds(ms));
    return network.Hears(NodeId(2), NodeId(1));
  }

  SimScheduler scheduler{1, false};
  SimNetwork network{scheduler};
};

TEST_F(SimHearingTest, ASilentNodeIsHeardFor250Milliseconds) {
  EXPECT_TRUE(HearsAfter(249));
  EXPECT_FALSE(HearsAfter(2));
  network.SendBeacon(NodeId(1));
  EXPECT_TRUE(HearsAfter(1));
}

TEST_F(SimHearingTest, AClosedLinkIsNoticedAtOnce) {
  ASSERT_TRUE(HearsAfter(1));

  network.Detach(NodeId(1));
  network.CloseLinks(NodeId(1));

  EXPECT_FALSE(HearsAfter(1));
}

TEST_F(SimHearingTest, ARestartedNodeIsHeardOnlyAfterASecond) {
  ASSERT_TRUE(HearsAfter(1));

  network.Detach(NodeId(1));
  network.Attach(NodeId(1), {});

  for (int beacon = 1; beacon <= 6; ++beacon) {
    network.SendBeacon(NodeId(1));
    EXPECT_EQ(HearsAfter(200), beacon == 6);
  }
}

}  // namespace
}  // namespace seshat
