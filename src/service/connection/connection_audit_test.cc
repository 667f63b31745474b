#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <string>
#include <utility>
#include <vector>

#include "test_node.h"

namespace seshat {
namespace {

using testing::ElementsAre;

class ConnectionAuditTest : public testing::Test {
 protected:
  // The events since the last call.
  std::vector<std::string> Audited() {
    constexpr const char* kOutcomes[] = {"ok", "denied", "failed", "unknown"};
    std::vector<std::string> lines;
    for (const AuditEvent& event : std::exchange(node_.auditor.events, {})) {
      if (event.outcome == AuditOutcome::kStarted) continue;
      lines.push_back(fmt::format("{} {} {} [{}] {}", event.user, event.via, event.action,
                                  event.object, kOutcomes[static_cast<int>(event.outcome)]));
    }
    return lines;
  }
  void LogInWithoutFlushAll() {
    client_.Run({"ACL", "SETUSER", "bob", "on", ">pw", "~*", "+@all", "-flushall"});
    ASSERT_EQ(client_.Run({"AUTH", "bob", "pw"}), "+OK\r\n");
    EXPECT_THAT(Audited(),
                ElementsAre("default resp acl setuser [bob on >... ~* +@all -flushall] ok"));
  }

  TestNode node_;
  TestClient client_{node_};
};

TEST_F(ConnectionAuditTest, EachCommandOfAPipelineGetsItsOwnOutcomeOnce) {
  client_.Pipeline({{"CLIENT", "REPLY", "OFF"},
                    {"SET", "k", "v"},
                    {"NOSUCH"},
                    {"SWAPDB", "0", "secret"},
                    {"CONFIG", "SET", "TIMEOUT", "5"},
                    {"GET", "k"},
                    {"SWAPDB", "0", "1"}});

  EXPECT_THAT(Audited(),
              ElementsAre("default resp swapdb [] failed", "default resp config set [timeout] ok",
                          "default resp swapdb [databases 0 and 1] ok"));
}

TEST_F(ConnectionAuditTest, QueuedCommandsAreAuditedAtExec) {
  client_.Pipeline({{"MULTI"}, {"FLUSHALL"}, {"DISCARD"}});
  client_.Pipeline({{"MULTI"}, {"SELECT", "3"}, {"FLUSHDB"}, {"FLUSHALL", "x"}});
  EXPECT_THAT(Audited(), testing::IsEmpty());

  client_.Run({"EXEC"});

  EXPECT_THAT(Audited(), ElementsAre("default multi flushdb [database 3] ok",
                                     "default multi flushall [] failed"));
}

TEST_F(ConnectionAuditTest, ATransactionThatDoesNotRunHasNoSuccess) {
  LogInWithoutFlushAll();

  client_.Pipeline({{"MULTI"}, {"FLUSHDB"}, {"FLUSHALL"}, {"SWAPDB", "0", "1"}, {"EXEC"}});
  EXPECT_THAT(Audited(), ElementsAre("bob multi flushall [] denied",
                                     "bob multi swapdb [databases 0 and 1] failed",
                                     "bob multi flushdb [database 0] failed"));

  client_.Pipeline({{"WATCH", "k"}, {"SET", "k", "v"}, {"MULTI"}, {"FLUSHDB"}, {"EXEC"}});
  EXPECT_THAT(Audited(), ElementsAre("bob multi flushdb [database 0] failed"));
}

TEST_F(ConnectionAuditTest, TheCallsOfAScriptAreThoseOfItsClient) {
  LogInWithoutFlushAll();

  client_.Run(
      {"EVAL", "redis.call('select', 2) redis.call('flushdb') redis.call('flushall')", "0"});

  EXPECT_THAT(Audited(),
              ElementsAre("bob script flushdb [database 2] ok", "bob script flushall [] denied"));
}

TEST_F(ConnectionAuditTest, AScriptWhoseLeaderIsLostIsUnknownOnlyIfItMayFlush) {
  client_.Run({"ACL", "SETUSER", "app", "on", ">pw", "~*", "+@all", "-@dangerous"});
  TestClient restricted(node_);
  TestClient reader(node_);
  ASSERT_EQ(restricted.Run({"AUTH", "app", "pw"}), "+OK\r\n");
  Audited();
  node_.group->applies_at_once = false;
  client_.Run({"EVAL", "redis.call('flushall')", "0"});
  restricted.Run({"EVAL", "redis.call('flushall')", "0"});
  reader.Run({"EVAL_RO", "redis.call('flushall')", "0"});

  node_.group->FailAll(/*outcome_known=*/false, kNoNode);
  node_.loop.Advance(std::chrono::minutes(1));

  EXPECT_THAT(Audited(), ElementsAre("default script eval [unreported calls] unknown"));
}

TEST_F(ConnectionAuditTest, AClientThatLeavesEarlyLeavesAnUnknownOutcome) {
  LogInWithoutFlushAll();
  node_.group->applies_at_once = false;
  client_.Pipeline({{"FLUSHDB"}, {"FLUSHALL"}, {"CONFIG", "SET", "timeout", "5"}});

  client_.Disconnect();

  EXPECT_THAT(Audited(),
              ElementsAre("bob resp flushdb [database 0] unknown", "bob resp flushall [] denied"));
}

TEST_F(ConnectionAuditTest, ANewUserIsNamedAlthoughItsCreatorLeavesEarly) {
  node_.group->applies_at_once = false;
  client_.Run({"ACL", "SETUSER", "eve", "on", ">pw", "~a*", "+@all"});

  client_.Disconnect();

  EXPECT_THAT(Audited(), ElementsAre("default resp acl setuser [eve on >... ~... +@all] unknown"));
}

TEST_F(ConnectionAuditTest, ARefusedWriteHasFailed) {
  node_.service().StopAccepting();

  client_.Run({"FLUSHALL"});

  EXPECT_THAT(Audited(), ElementsAre("default resp flushall [] failed"));
}

}  // namespace
}  // namespace seshat
