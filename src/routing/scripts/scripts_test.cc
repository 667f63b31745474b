// Scripts and functions as clients see them: at their place in a pipeline, in a transaction, beside
// others, and when something goes wrong.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "test_node.h"

namespace seshat {
namespace {

using testing::HasSubstr;
using testing::StartsWith;

constexpr char kIncrement[] = "return redis.call('incr', KEYS[1])";

std::string LibraryText(const std::string& name, const std::string& function, int result) {
  return "#!lua name=" + name + "\nredis.register_function('" + function + "', function() return " +
         std::to_string(result) + " end)";
}

class ScriptsTest : public testing::Test {
 protected:
  std::string Eval(const std::string& script, const std::vector<std::string>& rest = {"0"}) {
    std::vector<std::string> command = {"EVAL", script};
    command.insert(command.end(), rest.begin(), rest.end());
    return client_.Run(command);
  }

  TestNode node_;
  TestClient client_{node_};
};

TEST_F(ScriptsTest, AScriptHasItsPlaceInAPipeline) {
  EXPECT_EQ(client_.Pipeline({{"SET", "k", "5"},
                              {"EVAL", kIncrement, "1", "k"},
                              {"INCR", "k"},
                              {"EVAL", kIncrement, "1", "k"},
                              {"GET", "k"}}),
            "+OK\r\n:6\r\n:7\r\n:8\r\n$1\r\n8\r\n");
}

TEST_F(ScriptsTest, AScriptThatOnlyReadsNeedsALeaseButNoEntry) {
  const std::string get = "return redis.call('get', 'k')";
  client_.Run({"SET", "k", "v", "PX", "100"});
  node_.group->applies_at_once = false;
  EXPECT_EQ(Eval(get), "$1\r\nv\r\n");

  node_.group->has_lease = false;
  EXPECT_EQ(Eval(get), "");
  node_.group->ApplyAll();
  node_.loop.Run();
  EXPECT_EQ(client_.Received(), "$1\r\nv\r\n");
}

TEST_F(ScriptsTest, AScriptThatFindsAKeyExpiredIsLogged) {
  client_.Run({"SET", "k", "v", "PX", "100"});
  node_.group->refusals = SIZE_MAX;  // also of the expiration
  node_.loop.Advance(std::chrono::milliseconds(101));

  EXPECT_EQ(Eval("return redis.call('get', 'k')"), "");
}

TEST_F(ScriptsTest, ATransactionRunsThemWithTheOthersOrNotAtAll) {
  client_.Run({"WATCH", "k"});
  TestClient(node_).Run({"SET", "k", "1"});
  EXPECT_EQ(client_.Pipeline({{"MULTI"}, {"EVAL", kIncrement, "1", "k"}, {"EXEC"}}),
            "+OK\r\n+QUEUED\r\n*-1\r\n");
  EXPECT_EQ(client_.Pipeline(
                {{"MULTI"}, {"INCR", "k"}, {"EVAL", kIncrement, "1", "k"}, {"GET", "k"}, {"EXEC"}}),
            "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n:2\r\n:3\r\n$1\r\n3\r\n");
}

TEST_F(ScriptsTest, WhatAnErrorLeavesIsWhatWasWrittenBefore) {
  EXPECT_THAT(Eval("redis.call('set', 'k', '1') redis.call('incr') redis.call('set', 'k', '2')"),
              StartsWith("-ERR Wrong number of args calling Redis command from script"));
  EXPECT_EQ(client_.Run({"GET", "k"}), "$1\r\n1\r\n");
}

TEST_F(ScriptsTest, OthersWaitUntilTheScriptsWritesAreOnTheirWay) {
  node_.group->applies_at_once = false;
  TestClient other(node_);
  other.Run({"SET", "k", "5"});

  EXPECT_EQ(Eval(kIncrement, {"1", "k"}), "") << "what was sent before is not applied yet";
  node_.group->ApplyAll();
  node_.loop.Run();
  EXPECT_EQ(other.Received(), "+OK\r\n");
  ASSERT_EQ(node_.group->proposals.size(), 1u) << "the script's";
  EXPECT_EQ(other.Run({"INCR", "k"}), "");
  EXPECT_EQ(node_.group->proposals.size(), 2u);
  node_.group->ApplyAll();
  node_.loop.Run();

  EXPECT_EQ(client_.Received(), ":6\r\n");
  EXPECT_EQ(other.Received(), ":7\r\n");
}

TEST_F(ScriptsTest, AScriptRunsAgainWhenSomethingHasChangedUnderIt) {
  node_.group->applies_at_once = false;
  EXPECT_EQ(Eval(kIncrement, {"1", "k"}), "");
  node_.group->ApplyFromElsewhere(EncodedCommand({"SET", "k", "10"}));
  node_.group->ApplyAll();
  node_.loop.Run();
  EXPECT_EQ(client_.Received(), "");
  node_.group->ApplyAll();
  node_.loop.Run();

  EXPECT_EQ(client_.Received(), ":11\r\n");
}

TEST_F(ScriptsTest, WhatIsLoadedIsFound) {
  const std::string sha1 = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db";  // of "return 1"
  EXPECT_THAT(client_.Run({"EVALSHA", sha1, "0"}), StartsWith("-NOSCRIPT "));
  EXPECT_EQ(client_.Run({"SCRIPT", "LOAD", "return 1"}), "$40\r\n" + sha1 + "\r\n");
  EXPECT_EQ(client_.Run({"EVALSHA", sha1, "0"}), ":1\r\n");
  EXPECT_EQ(client_.Run({"SCRIPT", "EXISTS", sha1, "x"}), "*2\r\n:1\r\n:0\r\n");
  EXPECT_EQ(client_.Run({"SCRIPT", "FLUSH"}), "+OK\r\n");
  EXPECT_THAT(client_.Run({"EVALSHA", sha1, "0"}), StartsWith("-NOSCRIPT "));
}

TEST_F(ScriptsTest, FunctionsOfALibrary) {
  const std::string library =
      "#!lua name=lib\nredis.register_function('put', function(keys, args) "
      "return redis.call('set', keys[1], args[1]) end)\n"
      "redis.register_function{function_name='look', callback=function(keys) "
      "return redis.call('get', keys[1]) end, flags={'no-writes'}}";
  EXPECT_EQ(client_.Run({"FUNCTION", "LOAD", library}), "$3\r\nlib\r\n");
  EXPECT_EQ(client_.Run({"FUNCTION", "LOAD", library}), "-ERR Library 'lib' already exists\r\n");
  EXPECT_EQ(client_.Run({"FCALL", "put", "1", "k", "v"}), "+OK\r\n");
  EXPECT_EQ(client_.Run({"FCALL_RO", "look", "1", "k"}), "$1\r\nv\r\n");
  EXPECT_THAT(client_.Run({"FCALL_RO", "put", "1", "k", "v"}), StartsWith("-ERR Can not execute"));
  EXPECT_EQ(client_.Run({"FCALL", "none", "0"}), "-ERR Function not found\r\n");
  EXPECT_EQ(client_.Run({"FCALL", "put", "x"}), "-ERR Bad number of keys provided\r\n");

  const std::string dump = client_.Run({"FUNCTION", "DUMP"});
  const std::size_t begin = dump.find('\n') + 1;
  const std::string payload = dump.substr(begin, dump.size() - begin - 2);
  EXPECT_EQ(client_.Run({"FUNCTION", "DELETE", "lib"}), "+OK\r\n");
  EXPECT_EQ(client_.Run({"FUNCTION", "RESTORE", payload}), "+OK\r\n");
  EXPECT_EQ(client_.Run({"FCALL", "look", "1", "k"}), "$1\r\nv\r\n");
  EXPECT_THAT(client_.Run({"FUNCTION", "RESTORE", payload}), HasSubstr("already exists"));
}

TEST_F(ScriptsTest, FcallReadsNoUnusedLibrary) {
  const auto bytes_read_by_call = [&] {
    const std::size_t before = node_.store.BytesRead();
    EXPECT_EQ(client_.Run({"FCALL", "F", "0"}), ":1\r\n");
    return node_.store.BytesRead() - before;
  };
  client_.Run({"FUNCTION", "LOAD", LibraryText("used", "f", 1)});
  const std::size_t alone = bytes_read_by_call();

  const std::string padding(1000, ' ');
  for (int i = 0; i < 10; ++i) {
    const std::string name = "unused" + std::to_string(i);
    ASSERT_THAT(client_.Run({"FUNCTION", "LOAD", LibraryText(name, name, 0) + padding}),
                StartsWith("$"));
  }

  EXPECT_LT(bytes_read_by_call(), alone + padding.size());
}

TEST_F(ScriptsTest, FcallSeesLibrariesThatAnotherLeaderHasChanged) {
  const auto store = [&](const std::string& name, const std::string& text) {
    node_.group->ApplyFromElsewhere(EncodedCommand({"seshat.settext", "LIBRARY", name, text}));
  };
  store("a", LibraryText("a", "f", 1));
  EXPECT_EQ(client_.Run({"FCALL", "f", "0"}), ":1\r\n");
  EXPECT_EQ(client_.Run({"FCALL", "f", "0"}), ":1\r\n");

  store("a", LibraryText("a", "f", 2));
  EXPECT_EQ(client_.Run({"FCALL", "f", "0"}), ":2\r\n");

  store("a", LibraryText("a", "g", 2));
  store("b", LibraryText("b", "f", 3));
  EXPECT_EQ(client_.Run({"FCALL", "f", "0"}), ":3\r\n");

  store("b", "");
  EXPECT_EQ(client_.Pipeline({{"FCALL", "g", "0"}, {"FCALL", "f", "0"}}),
            ":2\r\n-ERR Function not found\r\n");
}

TEST_F(ScriptsTest, FcallSeesEarlierChangesOfItsTransaction) {
  const TestClient::Command call = {"FCALL", "f", "0"};
  client_.Run({"FUNCTION", "LOAD", LibraryText("a", "f", 1)});
  client_.Pipeline({{"MULTI"},
                    call,
                    {"FUNCTION", "LOAD", "REPLACE", LibraryText("a", "f", 2)},
                    call,
                    {"FUNCTION", "FLUSH"},
                    call});

  EXPECT_EQ(client_.Run({"EXEC"}),
            "*5\r\n:1\r\n$1\r\na\r\n:2\r\n+OK\r\n-ERR Function not found\r\n");
}

TEST_F(ScriptsTest, BlockingCommandsReturnAtOnce) {
  EXPECT_EQ(Eval("return redis.call('blpop', 'k', 0)"), "$-1\r\n");
  EXPECT_EQ(Eval("return redis.call('xread', 'block', 0, 'streams', 's', '$')"), "$-1\r\n");
}

TEST_F(ScriptsTest, CommandsThatAScriptMayNotCall) {
  EXPECT_THAT(Eval("return redis.call('info')"), HasSubstr("not allowed from script"));
  EXPECT_THAT(client_.Run({"EVAL_RO", "return redis.call('set', 'k', 1)", "0"}),
              HasSubstr("Write commands are not allowed from read-only scripts"));
}

TEST_F(ScriptsTest, SelectLastsAsLongAsTheScript) {
  EXPECT_EQ(Eval("redis.call('select', 3) return redis.call('set', 'k', 'v')"), "+OK\r\n");
  EXPECT_EQ(client_.Run({"EXISTS", "k"}), ":0\r\n");
  EXPECT_EQ(client_.Pipeline({{"SELECT", "3"}, {"EXISTS", "k"}}), "+OK\r\n:1\r\n");
}

TEST_F(ScriptsTest, WhatIsPublishedLeavesWhenItIsApplied) {
  TestClient listener(node_);
  listener.Run({"SUBSCRIBE", "news"});
  node_.group->applies_at_once = false;

  EXPECT_EQ(Eval("return redis.call('publish', 'news', 'hello')"), "");
  EXPECT_EQ(listener.Received(), "");
  node_.group->ApplyAll();
  node_.loop.Run();
  EXPECT_EQ(client_.Received(), "") << "a later message must not overtake it on another node";
  node_.FailCalls();

  EXPECT_EQ(client_.Received(), ":1\r\n");
  EXPECT_EQ(listener.Received(), "*3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$5\r\nhello\r\n");
}

TEST_F(ScriptsTest, NothingToKillIsAnError) {
  EXPECT_EQ(client_.Run({"SCRIPT", "KILL"}), "");
  while (!node_.transport.calls.empty()) {
    node_.transport.TakeCall().done(MakeError(ErrorCode::kOutcomeUnknown, "the deadline passed"));
  }
  node_.loop.Advance(std::chrono::milliseconds(1));
  EXPECT_EQ(client_.Received(), "-NOTBUSY No scripts in execution right now.\r\n");
}

}  // namespace
}  // namespace seshat
