// CONFIG: what a node shows and what it can change while it runs. The words are Redis 7.0.15's.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <string>

#include "seshat/clients/process_usage.h"
#include "test_node.h"

namespace seshat {
namespace {

using testing::HasSubstr;

constexpr char kOk[] = "+OK\r\n";
constexpr char kQueued[] = "+QUEUED\r\n";
constexpr char kOutOfMemory[] = "-OOM command not allowed when used memory > 'maxmemory'.\r\n";

std::string SetFailed(const std::string& name, const std::string& why) {
  return "-ERR CONFIG SET failed (possibly related to argument '" + name + "') - " + why + "\r\n";
}

TEST(ConfigGetTest, MatchesPatternsAndHidesThePassword) {
  ServiceOptions options;
  options.password = "secret";
  TestNode node(options);
  TestClient client(node);
  client.Run({"AUTH", "secret"});

  EXPECT_EQ(client.Run({"CONFIG", "GET", "save"}), "*2\r\n$4\r\nsave\r\n$0\r\n\r\n");
  EXPECT_EQ(client.Run({"CONFIG", "GET", "append*", "DATABASES"}),
            "*6\r\n$11\r\nappendfsync\r\n$6\r\nalways\r\n$10\r\nappendonly\r\n$3\r\nyes\r\n"
            "$9\r\ndatabases\r\n$2\r\n16\r\n");
  EXPECT_EQ(client.Run({"CONFIG", "GET", "nope"}), "*0\r\n");
  EXPECT_THAT(client.Run({"CONFIG", "GET", "*"}), testing::Not(HasSubstr("secret")));
}

TEST(ConfigSetTest, ChangesWhatConfigGetAndInfoShow) {
  TestNode node;
  TestClient client(node);

  EXPECT_EQ(client.Run({"CONFIG", "SET", "MaxMemory", "3gb", "zset-max-ziplist-entries", "7"}),
            kOk);

  EXPECT_EQ(client.Run({"CONFIG", "GET", "maxmemory"}),
            "*2\r\n$9\r\nmaxmemory\r\n$10\r\n3221225472\r\n");
  EXPECT_EQ(client.Run({"CONFIG", "GET", "zset-max-listpack-entries"}),
            "*2\r\n$25\r\nzset-max-listpack-entries\r\n$1\r\n7\r\n");
  EXPECT_THAT(client.Run({"INFO", "memory"}),
              HasSubstr("maxmemory:3221225472\r\nmaxmemory_human:3.00G\r\n"));
}

TEST(ConfigSetTest, TakesBytesWithRedisesUnits) {
  TestNode node;
  TestClient client(node);
  const auto taken = [&](const std::string& text) {
    const std::string reply = client.Run({"CONFIG", "SET", "hash-max-listpack-value", text});
    return reply == kOk ? client.Run({"CONFIG", "GET", "hash-max-listpack-value"}).substr(34)
                        : reply;
  };

  EXPECT_EQ(taken("12"), "$2\r\n12\r\n");
  EXPECT_EQ(taken("12B"), "$2\r\n12\r\n");
  EXPECT_EQ(taken("2k"), "$4\r\n2000\r\n");
  EXPECT_EQ(taken("2Kb"), "$4\r\n2048\r\n");
  EXPECT_EQ(taken("2m"), "$7\r\n2000000\r\n");
  EXPECT_EQ(taken("2mb"), "$7\r\n2097152\r\n");
  EXPECT_EQ(taken("2g"), "$10\r\n2000000000\r\n");
  EXPECT_EQ(taken("2gb"), "$10\r\n2147483648\r\n");
  EXPECT_EQ(taken("mb"), "$1\r\n0\r\n");
  for (const char* text : {"-1", "1.5gb", "1tb", "1 mb", "99999999999999999999", "99999999999gb"}) {
    EXPECT_EQ(taken(text), SetFailed("hash-max-listpack-value", "argument must be a memory value"))
        << text;
  }
}

TEST(ConfigSetTest, TheLogLevelIsPassedOnToTheNodesLog) {
  ServiceOptions options;
  options.log_level = LogLevel::kError;
  TestNode node(options);
  TestClient client(node);
  const auto shown = [&] { return client.Run({"CONFIG", "GET", "loglevel"}).substr(18); };

  EXPECT_EQ(shown(), "$7\r\nwarning\r\n");
  EXPECT_EQ(client.Run({"CONFIG", "SET", "hz", "10"}), kOk);
  EXPECT_THAT(node.log_levels, testing::IsEmpty());
  for (const char* level : {"debug", "Verbose", "notice", "WARNING"}) {
    EXPECT_EQ(client.Run({"CONFIG", "SET", "loglevel", level}), kOk);
  }
  EXPECT_EQ(shown(), "$7\r\nwarning\r\n");
  EXPECT_EQ(client.Run({"CONFIG", "SET", "loglevel", "info"}),
            SetFailed("loglevel",
                      "argument(s) must be one of the following: debug, verbose, notice, warning"));
  EXPECT_THAT(node.log_levels, testing::ElementsAre(LogLevel::kDebug, LogLevel::kDebug,
                                                    LogLevel::kInfo, LogLevel::kWarn));
}

TEST(ConfigSetTest, ChangesAllOrNothing) {
  TestNode node;
  TestClient client(node);
  const std::string before = client.Run({"CONFIG", "GET", "*"});
  const auto set = [&](std::vector<std::string> pairs) {
    pairs.insert(pairs.begin(), {"CONFIG", "SET", "maxmemory", "5gb"});
    return client.Run(pairs);
  };

  EXPECT_EQ(set({"nope", "1"}),
            "-ERR Unknown option or number of arguments for CONFIG SET - 'nope'\r\n");
  EXPECT_EQ(set({"save"}), "-ERR syntax error\r\n");
  EXPECT_EQ(set({"MAXMEMORY", "5gb"}), SetFailed("MAXMEMORY", "duplicate parameter"));
  EXPECT_EQ(set({"databases", "17"}), SetFailed("databases", "can't set immutable config"));
  EXPECT_EQ(set({"maxmemory-policy", "allkeys-lru"}),
            SetFailed("maxmemory-policy", "nothing is evicted here: it is always noeviction"));
  EXPECT_EQ(set({"SET-max-intset-entries", "x"}),
            SetFailed("set-max-intset-entries", "argument couldn't be parsed into an integer"));
  EXPECT_EQ(set({"set-max-intset-entries", "-1"}),
            SetFailed("set-max-intset-entries",
                      "argument must be between 0 and 9223372036854775807 inclusive"));

  EXPECT_EQ(client.Run({"CONFIG", "GET", "*"}), before);
}

TEST(ConfigSetTest, TakesTheValueThatAFixedParameterHas) {
  ServiceOptions options;
  options.password = "secret";
  TestNode node(options);
  TestClient client(node);
  client.Run({"AUTH", "secret"});

  EXPECT_EQ(client.Run({"CONFIG", "SET", "appendonly", "yes", "maxmemory-policy", "noeviction"}),
            kOk);
  EXPECT_EQ(client.Run({"CONFIG", "SET", "requirepass", "secret"}), kOk);
  EXPECT_EQ(client.Run({"CONFIG", "SET", "requirepass", "(hidden)"}),
            SetFailed("requirepass", "this is the placeholder that CONFIG GET shows"));
}

TEST(MaxMemoryTest, RefusesOnlyCommandsThatNeedMemory) {
  TestNode node;
  TestClient client(node);
  client.Run({"SET", "k", "v"});

  EXPECT_EQ(client.Pipeline({{"CONFIG", "SET", "maxmemory", "1"},
                             {"SET", "k", "w"},
                             {"GET", "k"},
                             {"DEL", "k"},
                             {"CONFIG", "SET", "maxmemory", "0"},
                             {"SET", "k", "w"}}),
            std::string(kOk) + kOutOfMemory + "$1\r\nv\r\n:1\r\n" + kOk + kOk);
}

TEST(MaxMemoryTest, NoticesLaterWhatTheProcessTakesAndGivesBack) {
  TestNode node;
  TestClient client(node);
  constexpr std::size_t kMegabyte = 1 << 20;
  const std::string limit = std::to_string(ReadAllocatedBytes() + 32 * kMegabyte);
  client.Run({"CONFIG", "SET", "maxmemory", limit});
  EXPECT_EQ(client.Run({"SET", "k", "v"}), kOk);

  auto ballast = std::make_unique<std::string>(64 * kMegabyte, 'x');
  node.loop.Advance(std::chrono::seconds(1));
  EXPECT_EQ(client.Run({"SET", "k", "v"}), kOutOfMemory);

  ballast.reset();
  node.loop.Advance(std::chrono::seconds(1));
  EXPECT_EQ(client.Run({"SET", "k", "v"}), kOk);
}

TEST(MaxMemoryTest, RefusesToQueueAndThenExecFails) {
  TestNode node;
  TestClient client(node);
  TestClient admin(node);
  client.Run({"MULTI"});
  admin.Run({"CONFIG", "SET", "maxmemory", "1"});

  EXPECT_EQ(client.Run({"GET", "k"}), kOutOfMemory);
  admin.Run({"CONFIG", "SET", "maxmemory", "0"});
  EXPECT_EQ(client.Run({"SET", "k", "v"}), kQueued);

  EXPECT_EQ(client.Run({"EXEC"}),
            "-EXECABORT Transaction discarded because of previous errors.\r\n");
  EXPECT_EQ(client.Run({"EXISTS", "k"}), ":0\r\n");
}

TEST(MaxMemoryTest, ExecFailsOnlyWithACommandThatNeedsMemory) {
  TestNode node;
  TestClient reader(node);
  TestClient writer(node);
  TestClient discarding(node);
  reader.Pipeline({{"SET", "k", "v"}, {"MULTI"}, {"GET", "k"}, {"DEL", "k"}});
  writer.Pipeline({{"MULTI"}, {"SET", "k", "w"}, {"GET", "k"}});
  discarding.Pipeline({{"MULTI"}, {"SET", "k", "w"}});
  reader.Received();
  TestClient(node).Run({"CONFIG", "SET", "maxmemory", "1"});

  EXPECT_EQ(writer.Run({"EXEC"}),
            "-EXECABORT Transaction discarded because of: OOM command not allowed when used memory "
            "> 'maxmemory'.\r\n");
  EXPECT_EQ(writer.Run({"EXEC"}), "-ERR EXEC without MULTI\r\n");
  EXPECT_EQ(discarding.Run({"DISCARD"}), kOk);
  EXPECT_EQ(reader.Run({"EXEC"}), "*2\r\n$1\r\nv\r\n:1\r\n");
}

// Of a value that is stored in its small form: the settings change what is told, not what is kept.
TEST(EncodingSettingsTest, DecideWhatObjectEncodingTells) {
  TestNode node;
  TestClient client(node);
  client.Pipeline({{"HSET", "hash", "a", "1", "bb", "2"},
                   {"SADD", "set", "1", "2"},
                   {"ZADD", "zset", "1", "a", "2", "bb"}});
  const auto encoding_with = [&](const std::string& key, const std::string& parameter,
                                 const std::string& value) {
    client.Run({"CONFIG", "SET", parameter, value});
    const std::string encoding = client.Run({"OBJECT", "ENCODING", key});
    return encoding.substr(encoding.find('\n') + 1);
  };

  EXPECT_EQ(encoding_with("hash", "hash-max-listpack-entries", "1"), "hashtable\r\n");
  EXPECT_EQ(encoding_with("hash", "hash-max-listpack-entries", "2"), "listpack\r\n");
  EXPECT_EQ(encoding_with("hash", "hash-max-ziplist-value", "1"), "hashtable\r\n");
  EXPECT_EQ(encoding_with("hash", "hash-max-ziplist-value", "2"), "listpack\r\n");
  EXPECT_EQ(encoding_with("set", "set-max-intset-entries", "1"), "hashtable\r\n");
  EXPECT_EQ(encoding_with("set", "set-max-intset-entries", "2"), "intset\r\n");
  EXPECT_EQ(encoding_with("zset", "zset-max-ziplist-entries", "1"), "skiplist\r\n");
  EXPECT_EQ(encoding_with("zset", "zset-max-ziplist-entries", "2"), "listpack\r\n");
  EXPECT_EQ(encoding_with("zset", "zset-max-listpack-value", "1"), "skiplist\r\n");
  EXPECT_EQ(encoding_with("zset", "zset-max-listpack-value", "2"), "listpack\r\n");
}

TEST(RuntimeSettingsTest, ThresholdsHoldAtTheEndsOfTheirRanges) {
  RuntimeSettings settings;
  settings.busy_after_ms = 0;
  settings.slow_above_us = INT64_MAX;
  settings.latency_above_ms = INT64_MAX;

  EXPECT_GT(settings.BusyThreshold(), std::chrono::years(1));
  EXPECT_FALSE(settings.IsSlow(std::chrono::hours(1)));
  EXPECT_FALSE(settings.IsLate(std::chrono::hours(1)));
}

TEST(ConfigRewriteTest, PassesOnWhatClientsHaveChanged) {
  TestNode node;
  TestClient client(node);
  EXPECT_EQ(client.Run({"CONFIG", "REWRITE"}),
            "-ERR The server is running without a config file\r\n");

  ASSERT_TRUE(node.service().SetParameters({{"hz", "50"}, {"lua-time-limit", "9"}}).has_value());
  EXPECT_THAT(client.Run({"CONFIG", "GET", "busy-reply-threshold"}), HasSubstr("\r\n9\r\n"));
  client.Run({"CONFIG", "SET", "maxmemory", "2gb", "lua-time-limit", "7"});
  client.Run({"CONFIG", "SET", "databases", "16"});
  client.Run({"CONFIG", "SET", "hz", "what"});
  EXPECT_THAT(node.service().subsystems().env.parameters.Changes(),
              testing::ElementsAre(testing::Pair("busy-reply-threshold", "7"),
                                   testing::Pair("maxmemory", "2gb")));
  EXPECT_FALSE(node.service().SetParameters({{"nope", "1"}}).has_value());
}

}  // namespace
}  // namespace seshat
