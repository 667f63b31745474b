// Names and options count in any letter case, and data that looks like an option is still data.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "test_node.h"

namespace seshat {
namespace {

using testing::EndsWith;
using testing::HasSubstr;
using testing::StartsWith;

class OptionWordsTest : public testing::Test {
 protected:
  TestNode node_;
  TestClient client_{node_};
};

TEST_F(OptionWordsTest, ReadOnlyScriptsCannotWriteInAnyLetterCase) {
  const std::string write = "return redis.call('set', 'k', 1)";
  const std::string sha1 = client_.Run({"SCRIPT", "LOAD", write}).substr(5, 40);
  client_.Run({"FUNCTION", "LOAD",
               "#!lua name=l\nredis.register_function('f', function() " + write + " end)"});

  EXPECT_THAT(client_.Run({"EVAL_Ro", write, "0"}), HasSubstr("read-only scripts"));
  EXPECT_THAT(client_.Run({"evalsha_rO", sha1, "0"}), HasSubstr("read-only scripts"));
  EXPECT_THAT(client_.Run({"Fcall_Ro", "f", "0"}), HasSubstr("using *_ro command"));
  EXPECT_EQ(client_.Run({"EXISTS", "k"}), ":0\r\n");
}

TEST_F(OptionWordsTest, AMemberNamedIncrIsAdded) {
  TestClient listener(node_);
  client_.Run({"CONFIG", "SET", "notify-keyspace-events", "Kz"});
  listener.Run({"SUBSCRIBE", "__keyspace@0__:z"});

  client_.Run({"ZADD", "z", "1", "incr"});
  EXPECT_THAT(listener.Received(), EndsWith("zadd\r\n"));
  client_.Run({"ZADD", "z", "xx", "InCr", "1", "incr"});
  EXPECT_THAT(listener.Received(), EndsWith("zincr\r\n"));
}

TEST_F(OptionWordsTest, StreamsGroupsAndConsumersMayBeNamedBlock) {
  client_.Pipeline({{"XADD", "block", "1", "f", "v"}, {"XGROUP", "CREATE", "block", "block", "0"}});
  const std::string call = "return #redis.call(unpack(ARGV))";

  EXPECT_EQ(client_.Run({"EVAL", call, "0", "XREAD", "STREAMS", "block", "0"}), ":1\r\n");
  EXPECT_EQ(client_.Run({"EVAL", call, "0", "XREADGROUP", "GROUP", "block", "block", "STREAMS",
                         "block", ">"}),
            ":1\r\n");
}

TEST_F(OptionWordsTest, TheValueOfAnOptionHidesNoKeyFromPermissions) {
  client_.Run({"ACL", "SETUSER", "u", "on", "nopass", "+@all", "~k", "~by", "~store", "%W~w"});
  ASSERT_EQ(client_.Run({"AUTH", "u", "x"}), "+OK\r\n");

  EXPECT_THAT(client_.Run({"SORT", "k", "BY", "limit", "GET", "other*"}), HasSubstr("denied"));
  EXPECT_THAT(client_.Run({"SORT", "k", "STORE", "by", "STORE", "other"}), StartsWith("-NOPERM"));
  EXPECT_EQ(client_.Run({"SORT", "k", "STORE", "store", "ALPHA"}), ":0\r\n");
  EXPECT_EQ(client_.Run({"GEORADIUS", "k", "0", "0", "1", "m", "STORE", "store", "ASC"}), ":0\r\n");
  EXPECT_THAT(client_.Run({"SET", "w", "v", "EX", "get"}), HasSubstr("not an integer"));
}

}  // namespace
}  // namespace seshat
