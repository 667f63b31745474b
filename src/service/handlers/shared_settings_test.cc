// Cluster settings: their precedence on a node, and CONFIG SET of server-wide parameters.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <optional>
#include <string>
#include <utility>

#include "test_node.h"

namespace seshat {
namespace {

class SharedSettingsTest : public testing::Test {
 protected:
  using Sourced = std::pair<std::string, ParameterSource>;

  static ServiceOptions InMode(RedisMode mode) {
    ServiceOptions options;
    options.redis_mode = mode;
    return options;
  }
  static Sourced ValueOn(TestNode& node, const std::string& name) {
    const std::vector<ParameterState> states = node.service().DescribeParameters();
    const auto state = std::ranges::find(states, name, &ParameterState::name);
    return {state->value, state->source};
  }
  Sourced Value(const std::string& name) { return ValueOn(node_, name); }
  bool Change(const std::string& name, const std::optional<std::string>& value) {
    bool is_done = false;
    node_.service().ChangeClusterSetting(
        name, value, [&](const Status& status) { is_done = status.has_value(); });
    node_.loop.Run();
    return is_done;
  }
  std::string ReceivedAfter(Duration time) {
    constexpr Duration kTick = std::chrono::milliseconds(20);
    for (; time > Duration::zero(); time -= kTick) node_.loop.Advance(kTick);
    return client_.Received();
  }

  TestNode node_{InMode(RedisMode::kStandalone)};
  TestClient client_{node_};
};

TEST_F(SharedSettingsTest, EachSourceOverridesThoseBelowIt) {
  const std::string name = "slowlog-max-len";
  EXPECT_EQ(Value(name), Sourced("128", ParameterSource::kDefault));
  ASSERT_TRUE(Change(name, "2"));
  ASSERT_TRUE(node_.service().SetParameters({{name, "1"}}).has_value());
  EXPECT_EQ(Value(name), Sourced("2", ParameterSource::kCluster));

  client_.Run({"CONFIG", "SET", name, "3"});
  ASSERT_TRUE(Change("timeout", "9"));
  EXPECT_EQ(Value(name), Sourced("3", ParameterSource::kLocal));

  ASSERT_TRUE(Change(name, "2"));  // the same value still replaces the local one
  EXPECT_EQ(Value(name), Sourced("2", ParameterSource::kCluster));

  ASSERT_TRUE(Change(name, std::nullopt));
  EXPECT_EQ(Value(name), Sourced("1", ParameterSource::kConfig));
  EXPECT_THAT(client_.Run({"CONFIG", "GET", name}), testing::EndsWith("\n1\r\n"));
}

TEST_F(SharedSettingsTest, UnsetRestoresALogLevelThatRedisCannotName) {
  ASSERT_TRUE(Change("loglevel", "debug"));
  ASSERT_TRUE(node_.service().SetParameters({}, LogLevel::kError).has_value());
  EXPECT_THAT(node_.log_levels, testing::ElementsAre(LogLevel::kDebug));

  ASSERT_TRUE(Change("loglevel", std::nullopt));

  EXPECT_EQ(node_.log_levels.back(), LogLevel::kError);
}

TEST_F(SharedSettingsTest, NothingInvalidOrSecretIsProposed) {
  for (const char* name : {"requirepass", "port", "hz", "nope", ""}) {
    EXPECT_FALSE(Change(name, "1")) << name;
  }
  EXPECT_FALSE(Change("timeout", "-1"));
  EXPECT_THAT(client_.Run({"CONFIG", "SET", "timeout", "5", "maxmemory", "much"}),
              testing::StartsWith("-ERR"));

  EXPECT_EQ(node_.cluster.Get()->settings.version, 0U);
}

TEST_F(SharedSettingsTest, ConfigSetSharesOnlyServerWideParametersInOneChange) {
  EXPECT_EQ(client_.Run({"CONFIG", "SET", "Notify-Keyspace-Events", std::string(99'999, 'E') + "An",
                         "slowlog-max-len", "5", "client-output-buffer-limit", "pubsub 1kb 0 0"}),
            "+OK\r\n");

  const ClusterSettings expected{1,
                                 {{"client-output-buffer-limit pubsub", {"1024 0 0", 1}},
                                  {"notify-keyspace-events", {"AEn", 1}}}};
  EXPECT_EQ(node_.cluster.Get()->settings, expected);
  EXPECT_EQ(Value("slowlog-max-len"), Sourced("5", ParameterSource::kLocal));
}

TEST_F(SharedSettingsTest, ConfigSetIsLocalInClusterAndHybridMode) {
  TestNode in_cluster_mode(InMode(RedisMode::kCluster));
  TestNode in_hybrid_mode(InMode(RedisMode::kHybrid));

  for (TestNode* node : {&in_cluster_mode, &in_hybrid_mode}) {
    EXPECT_EQ(TestClient(*node).Run({"CONFIG", "SET", "timeout", "5"}), "+OK\r\n");
    EXPECT_EQ(ValueOn(*node, "timeout"), Sourced("5", ParameterSource::kLocal));
  }
}

TEST_F(SharedSettingsTest, ConfigSetOutlastsAnElection) {
  node_.settings_failure = Error(ErrorCode::kUnavailable, "no leader");
  client_.Run({"CONFIG", "SET", "timeout", "5"});
  EXPECT_EQ(ReceivedAfter(std::chrono::seconds(1)), "");

  node_.settings_failure.reset();

  EXPECT_EQ(ReceivedAfter(std::chrono::seconds(1)), "+OK\r\n");
}

TEST_F(SharedSettingsTest, AFailedConfigSetTellsItsOutcomeAndSkipsItsLocalPart) {
  const TestClient::Command command = {"CONFIG", "SET", "timeout", "5", "slowlog-max-len", "5"};

  node_.settings_failure = Error(ErrorCode::kOutcomeUnknown, "lost");
  EXPECT_EQ(client_.Run(command), "-UNKNOWN outcome: lost\r\n");
  node_.settings_failure = Error(ErrorCode::kUnavailable, "no leader");
  client_.Run(command);
  EXPECT_EQ(ReceivedAfter(std::chrono::seconds(6)), "-CLUSTERDOWN no leader; not applied\r\n");

  EXPECT_EQ(Value("timeout").second, ParameterSource::kDefault);
  EXPECT_EQ(Value("slowlog-max-len").second, ParameterSource::kDefault);
}

TEST_F(SharedSettingsTest, ConfigSetRepliesOnceALaggingNodeUsesTheValue) {
  TestNode lagging;
  ASSERT_TRUE(Change("timeout", "4"));
  const ClusterState older = *node_.cluster.Get();
  node_.transport.answers_at_once = nullptr;
  EXPECT_EQ(client_.Run({"CONFIG", "SET", "timeout", "5"}), "");
  ASSERT_EQ(node_.transport.calls.size(), 2U);
  node_.transport.TakeCall().done(MakeError(ErrorCode::kUnavailable, "not connected"));
  TestTransport::PendingCall call = node_.transport.TakeCall();
  node_.loop.Run();
  EXPECT_EQ(client_.Received(), "");

  lagging.service().OnCall(NodeId(1), call.request,
                           [&](const std::string& answer) { call.done(answer); });
  node_.loop.Run();
  lagging.cluster.Publish(older);

  EXPECT_EQ(client_.Received(), "+OK\r\n");
  EXPECT_EQ(ValueOn(lagging, "timeout"), Sourced("5", ParameterSource::kCluster));
}

TEST_F(SharedSettingsTest, ExecAwaitsEachConfigSetInItsPlace) {
  client_.Pipeline({{"MULTI"},
                    {"INCR", "n"},
                    {"CONFIG", "SET", "timeout", "5"},
                    {"CONFIG", "GET", "timeout"},
                    {"CONFIG", "SET", "timeout", "6"},
                    {"INCR", "n"}});

  EXPECT_EQ(client_.Pipeline({{"EXEC"}, {"PING"}}),
            "*5\r\n:1\r\n+OK\r\n*2\r\n$7\r\ntimeout\r\n$1\r\n5\r\n+OK\r\n:2\r\n+PONG\r\n");
  EXPECT_EQ(Value("timeout"), Sourced("6", ParameterSource::kCluster));
}

TEST_F(SharedSettingsTest, AnAbortedExecSharesNothing) {
  client_.Pipeline({{"WATCH", "n"}, {"INCR", "n"}, {"MULTI"}, {"CONFIG", "SET", "timeout", "5"}});

  EXPECT_EQ(client_.Run({"EXEC"}), "*-1\r\n");
  EXPECT_EQ(node_.cluster.Get()->settings.version, 0U);
}

TEST_F(SharedSettingsTest, ConfigRewriteSavesOnlyWhatThisNodesClientsHaveSet) {
  const std::string limit = "client-output-buffer-limit";
  ASSERT_TRUE(node_.service().SetParameters({{limit, "normal 1 2 3"}}).has_value());
  ASSERT_TRUE(Change("timeout", "5"));
  client_.Run({"CONFIG", "SET", limit, "pubsub 4 5 6"});

  EXPECT_THAT(node_.service().subsystems().env.parameters.Changes(),
              testing::ElementsAre(testing::Pair(limit, "normal 1 2 3 slave 0 0 0 pubsub 4 5 6")));
}

}  // namespace
}  // namespace seshat
