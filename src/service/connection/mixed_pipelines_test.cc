// Reads and messages among the writes of a pipeline: how many log entries it takes, and its order.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "seshat/apply/pipelined_commands.h"
#include "shards_fixture.h"

namespace seshat {
namespace {

using testing::EndsWith;
using testing::StartsWith;

std::string BulkText(const std::string& text) {
  return "$" + std::to_string(text.size()) + "\r\n" + text + "\r\n";
}

std::string MessageText(const std::string& text) {
  return "*3\r\n" + BulkText("message") + BulkText("news") + BulkText(text);
}

// Each other node has ten subscribers.
void AnswerBroadcasts(TestNode& node) {
  while (!node.transport.calls.empty()) {
    TestTransport::PendingCall call = node.transport.TakeCall();
    ForwardReply reply{.status = ForwardReply::Status::kDone};
    const PeerRequest request = DecodePeerRequest(call.request).value();
    if (const auto* const forward = std::get_if<ForwardRequest>(&request)) {
      reply.replies.assign(forward->commands.size(), ":10\r\n");
    }
    call.done(EncodeForwardReply(reply));
    node.loop.Run();
  }
}

std::string RunToEnd(TestNode& node, TestClient& client, const std::vector<Words>& commands) {
  const std::string first = client.Pipeline(commands);
  AnswerBroadcasts(node);
  return first + client.Received();
}

// Its values grow and shrink across the bound of a read.
std::vector<Words> RandomPipeline(Random& random) {
  std::vector<Words> commands = {{"SELECT", "0"}};
  const auto key = [&] { return std::string(1, static_cast<char>('a' + random.Below(3))); };
  for (int i = 0; i < 40; ++i) {
    const std::string number = std::to_string(i);
    const std::string value = number + std::string(random.Chance(1, 4) ? 5000 : 0, '.');
    const std::vector<std::vector<Words>> choices = {
        {{"HSET", key(), "f", value}},
        {{"HSET", key(), "f", value}, {"HGETALL", key()}},
        {{"HVALS", key()}},
        {{"EXISTS", key(), key()}},
        {{"SADD", "s{" + key() + "}", value}, {"SINTER", "s{a}", "s{c}"}},
        {{"XADD", "x{a}", "MAXLEN", "1", number + "-1", "f", value},
         {"XREAD", "STREAMS", "x{a}", "0"}},
        {{"EVAL", "return redis.call('hincrby', KEYS[1], 'n', 1)", "1", key()}},
        {{"PUBLISH", "news", number}},
        {{"MULTI"}, {"PUBLISH", "news", number}, {"HINCRBY", key(), "n", "1"}, {"EXEC"}},
        {{"MULTI"}, {"HINCRBY", key(), "n", "1"}, {"ECHO", number}, {"EXEC"}},
        {{"SELECT", random.Chance(1, 4) ? "1" : "0"}}};
    const std::vector<Words>& choice = choices[random.Below(choices.size())];
    commands.insert(commands.end(), choice.begin(), choice.end());
  }
  return commands;
}

void ExpectPipelinesToMatchSingleCommands(TestNode& node, TestClient& client) {
  TestClient subscriber(node);
  subscriber.Run({"SUBSCRIBE", "news"});
  for (std::uint64_t seed = 1; seed <= 15; ++seed) {
    Random random(seed);
    const std::vector<Words> commands = RandomPipeline(random);
    client.Run({"FLUSHALL"});
    std::string replies;
    for (const Words& command : commands) replies += RunToEnd(node, client, {command});
    const std::string messages = subscriber.Received();
    client.Run({"FLUSHALL"});

    ASSERT_EQ(RunToEnd(node, client, commands), replies) << seed;
    ASSERT_EQ(subscriber.Received(), messages) << seed;
  }
}

class MixedPipelinesTest : public testing::Test {
 protected:
  // The proposals are committed up to `committed`, but their leader does not learn of it.
  void ChangeLeader(std::size_t committed) {
    std::vector<std::string> commands;
    commands.reserve(committed);
    for (std::size_t i = 0; i < committed; ++i) commands.push_back(group_.proposals.at(i).command);
    group_.FailAll(/*outcome_known=*/false, kNoNode);
    for (const std::string& command : commands) group_.ApplyFromElsewhere(command);
    group_.applies_at_once = true;
    group_.leader = group_.self;
    node_.loop.Advance(std::chrono::milliseconds(20));
    AnswerBroadcasts(node_);
  }
  // The two copies of a message from another node.
  void ApplyMessage(std::uint64_t number) {
    group_.ApplyFromElsewhere(EncodeLoggedMessage(
        {.channel = "news", .text = std::to_string(number), .session = 77, .number = number}));
    node_.loop.Run();
  }
  std::string BroadcastMessage(std::uint64_t number) {
    std::string command = EncodedCommand({"PUBLISH", "news", std::to_string(number)});
    AppendOrigin(command, {.session = 77, .number = number, .answered_below = number});
    std::string count;
    node_.service().OnCall(
        NodeId(2),
        EncodePeerRequest(ForwardRequest{.group = kFirstDataGroup, .commands = {command}}),
        [&](const std::string& bytes) { count = DecodeForwardReply(bytes).value().replies.at(0); });
    node_.loop.Run();
    return count;
  }

  TestNode node_;
  TestGroup& group_ = *node_.group;
  TestClient client_{node_};
  TestClient subscriber_{node_};
  const std::string large_ = std::string(5000, 'x');
};

// docs/consistency.md#rounds lists them.
TEST_F(MixedPipelinesTest, FewCommandsEndARound) {
  std::set<std::string_view> ending;
  std::optional<TestNode> node(std::in_place);
  const auto alternate = [&](const CommandSpec& spec) {
    Words command = {std::string(spec.full_name.substr(0, spec.full_name.find('|')))};
    if (spec.Name() != spec.full_name) command.emplace_back(spec.Name());
    command.resize(static_cast<std::size_t>(std::abs(spec.arity)), "1");
    TestGroup& group = *node->group;
    group.applies_at_once = false;
    group.batches = 0;
    TestClient(*node).Pipeline(
        {{"SET", "k", "1"}, command, {"SET", "k", "2"}, command, {"SET", "k", "last"}});
    if (group.batches == 1 && group.proposals.back().command.contains("last")) {
      group.ApplyAll();
      node->loop.Run();
    } else {
      ending.insert(spec.full_name);
      node.emplace();
    }
  };

  for (const CommandSpec* spec : AllCommands().commands()) {
    if (spec->subcommands.empty() && spec->full_name != "multi") alternate(*spec);
    std::ranges::for_each(spec->subcommands, alternate);
  }

  std::string names;
  for (const std::string_view name : ending) names.append(name).append(" ");
  EXPECT_EQ(
      names,
      "acl|deluser acl|setuser auth bgsave blmove blmpop blpop brpop brpoplpush bzmpop bzpopmax "
      "bzpopmin client|caching client|idempotency client|kill client|list client|pause "
      "client|pipeline-order client|reply client|tracking client|unblock client|unpause "
      "cluster|failover cluster|slot-stats config|rewrite config|set debug function|kill "
      "function|stats hello migrate monitor object|encoding object|freq object|idletime psubscribe "
      "pubsub|channels pubsub|numpat pubsub|numsub pubsub|shardchannels pubsub|shardnumsub "
      "punsubscribe quit reset save script|exists script|kill sentinel|failover shutdown "
      "ssubscribe subscribe sunsubscribe sync unsubscribe wait waitaof watch ");
}

TEST_F(MixedPipelinesTest, APipelineGivesWhatItsCommandsGiveOneByOne) {
  ExpectPipelinesToMatchSingleCommands(node_, client_);
}

TEST_F(MixedPipelinesTest, ALeaderChangeShowsNoReadALaterWriteAndRepeatsNothing) {
  subscriber_.Run({"SUBSCRIBE", "news"});
  const std::vector<Words> commands = {{"RPUSH", "l", "1"},         {"LRANGE", "l", "-1", "-1"},
                                       {"PUBLISH", "news", "1"},    {"RPUSH", "l", large_},
                                       {"LRANGE", "l", "-1", "-1"}, {"PUBLISH", "news", "2"},
                                       {"RPUSH", "l", "3"}};
  for (std::size_t committed = 0; committed <= commands.size(); ++committed) {
    client_.Run({"DEL", "l"});
    group_.applies_at_once = false;
    client_.Pipeline(commands);

    ChangeLeader(committed);

    EXPECT_EQ(client_.Received(), ":1\r\n*1\r\n" + BulkText("1") + ":21\r\n:2\r\n*1\r\n" +
                                      BulkText(large_) + ":21\r\n:3\r\n");
    EXPECT_EQ(subscriber_.Received(), MessageText("1") + MessageText("2"));
  }
}

TEST_F(MixedPipelinesTest, AReadThatIsSentAgainDoesNotSeeALaterWrite) {
  group_.applies_at_once = false;
  client_.Pipeline({{"SET", "k", large_}, {"GET", "k"}, {"SET", "k", "later"}});

  ChangeLeader(3);

  EXPECT_EQ(client_.Received(), "+OK\r\n" + BulkText(large_) + "+OK\r\n");
}

// The aborted transaction makes the round run again, and only then may the read exceed its bound.
TEST_F(MixedPipelinesTest, ARoundThatRunsAgainShowsNoReadALaterWrite) {
  client_.Run({"SET", "text", "x"});
  for (int i = 0; i < 50; ++i) {
    client_.Run({"SADD", "s", "small", large_});

    const std::string replies = client_.Pipeline({{"EVAL", "return 1", "0"},
                                                  {"SRANDMEMBER", "s"},
                                                  {"MULTI"},
                                                  {"SESHAT.ATOMIC"},
                                                  {"INCR", "text"},
                                                  {"EXEC"},
                                                  {"DEL", "s"}});

    ASSERT_THAT(replies, testing::AnyOf(StartsWith(":1\r\n" + BulkText("small")),
                                        StartsWith(":1\r\n" + BulkText(large_))));
    ASSERT_THAT(replies, EndsWith("\r\n:1\r\n"));
  }
}

TEST_F(MixedPipelinesTest, ReadsLeaveRoomForTheKeptRepliesOfWrites) {
  for (const char* key : {"a", "b"}) client_.Run({"HSET", key, "f", key + large_.substr(1000)});
  std::vector<Words> commands = {{"INCR", "n"}};
  for (int i = 0; i < 500; ++i) commands.push_back({"HVALS", i % 2 == 0 ? "a" : "b"});
  commands.push_back({"DEL", "other"});
  group_.applies_at_once = false;
  TestClient third(node_);
  for (TestClient* client : {&client_, &subscriber_, &third}) client->Pipeline(commands);

  ChangeLeader(3 * commands.size());

  EXPECT_EQ(client_.Received().substr(0, 4), ":1\r\n");
}

TEST_F(MixedPipelinesTest, ALongReadWithAShortReplyRunsOutsideTheLog) {
  EXPECT_EQ(client_.Pipeline({{"SETBIT", "k", "8000000", "1"}, {"BITCOUNT", "k"}, {"DEL", "k"}}),
            ":0\r\n:1\r\n:1\r\n");
  EXPECT_EQ(group_.batches, 2U);
}

TEST_F(MixedPipelinesTest, LargeReadsDoNotLogTheRestAgainAndAgain) {
  std::vector<Words> commands;
  for (int i = 0; i < 50; ++i) {
    commands.push_back({"HSET", "h", "f", large_});
    commands.push_back({"HGETALL", "h"});
  }

  client_.Pipeline(commands);

  EXPECT_LE(group_.machine->info()->commands_applied.load(), 150U);
}

TEST_F(MixedPipelinesTest, LargeValuesAreReadOutsideTheLog) {
  const std::string value(100'000, 'v');
  client_.Run({"SET", "k", value});
  std::vector<Words> commands;
  std::string replies;
  for (int i = 0; i < 50; ++i) {
    commands.insert(commands.end(), {{"EXPIRE", "k", "100"}, {"GET", "k"}});
    replies += ":1\r\n" + BulkText(value);
  }
  const Revision before = ReadAppliedState(node_.store, kFirstDataGroup)->revision;

  EXPECT_TRUE(client_.Pipeline(commands) == replies);

  EXPECT_LT(ReadAppliedState(node_.store, kFirstDataGroup)->revision.value() - before.value(),
            200U);
  for (const auto& [key, row] : node_.store.Contents(kFirstDataGroup)) {
    EXPECT_FALSE(key.starts_with(kStageRepliesRowPrefix));
  }
}

TEST_F(MixedPipelinesTest, TheRepliesOfReadsAreNotKeptForLong) {
  client_.Run({"HSET", "h", "f", large_.substr(1000)});
  std::vector<Words> commands(101, Words{"HVALS", "h"});
  for (std::size_t i = 0; i < commands.size(); i += 2) commands[i] = {"SET", "k", "v"};
  client_.Pipeline(commands);

  node_.loop.Advance(std::chrono::seconds(1));

  for (const auto& [key, row] : node_.store.Contents(kFirstDataGroup)) EXPECT_LT(row.size(), 5000U);
}

TEST_F(MixedPipelinesTest, APauseHoldsTheWritesBehindALargeRead) {
  group_.applies_at_once = false;
  client_.Pipeline({{"HSET", "h", "f", large_}, {"HVALS", "h"}, {"INCR", "n"}});
  subscriber_.Run({"CLIENT", "PAUSE", "60000", "WRITE"});

  ChangeLeader(3);
  node_.FailCalls();
  EXPECT_EQ(subscriber_.Run({"EXISTS", "n"}), "+OK\r\n:0\r\n");
  subscriber_.Run({"CLIENT", "UNPAUSE"});
  node_.loop.Advance(std::chrono::milliseconds(50));

  EXPECT_THAT(client_.Received(), EndsWith("x\r\n:1\r\n"));
}

TEST_F(MixedPipelinesTest, TransactionsDoNotWaitForANodeThatIsLate) {
  subscriber_.Run({"PUBLISH", "news", "unanswered"});
  node_.loop.Advance(std::chrono::milliseconds(50));

  EXPECT_THAT(client_.Pipeline({{"MULTI"}, {"PUBLISH", "news", "1"}, {"EXEC"}, {"INCR", "n"}}),
              EndsWith(":1\r\n"));
}

TEST_F(MixedPipelinesTest, TheBatchesOfOneReadFromTheSocketShareARound) {
  const std::vector<std::string_view> increment = {"INCR", "n"};

  client_.handler->OnRequests(std::vector<Arguments>(128, increment));

  EXPECT_THAT(client_.Run({"INCR", "n"}), EndsWith(":129\r\n"));
  EXPECT_EQ(group_.batches, 1U);
}

TEST_F(MixedPipelinesTest, ABlockingCommandWaitsBehindALargeRead) {
  EXPECT_THAT(client_.Pipeline({{"HSET", "h", "f", large_}, {"HVALS", "h"}, {"BLPOP", "l", "0"}}),
              EndsWith("x\r\n"));

  subscriber_.Run({"RPUSH", "l", "1"});

  EXPECT_EQ(client_.Received(), "*2\r\n" + BulkText("l") + BulkText("1"));
}

TEST_F(MixedPipelinesTest, AMessageComesAfterEarlierWritesAndBeforeLaterOnes) {
  subscriber_.Run({"SUBSCRIBE", "news"});
  const Words script = {"EVAL", "redis.call('publish', 'news', 'script')", "0"};
  group_.applies_at_once = false;

  client_.Pipeline(
      {script, {"PUBLISH", "news", "1"}, {"MULTI"}, {"PUBLISH", "news", "2"}, {"EXEC"}, script});
  EXPECT_EQ(subscriber_.Received(), "");
  group_.ApplyAll();
  node_.loop.Run();

  EXPECT_EQ(subscriber_.Received(),
            MessageText("script") + MessageText("1") + MessageText("2") + MessageText("script"));
}

TEST_F(MixedPipelinesTest, AnAbortedTransactionPublishesNothing) {
  subscriber_.Run({"SUBSCRIBE", "news"});
  client_.Run({"WATCH", "k"});

  EXPECT_THAT(client_.Pipeline(
                  {{"SET", "k", "1"}, {"MULTI"}, {"PUBLISH", "news", "1"}, {"EXEC"}, {"DEL", "k"}}),
              EndsWith("*-1\r\n:1\r\n"));

  EXPECT_EQ(subscriber_.Received(), "");
  EXPECT_TRUE(node_.transport.calls.empty());
}

TEST_F(MixedPipelinesTest, BelowLevel5ATransactionOverTheReplyLimitPublishesUnlessItWasAborted) {
  ServiceOptions options;
  options.reply_bytes_max = 8000;
  TestNode node(options);
  ClusterState state = *node.cluster.Get();
  state.feature_level = kFeatureLevelResilient;
  node.cluster.Publish(state);
  TestClient client(node);
  const auto publish_with = [&](const Words& command, const std::string& script) {
    return client.Pipeline({{"EVAL", "return ARGV[1]", "0", large_},
                            {"MULTI"},
                            {"EVAL", "return ARGV[1]", "0", large_},
                            {"PUBLISH", "news", "1"},
                            command,
                            {"EVAL", script, "0", large_},
                            {"EXEC"},
                            {"DEL", "none"}});
  };

  EXPECT_THAT(publish_with({"SESHAT.ATOMIC"}, "return {err = ARGV[1]}"),
              EndsWith("; not applied\r\n:0\r\n"));
  EXPECT_TRUE(node.transport.calls.empty());
  // The later write puts the message into the log, unless the transaction has a PING.
  for (const Words& command : {Words{"INCR", "n"}, Words{"PING"}}) {
    EXPECT_THAT(publish_with(command, "return 1"), testing::HasSubstr("was applied"));
    EXPECT_EQ(node.transport.calls.size(), 2U) << command[0];
    AnswerBroadcasts(node);
  }
}

TEST_F(MixedPipelinesTest, AMessageIsPublishedAlthoughTheWritesFail) {
  group_.leader = kNoNode;
  client_.Pipeline({{"SET", "k", "1"}, {"PUBLISH", "news", "1"}, {"SET", "k", "2"}});

  for (int i = 0; i < 30; ++i) node_.loop.Advance(std::chrono::seconds(1));
  AnswerBroadcasts(node_);

  EXPECT_THAT(client_.Received(),
              testing::AllOf(StartsWith("-CLUSTERDOWN"), testing::HasSubstr("\r\n:20\r\n-")));
}

TEST_F(MixedPipelinesTest, SubscribersGetTheFirstCopyOfAMessageAndAreCountedThen) {
  subscriber_.Run({"SUBSCRIBE", "news"});

  EXPECT_EQ(BroadcastMessage(2), ":1\r\n");
  for (const std::uint64_t number : {1, 2, 3}) ApplyMessage(number);
  EXPECT_EQ(subscriber_.Received(), MessageText("2") + MessageText("3"));
  subscriber_.Disconnect();

  EXPECT_EQ(BroadcastMessage(3), ":1\r\n");
}

TEST_F(MixedPipelinesTest, MessagesInARowDoNotWaitForEachOther) {
  subscriber_.Run({"SUBSCRIBE", "news"});

  client_.Pipeline({{"PUBLISH", "news", "1"}, {"PUBLISH", "news", "2"}});

  EXPECT_EQ(subscriber_.Received(), MessageText("1") + MessageText("2"));
  EXPECT_EQ(group_.batches, 0U);
}

using MixedPipelinesAcrossShardsTest = ShardsTest;

TEST_F(MixedPipelinesAcrossShardsTest, APipelineGivesWhatItsCommandsGiveOneByOne) {
  ExpectPipelinesToMatchSingleCommands(node_, client_);
}

TEST_F(MixedPipelinesAcrossShardsTest, SoDoesOneInTheOrderOfKeys) {
  client_.Run({"CLIENT", "PIPELINE-ORDER", "KEY"});

  ExpectPipelinesToMatchSingleCommands(node_, client_);
}

TEST_F(MixedPipelinesAcrossShardsTest, APipelineIsOneBatchWhateverItMixes) {
  const std::vector<Words> mix = {{"SET", "a", "1"},
                                  {"PUBLISH", "news", "1"},
                                  {"HGETALL", "h{c}"},
                                  {"MGET", "a", "b"},
                                  {"PING"},
                                  {"XREAD", "STREAMS", "x", "0"},
                                  {"EVAL", "return redis.call('incr', KEYS[1])", "1", "b"},
                                  {"MULTI"},
                                  {"SET", "c", "1"},
                                  {"PUBLISH", "news", "2"},
                                  {"EXEC"}};
  std::vector<Words> commands;
  for (int i = 0; i < 10; ++i) commands.insert(commands.end(), mix.begin(), mix.end());
  const std::size_t before = groups_[2]->batches;

  EXPECT_THAT(RunToEnd(node_, client_, commands), testing::HasSubstr(":10\r\n"));

  EXPECT_EQ(groups_[2]->batches - before, 2U);  // a lock and a finish
}

TEST_F(MixedPipelinesAcrossShardsTest, AWriteCommandNeedsTheLogOnlyIfItsOptionsCanWrite) {
  client_.Pipeline({{"RPUSH", "{a}list", "2", "1"},
                    {"GEOADD", "{a}places", "13", "52", "here"},
                    {"SET", "{a}text", "A"}});
  const auto entries_of = [&](const Words& command, const std::string& reply) {
    const std::size_t before = groups_[2]->batches;
    EXPECT_EQ(client_.Run(command), reply) << command[0];
    return groups_[2]->batches - before;
  };
  const std::string here = "*1\r\n" + BulkText("here");

  EXPECT_EQ(entries_of({"SORT", "{a}list", "LIMIT", "0", "1"}, "*1\r\n" + BulkText("1")), 0U);
  EXPECT_EQ(entries_of({"GEORADIUS", "{a}places", "13", "52", "1", "km"}, here), 0U);
  EXPECT_EQ(entries_of({"GEORADIUSBYMEMBER", "{a}places", "here", "1", "km"}, here), 0U);
  EXPECT_EQ(entries_of({"BITFIELD", "{a}text", "GET", "u8", "0"}, "*1\r\n:65\r\n"), 0U);
  EXPECT_EQ(entries_of({"GETEX", "{a}text"}, BulkText("A")), 0U);

  EXPECT_EQ(entries_of({"SORT", "{a}list", "store", "{a}out"}, ":2\r\n"), 1U);
  EXPECT_EQ(entries_of({"GEORADIUS", "{a}places", "13", "52", "1", "km", "StoreDist", "{a}out"},
                       ":1\r\n"),
            1U);
  EXPECT_EQ(entries_of({"BITFIELD", "{a}text", "SET", "u8", "0", "66"}, "*1\r\n:65\r\n"), 1U);
  EXPECT_EQ(entries_of({"GETEX", "{a}text", "EX", "9"}, BulkText("B")), 1U);
}

TEST_F(MixedPipelinesAcrossShardsTest, OnlyTheClientOfALongWritePausesAfterIt) {
  using std::chrono::milliseconds;
  Words push = {"RPUSH", "{a}list"};
  push.resize(2 + (kStageWorkMax / 10), "x");
  for (int i = 0; i < 10; ++i) client_.Run(push);
  TestGroup& shard = *groups_[2];
  shard.applies_at_once = false;
  client_.Run({"LREM", "{a}list", "0", "absent"});
  other_.Run({"SET", "{a}other", "1"});
  node_.loop.Advance(milliseconds(80));
  shard.applies_at_once = true;
  shard.ApplyAll();
  node_.loop.Run();
  EXPECT_EQ(client_.Received() + other_.Received(), ":0\r\n+OK\r\n");

  EXPECT_EQ(client_.Run({"INCR", "{a}count"}), "");
  EXPECT_EQ(other_.Run({"INCR", "{a}count"}), ":1\r\n");
  node_.loop.Advance(milliseconds(20));
  EXPECT_EQ(client_.Received(), ":2\r\n");
  EXPECT_EQ(client_.Run({"INCR", "{a}count"}), ":3\r\n");
}

}  // namespace
}  // namespace seshat
