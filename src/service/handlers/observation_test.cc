// What clients see of others: MONITOR, SLOWLOG, LATENCY, keyspace events, CLIENT TRACKING; and what
// CLIENT PAUSE and CLIENT REPLY hold back.
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "test_node.h"

namespace seshat {
namespace {

using testing::HasSubstr;
using testing::IsEmpty;
using testing::StartsWith;

std::string Published(std::string_view channel, std::string_view text) {
  return fmt::format("*4\r\n$8\r\npmessage\r\n$1\r\n*\r\n${}\r\n{}\r\n${}\r\n{}\r\n",
                     channel.size(), channel, text.size(), text);
}

// What a subscriber to everything gets while `commands` run, with keyspace events of all kinds.
std::string EventsOf(TestNode& node, const std::vector<TestClient::Command>& commands) {
  TestClient client(node);
  client.Run({"CONFIG", "SET", "notify-keyspace-events", "AEn"});
  TestClient listener(node);
  listener.Run({"PSUBSCRIBE", "*"});
  std::string events;
  for (const TestClient::Command& command : commands) {
    client.Run(command);
    node.loop.Run();
  }
  std::string rest = listener.Received();
  constexpr std::string_view kStart = "__keyevent@0__:";
  for (std::size_t at = rest.find(kStart); at != std::string::npos; at = rest.find(kStart, at)) {
    at += kStart.size();
    const std::size_t name_end = rest.find('\r', at);
    const std::size_t key = rest.find('\n', name_end + 2) + 1;
    events +=
        rest.substr(at, name_end - at) + " " + rest.substr(key, rest.find('\r', key) - key) + "\n";
  }
  return events;
}

TEST(KeyspaceEventsTest, AreNamedAsInRedis) {
  TestNode node;

  EXPECT_EQ(EventsOf(node, {{"SET", "k", "v", "EX", "100"},
                            {"SET", "k", "v", "KEEPTTL"},
                            {"PERSIST", "k"},
                            {"INCR", "n"},
                            {"MSET", "a", "1", "k", "2"},
                            {"RENAME", "a", "b"},
                            {"COPY", "b", "c"},
                            {"EXPIRE", "c", "-1"},
                            {"DEL", "b", "absent"}}),
            "new k\nset k\nexpire k\nset k\npersist k\nnew n\nincrby n\nnew a\nset a\nset k\n"
            "rename_from a\nnew b\nrename_to b\nnew c\ncopy_to c\ndel c\ndel b\n");
  EXPECT_EQ(EventsOf(node, {{"RPUSH", "l", "1", "2", "3"},
                            {"LMOVE", "l", "l", "LEFT", "RIGHT"},
                            {"LMPOP", "1", "l", "RIGHT"},
                            {"RPOPLPUSH", "l", "m"},
                            {"LPOP", "l"},
                            {"LREM", "m", "0", "absent"}}),
            "new l\nrpush l\nrpush l\nlpop l\nrpop l\nnew m\nlpush m\nrpop l\nlpop l\ndel l\n");
  EXPECT_EQ(EventsOf(node, {{"SADD", "s", "a", "b"},
                            {"SADD", "s", "a"},
                            {"SMOVE", "s", "t", "a"},
                            {"SPOP", "s", "1"},
                            {"SINTERSTORE", "t", "t", "absent"},
                            {"ZADD", "z", "1", "a"},
                            {"ZINCRBY", "z", "1", "a"},
                            {"ZPOPMIN", "z"},
                            {"HSET", "h", "f", "v"},
                            {"HDEL", "h", "f"}}),
            "new s\nsadd s\nsrem s\nnew t\nsadd t\nspop s\ndel s\ndel t\nnew z\nzadd z\nzincr z\n"
            "zpopmin z\ndel z\nnew h\nhset h\nhdel h\ndel h\n");
  EXPECT_EQ(EventsOf(node, {{"XGROUP", "CREATE", "x", "g", "$", "MKSTREAM"},
                            {"XADD", "x", "1-1", "f", "v"},
                            {"XREADGROUP", "GROUP", "g", "c", "STREAMS", "x", ">"},
                            {"XREADGROUP", "GROUP", "g", "c", "STREAMS", "x", ">"},
                            {"XGROUP", "DELCONSUMER", "x", "g", "absent"}}),
            "new x\nxgroup-create x\nxadd x\nxgroup-createconsumer x\n");
  std::string dump = TestClient(node).Run({"DUMP", "x"});
  dump = dump.substr(dump.find('\n') + 1, dump.size() - dump.find('\n') - 3);
  EXPECT_EQ(EventsOf(node, {{"RESTORE", "y", "0", dump}}), "new y\nrestore y\n");
}

TEST(KeyspaceEventsTest, AKeyThatExpiresHasOne) {
  TestNode node;
  TestClient client(node);
  client.Run({"CONFIG", "SET", "notify-keyspace-events", "Kx"});
  TestClient listener(node);
  listener.Run({"PSUBSCRIBE", "*"});

  client.Run({"SET", "k", "v", "PX", "50"});
  node.loop.Advance(std::chrono::milliseconds(100));
  client.Run({"GET", "k"});

  EXPECT_EQ(listener.Received(), Published("__keyspace@0__:k", "expired"));
}

TEST(KeyspaceEventsTest, OnlyKnownKindsCanBeAskedFor) {
  TestNode node;
  TestClient client(node);

  EXPECT_THAT(client.Run({"CONFIG", "SET", "notify-keyspace-events", "KEy"}),
              HasSubstr("Invalid event class character. Use 'Ag$lshzxeKEtmdn'."));
  client.Run({"CONFIG", "SET", "notify-keyspace-events", "gKE"});
  EXPECT_THAT(client.Run({"CONFIG", "GET", "notify-keyspace-events"}), HasSubstr("gKE"));
}

// --- Tracking.

constexpr char kInvalidK[] = ">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nk\r\n";
constexpr char kInvalidAll[] = ">2\r\n$10\r\ninvalidate\r\n_\r\n";

void Track(TestClient& client) {
  client.Run({"HELLO", "3"});
  client.Run({"CLIENT", "TRACKING", "ON"});
}

TEST(TrackingTest, WhoHasReadAKeyHearsOnceThatItChanged) {
  TestNode node;
  TestClient writer(node);
  TestClient reader(node);
  writer.Run({"SET", "k", "1"});
  Track(reader);

  writer.Run({"SET", "k", "2"});
  EXPECT_THAT(reader.Received(), IsEmpty()) << "it has not read it yet";
  reader.Run({"GET", "k"});
  writer.Pipeline({{"SET", "other", "3"}, {"SET", "k", "3"}, {"SET", "k", "4"}});
  EXPECT_EQ(reader.Received(), kInvalidK);

  reader.Run({"GET", "k"});
  writer.Run({"FLUSHALL"});
  EXPECT_EQ(reader.Received(), kInvalidAll);
  reader.Run({"GET", "k"});
  reader.Run({"CLIENT", "TRACKING", "OFF"});
  writer.Run({"SET", "k", "5"});
  EXPECT_THAT(reader.Received(), IsEmpty());
}

TEST(TrackingTest, TooManyInvalidationsBehindAReplyBecomeOneOfEverything) {
  TestNode node;
  TestClient client(node);
  client.Run({"HELLO", "3"});
  client.Run({"CLIENT", "TRACKING", "ON", "BCAST"});
  TestClient::Command mset = {"MSET"};
  for (int i = 0; i < 2000; ++i) mset.insert(mset.end(), {fmt::format("{:01000}", i), "v"});

  const std::string replies = client.Run(mset);

  EXPECT_TRUE(replies == std::string("+OK\r\n") + kInvalidAll) << replies.size();
  EXPECT_EQ(client.Run({"SET", "k", "v"}), std::string("+OK\r\n") + kInvalidK);
}

TEST(TrackingTest, AnOwnChangeIsToldBehindItsReplyOrNotAtAll) {
  TestNode node;
  TestClient client(node);
  Track(client);

  client.Run({"GET", "k"});
  EXPECT_EQ(client.Run({"SET", "k", "v"}), std::string("+OK\r\n") + kInvalidK);

  client.Run({"CLIENT", "TRACKING", "ON", "NOLOOP"});
  client.Run({"GET", "k"});
  EXPECT_EQ(client.Run({"SET", "k", "w"}), "+OK\r\n");
}

TEST(TrackingTest, AReadBehindAnOwnWriteStaysTrackedWithNoloop) {
  TestNode node;
  TestClient writer(node);
  TestClient reader(node);
  Track(reader);
  reader.Run({"CLIENT", "TRACKING", "ON", "NOLOOP"});
  reader.Run({"MULTI"});
  reader.Run({"SET", "k", "1"});
  reader.Run({"GET", "k"});
  reader.Run({"EXEC"});

  writer.Run({"SET", "k", "2"});

  EXPECT_EQ(reader.Received(), kInvalidK);
}

TEST(TrackingTest, AScriptTracksTheKeysThatItReads) {
  TestNode node;
  TestClient writer(node);
  TestClient reader(node);
  Track(reader);

  reader.Run({"EVAL", "return redis.call('SET', 'x', 1)", "1", "k"});
  writer.Run({"SET", "k", "1"});
  EXPECT_THAT(reader.Received(), IsEmpty());
  reader.Run({"EVAL", "return redis.call('GET', 'k')", "1", "x"});
  writer.Run({"MSET", "x", "2", "k", "2"});
  EXPECT_EQ(reader.Received(), kInvalidK);
}

TEST(TrackingTest, WhatIsTrackedHasABound) {
  TestNode node;
  TestClient reader(node);
  Track(reader);
  reader.Run({"GET", "k"});

  reader.Run({"CONFIG", "SET", "tracking-table-max-keys", "1"});
  EXPECT_THAT(reader.Received(), IsEmpty());
  EXPECT_THAT(reader.Run({"GET", "l"}) + reader.Received(), HasSubstr("invalidate"));
  EXPECT_THAT(reader.Run({"INFO", "stats"}), HasSubstr("tracking_total_keys:1\r\n"));
  reader.Run({"EVAL", "return redis.call('MGET', unpack(KEYS))", "2", "m", "n"});
  EXPECT_THAT(reader.Run({"INFO", "stats"}), HasSubstr("tracking_total_keys:1\r\n"));
}

// --- What is held back.

TEST(PauseTest, HoldsWritesBackUntilItEnds) {
  TestNode node;
  TestClient admin(node);
  TestClient client(node);

  const std::string id = client.Run({"CLIENT", "ID"});
  EXPECT_EQ(admin.RunAlone({"CLIENT", "PAUSE", "1000", "WRITE"}), "+OK\r\n");
  EXPECT_EQ(client.Pipeline({{"GET", "k"}, {"SET", "k", "v"}, {"GET", "k"}}), "$-1\r\n");
  EXPECT_THAT(admin.Run({"INFO", "clients"}), HasSubstr("blocked_clients:1\r\n"));
  EXPECT_EQ(client.Run({"PING"}), "") << "it keeps its place";
  EXPECT_EQ(admin.Run({"FUNCTION", "LIST"}), "*0\r\n");
  EXPECT_EQ(admin.Run({"CLIENT", "UNBLOCK", id.substr(1, id.size() - 3)}), ":0\r\n");
  EXPECT_EQ(admin.RunAlone({"CLIENT", "UNPAUSE"}), "+OK\r\n");
  node.loop.Run();
  EXPECT_EQ(client.Received(), "+OK\r\n$1\r\nv\r\n+PONG\r\n");

  admin.RunAlone({"CLIENT", "PAUSE", "1000"});
  EXPECT_EQ(client.Run({"GET", "k"}), "");
  node.loop.Advance(std::chrono::milliseconds(1001));
  EXPECT_EQ(client.Received(), "$1\r\nv\r\n");
}

TEST(ClientReplyTest, DropsRepliesButNoMessages) {
  TestNode node;
  TestClient client(node);

  EXPECT_EQ(client.Pipeline({{"CLIENT", "REPLY", "SKIP"}, {"SET", "k", "v"}, {"GET", "k"}}),
            "$1\r\nv\r\n");
  EXPECT_EQ(client.Pipeline({{"CLIENT", "REPLY", "OFF"}, {"SET", "k", "w"}, {"PING"}}), "");
  EXPECT_THAT(client.Run({"SUBSCRIBE", "c"}), StartsWith("*3\r\n$9\r\nsubscribe\r\n"));
  client.Run({"UNSUBSCRIBE"});
  EXPECT_EQ(client.Pipeline({{"CLIENT", "REPLY", "ON"}, {"GET", "k"}}), "+OK\r\n$1\r\nw\r\n");
}

// --- What operators see.

TEST(MonitorTest, ShowsWhatOthersCallWithoutPasswords) {
  TestNode node;
  TestClient monitor(node);
  TestClient client(node);
  monitor.Run({"MONITOR"});

  client.Run({"SET", "k", "a \"b\"\n"});
  client.Run({"AUTH", "secret"});
  client.Run({"CONFIG", "GET", "port"});
  client.Run({"EVAL", "return redis.call('GET', KEYS[1])", "1", "k"});

  const std::string seen = monitor.Received();
  EXPECT_THAT(seen, HasSubstr(R"("SET" "k" "a \"b\"\n")"));
  EXPECT_THAT(seen, HasSubstr(R"x("AUTH" "(redacted)")x"));
  EXPECT_THAT(seen, HasSubstr(R"([0 lua] "GET" "k")"));
  EXPECT_THAT(seen, testing::Not(HasSubstr("port"))) << "nor what operators do";
}

TEST(SlowLogTest, NotesWhatTookTooLong) {
  TestNode node;
  TestClient client(node);
  client.Run({"CLIENT", "SETNAME", "me"});
  client.Run({"CONFIG", "SET", "slowlog-log-slower-than", "0", "slowlog-max-len", "2"});
  client.Run({"SLOWLOG", "RESET"});

  client.Run({"SET", "k", std::string(130, 'x')});
  const std::string entries = client.Run({"SLOWLOG", "GET"});
  EXPECT_THAT(entries, StartsWith("*2\r\n"));
  EXPECT_THAT(entries, HasSubstr("x... (2 more bytes)"));
  EXPECT_THAT(entries, HasSubstr("$2\r\nme\r\n"));
  EXPECT_EQ(client.Run({"SLOWLOG", "LEN"}), ":2\r\n");

  client.Run({"CONFIG", "SET", "slowlog-log-slower-than", "-1"});
  client.Run({"SLOWLOG", "RESET"});
  client.Run({"SET", "k", "v"});
  EXPECT_EQ(client.Run({"SLOWLOG", "LEN"}), ":0\r\n");
}

TEST(SlowLogTest, NotesABlockedCommandWhenItEnds) {
  TestNode node;
  TestClient admin(node);
  TestClient client(node);
  admin.Run({"CONFIG", "SET", "slowlog-log-slower-than", "0"});

  client.Run({"BLPOP", "list", "0"});
  EXPECT_THAT(admin.Run({"SLOWLOG", "GET"}), testing::Not(HasSubstr("BLPOP")));
  admin.Run({"LPUSH", "list", "x"});
  EXPECT_THAT(admin.Run({"SLOWLOG", "GET"}), HasSubstr("BLPOP"));
}

TEST(LatencyTest, KnowsHowLongEachCommandTook) {
  TestNode node;
  TestClient client(node);
  client.Pipeline({{"GET", "k"}, {"GET", "k"}});

  EXPECT_THAT(client.Run({"LATENCY", "HISTOGRAM", "get", "unknown"}),
              StartsWith("*2\r\n$3\r\nget\r\n*4\r\n$5\r\ncalls\r\n:2\r\n"));
  EXPECT_EQ(client.Run({"LATENCY", "LATEST"}), "*0\r\n");
  EXPECT_THAT(client.Run({"LATENCY", "DOCTOR"}), HasSubstr("latency-monitor-threshold"));
}

TEST(MemoryTest, StatsHaveRedissFieldsAndThisNodesFigures) {
  TestNode node;
  TestClient client(node);
  client.Run({"HELLO", "3"});
  client.Pipeline({{"SET", "k", "v"}, {"SELECT", "3"}, {"MSET", "a", "1", "b", "2"}});

  const std::string stats = client.Run({"MEMORY", "STATS"});
  EXPECT_THAT(stats, StartsWith("%29\r\n$14\r\npeak.allocated\r\n:"));
  EXPECT_THAT(stats, HasSubstr("$10\r\nkeys.count\r\n:3\r\n"));
  EXPECT_THAT(stats, HasSubstr("$4\r\ndb.3\r\n%3\r\n$23\r\noverhead.hashtable.main\r\n:0\r\n"));
  EXPECT_THAT(stats, Not(HasSubstr("allocated\r\n:0\r\n")));
}

TEST(MemoryTest, IsAboutKeysAndTheNode) {
  TestNode node;
  TestClient client(node);

  EXPECT_EQ(client.Pipeline({{"MEMORY", "PURGE"}, {"MEMORY", "USAGE", "absent"}}),
            "+OK\r\n$-1\r\n");
  EXPECT_EQ(client.Pipeline({{"MULTI"}, {"MEMORY", "USAGE", "absent"}, {"EXEC"}}),
            "+OK\r\n+QUEUED\r\n*1\r\n$-1\r\n");
  EXPECT_THAT(client.Run({"MEMORY", "DOCTOR"}), HasSubstr("memory"));
  EXPECT_THAT(client.Run({"MEMORY", "MALLOC-STATS"}), StartsWith("$"));
  EXPECT_THAT(client.Run({"MEMORY", "HELP"}), HasSubstr("USAGE key [SAMPLES count]"));
}

// --- DEBUG.

TEST(DebugTest, IsOffUnlessTheConfigurationSaysOtherwise) {
  const PeerAddress from_elsewhere{"10.0.0.9:50000", "10.0.0.1:6379", false};
  TestNode off;
  TestClient client(off);
  EXPECT_THAT(client.Run({"DEBUG", "WHATEVER"}), StartsWith("-ERR DEBUG command not allowed."));
  EXPECT_THAT(client.Run({"DEBUG", "SLEEP", "100"}), StartsWith("-ERR DEBUG command not allowed."));
  EXPECT_THAT(client.Run({"CONFIG", "GET", "enable-debug-command"}), HasSubstr("$2\r\nno\r\n"));

  ServiceOptions options;
  options.password = "secret";
  options.debug_is_on = true;
  options.debug_is_local = true;
  TestNode node(options);
  TestClient near(node);
  TestClient far(node, from_elsewhere);
  for (TestClient* each : {&near, &far}) each->Run({"AUTH", "secret"});
  EXPECT_EQ(near.Run({"DEBUG", "ERROR", "MINE is\nthis"}), "-MINE is this\r\n");
  EXPECT_THAT(far.Run({"DEBUG", "ERROR", "MINE"}), StartsWith("-ERR DEBUG command not allowed."));
}

TEST(DebugTest, ShowsEachTypeOfReply) {
  ServiceOptions options;
  options.debug_is_on = true;
  TestNode node(options);
  TestClient client(node);

  EXPECT_THAT(client.Run({"DEBUG", "PROTOCOL", "push"}), StartsWith("-ERR RESP2"));
  client.Run({"HELLO", "3"});
  EXPECT_EQ(client.Run({"DEBUG", "PROTOCOL", "map"}), "%3\r\n:0\r\n#f\r\n:1\r\n#t\r\n:2\r\n#f\r\n");
  EXPECT_THAT(client.Run({"DEBUG", "PROTOCOL", "push"}),
              StartsWith(">2\r\n$16\r\nserver-cpu-usage\r\n:42\r\n$40\r\nSome real reply"));
  EXPECT_THAT(client.Run({"DEBUG", "NOPE"}), StartsWith("-ERR unknown subcommand or wrong number"));
}

TEST(DebugTest, SleepHoldsTheNodesClientsUpAndThenAnswers) {
  ServiceOptions options;
  options.debug_is_on = true;
  TestNode node(options);
  TestClient client(node);
  TestClient other(node);

  EXPECT_EQ(client.Pipeline({{"PING"}, {"DEBUG", "SLEEP", "0.5"}, {"GET", "k"}}), "+PONG\r\n");
  EXPECT_EQ(other.Run({"GET", "k"}), "");
  node.loop.Advance(std::chrono::milliseconds(499));
  EXPECT_EQ(client.Received(), "");
  node.loop.Advance(std::chrono::milliseconds(2));

  EXPECT_EQ(client.Received(), "+OK\r\n$-1\r\n");
  EXPECT_EQ(other.Received(), "$-1\r\n");
  EXPECT_EQ(client.Run({"DEBUG", "SLEEP", "0"}), "+OK\r\n");
  EXPECT_THAT(client.Pipeline({{"MULTI"}, {"DEBUG", "SLEEP", "1"}, {"EXEC"}}),
              HasSubstr("*1\r\n-ERR DEBUG SLEEP is not possible"));
}

}  // namespace
}  // namespace seshat
