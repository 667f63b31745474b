// What the balancer learns of a connection's commands. Light traffic is counted in full.
#include <gtest/gtest.h>

#include <array>
#include <vector>

#include "seshat/v1/top.pb.h"
#include "test_node.h"

namespace seshat {
namespace {

class CommandSamplingTest : public testing::Test {
 protected:
  // All commands, and those that are bundled, pipelined and spanning.
  using Counts = std::array<double, 4>;

  Counts CountsOf(const std::vector<TestClient::Command>& pipeline) {
    client_.Pipeline(pipeline);
    const ShardTraffic traffic = node_.service().TakeTraffic()[kFirstDataGroup];
    return {traffic.commands, traffic.bundled, traffic.pipelined, traffic.spanning};
  }

  TestNode node_;
  TestClient client_{node_};
};

TEST_F(CommandSamplingTest, CountsEachCommandOnKeysHoweverItIsSent) {
  EXPECT_EQ(CountsOf({{"GET", "a"}}), (Counts{1, 0, 0, 0}));
  EXPECT_EQ(CountsOf({{"PING"}, {"SET", "a", "1"}, {"GET", "{a}b"}}), (Counts{2, 0, 0, 0}));
  EXPECT_EQ(CountsOf({{"SET", "a", "1"}, {"GET", "b"}}), (Counts{2, 2, 0, 0}));
  EXPECT_EQ(CountsOf({{"MSET", "a", "1", "b", "2"}}), (Counts{1, 1, 0, 0}));
  EXPECT_EQ(CountsOf({{"MULTI"}, {"INCR", "a"}, {"INCR", "b"}, {"EXEC"}}), (Counts{2, 2, 0, 0}));
}

TEST_F(CommandSamplingTest, CountsCommandsOnAllKeysAndMessagesApart) {
  client_.Pipeline({{"KEYS", "*"}, {"SCAN", "0"}, {"GET", "a"}, {"PING"}, {"PUBLISH", "c", "m"}});

  const ShardTraffic traffic = node_.service().TakeTraffic()[kFirstDataGroup];
  EXPECT_EQ(traffic.commands, 4);
  EXPECT_EQ(traffic.keyless, 3);
}

TEST_F(CommandSamplingTest, FindsWhatWouldNeedTheCoordinator) {
  const TestClient::Command script{"EVAL", "return 1", "1", "a"};
  EXPECT_EQ(CountsOf({script, script}), (Counts{2, 0, 0, 0}));
  EXPECT_EQ(CountsOf({script, {"GET", "b"}}), (Counts{2, 1, 1, 0}));
  EXPECT_EQ(CountsOf({{"EVAL", "return 1", "2", "a", "b"}}), (Counts{1, 0, 0, 1}));
  EXPECT_EQ(CountsOf({{"EVAL", "return 1", "0"}}), (Counts{1, 0, 0, 1}));
  EXPECT_EQ(CountsOf({{"WATCH", "b"}}), (Counts{1, 0, 0, 0}));
  EXPECT_EQ(CountsOf({{"MULTI"}, {"INCR", "a"}, {"EXEC"}}), (Counts{1, 0, 0, 1}));

  client_.Run({"CLIENT", "PIPELINE-ORDER", "KEY"});
  EXPECT_EQ(CountsOf({script, {"GET", "b"}}), (Counts{2, 0, 0, 0}));
}

TEST_F(CommandSamplingTest, NamesPrefixesOnlyWhileSamplingIsOnButAlwaysCounts) {
  CountsOf({{"RPOPLPUSH", "bull:mail:wait", "bull:mail:active"}});
  client_.Run({"CONFIG", "SET", "traffic-samples-per-second", "0"});

  EXPECT_EQ(CountsOf({{"RPOPLPUSH", "other:a", "other:b"}}), (Counts{1, 0, 0, 1}));

  const v1::TrafficReport report = node_.service().ReportTraffic();
  ASSERT_EQ(report.spanning_prefixes_size(), 1);
  EXPECT_EQ(report.spanning_prefixes(0).prefix(), "bull:mail:");
}

}  // namespace
}  // namespace seshat
