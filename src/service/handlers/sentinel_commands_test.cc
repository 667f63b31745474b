// SENTINEL, its events, and the roles that nodes report with it.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <string>

#include "test_node.h"

namespace seshat {
namespace {

using testing::HasSubstr;
using testing::Not;
using testing::StartsWith;

ServiceOptions SentinelMode() {
  ServiceOptions options;
  options.redis_mode = RedisMode::kSentinel;
  options.sentinel_name = "orders";
  return options;
}

class SentinelCommandsTest : public testing::Test {
 protected:
  std::string Address() { return client.Run({"SENTINEL", "GET-MASTER-ADDR-BY-NAME", "orders"}); }

  TestNode node{SentinelMode()};
  TestClient client{node};
};

TEST_F(SentinelCommandsTest, TheLeaderOfShardOneIsTheMaster) {
  node.group->leader = NodeId(2);

  EXPECT_EQ(Address(), "*2\r\n$8\r\n10.0.0.2\r\n$4\r\n6379\r\n");
  EXPECT_THAT(client.Run({"ROLE"}), StartsWith("*5\r\n$5\r\nslave\r\n$8\r\n10.0.0.2\r\n:6379\r\n"));
  EXPECT_THAT(client.Run({"HELLO"}), HasSubstr("standalone\r\n$4\r\nrole\r\n$7\r\nreplica"));
}

TEST_F(SentinelCommandsTest, AnotherNameHasNoMaster) {
  EXPECT_EQ(client.Run({"SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"}), "*-1\r\n");
  for (const char* subcommand : {"MASTER", "REPLICAS", "SENTINELS", "CKQUORUM", "FAILOVER"}) {
    EXPECT_EQ(client.Run({"SENTINEL", subcommand, "mymaster"}),
              "-ERR No such master with that name\r\n");
  }
}

TEST_F(SentinelCommandsTest, AnElectionKeepsTheMasterUntilThereIsAnother) {
  TestClient listener(node);
  listener.Run({"PSUBSCRIBE", "*"});
  const std::string first = Address();
  node.loop.Advance(std::chrono::seconds(1));

  node.group->leader = kNoNode;
  node.loop.Advance(std::chrono::seconds(1));
  EXPECT_EQ(Address(), first);
  node.group->leader = NodeId(3);
  node.loop.Advance(std::chrono::seconds(5));

  const std::string events = listener.Received();
  EXPECT_THAT(events, HasSubstr("+switch-master\r\n$34\r\norders 10.0.0.1 6379 10.0.0.3 6379\r\n"));
  EXPECT_THAT(events, HasSubstr("slave 10.0.0.1:6379 10.0.0.1 6379 @ orders 10.0.0.3 6379\r\n"));
  EXPECT_FALSE(client.closed);
}

TEST_F(SentinelCommandsTest, ClientsThatWereGivenAShortLivedMasterHearOfTheNext) {
  TestClient listener(node);
  listener.Run({"SUBSCRIBE", "+switch-master"});
  node.loop.Advance(std::chrono::seconds(2));

  node.group->leader = NodeId(2);
  EXPECT_THAT(Address(), HasSubstr("10.0.0.2"));
  node.group->leader = NodeId(1);
  node.loop.Advance(std::chrono::seconds(2));

  EXPECT_THAT(listener.Received(), HasSubstr("orders 10.0.0.2 6379 10.0.0.1 6379"));
}

TEST_F(SentinelCommandsTest, ANodeThatStaysWithoutALeaderSendsItsClientsAwayOnce) {
  node.loop.Advance(std::chrono::seconds(2));
  node.group->leader = kNoNode;
  node.loop.Advance(std::chrono::seconds(3));
  EXPECT_TRUE(client.closed);

  TestClient later(node);
  EXPECT_THAT(later.Run({"ROLE"}), StartsWith("*5\r\n$5\r\nslave\r\n"));
  EXPECT_THAT(later.Run({"SENTINEL", "MASTER", "orders"}), StartsWith("-NOQUORUM"));
  EXPECT_THAT(later.Run({"SENTINEL", "MASTERS"}), HasSubstr("s_down,master"));
  node.loop.Advance(std::chrono::seconds(3));
  EXPECT_FALSE(later.closed);

  node.group->leader = NodeId(2);
  EXPECT_THAT(later.Run({"SENTINEL", "MASTERS"}), Not(HasSubstr("s_down")));
}

TEST_F(SentinelCommandsTest, OnlyAConnectionThatBeginsWithMastersIsToldThatItHasASentinel) {
  EXPECT_THAT(client.Pipeline({{"HELLO", "3"}, {"SENTINEL", "MASTERS"}, {"INFO", "server"}}),
              HasSubstr("redis_mode:sentinel"));
  EXPECT_THAT(client.Run({"ROLE"}), HasSubstr("sentinel"));

  TestClient other(node);
  EXPECT_THAT(other.Pipeline({{"CLIENT", "ID"}, {"SENTINEL", "MASTERS"}, {"INFO", "server"}}),
              HasSubstr("redis_mode:standalone"));
}

TEST_F(SentinelCommandsTest, NoClientCanAnnounceAMaster) {
  TestClient listener(node);
  listener.Run({"SUBSCRIBE", "+switch-master"});

  EXPECT_THAT(client.RunAlone({"EVAL", "return redis.call('publish', '+switch-master', 'x')", "0"}),
              StartsWith("-ERR this channel is reserved"));
  client.Run({"PUBLISH", "+switch-master", "x"});
  node.loop.Advance(std::chrono::seconds(2));
  EXPECT_THAT(client.Received(), Not(HasSubstr(":")));
  EXPECT_EQ(listener.Received(), "");
}

TEST(SentinelIsOffTest, ByDefaultSentinelNamesItsSetting) {
  TestNode node;
  TestClient client(node);

  EXPECT_THAT(client.Run({"SENTINEL", "MASTERS"}), HasSubstr("set redis_mode to sentinel"));
}

}  // namespace
}  // namespace seshat
