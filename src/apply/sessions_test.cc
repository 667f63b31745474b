#include "sessions.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "seshat/apply/executor.h"
#include "seshat/base/big_endian.h"
#include "seshat/keyspace/key_layout.h"
#include "test_shard.h"

namespace seshat {
namespace {

using std::string_literals::operator""s;

constexpr std::uint64_t kSession = 7;

class SessionsTest : public testing::Test {
 protected:
  Reply Send(const std::string& line, const CommandOrigin& origin) {
    const std::vector<std::string> words = SplitLine(line);
    std::string command =
        EncodeClientCommand(0, std::vector<std::string_view>(words.begin(), words.end()));
    AppendOrigin(command, origin);
    return shard_.Apply(command);
  }
  std::string RowOf(std::uint64_t session) {
    std::string row_key(kSessionRowPrefix);
    AppendBigEndian64(row_key, session);
    const MemoryStateStore::Rows rows = shard_.store().Contents(kTestGroup);
    const auto row = rows.find(row_key);
    return row == rows.end() ? "" : row->second;
  }

  TestShard shard_;
};

TEST_F(SessionsTest, ACommandThatComesAgainGetsItsReplyAndDoesNotRun) {
  EXPECT_EQ(Send("INCR n", {kSession, 1}), Reply::Integer(1));
  EXPECT_EQ(Send("INCR n", {kSession, 3}), Reply::Integer(2));
  EXPECT_EQ(Send("HGETALL h", {kSession, 4}), Reply::Map({}));

  EXPECT_EQ(Send("INCR n", {kSession, 1}), Reply::Integer(1));
  EXPECT_EQ(Send("HGETALL h", {kSession, 4}), Reply::Map({}));
  EXPECT_EQ(Send("INCR n", {kSession, 2}), Reply::Integer(3));  // overtaken, but not run before
  EXPECT_EQ(Send("INCR n", {kSession + 1, 1}), Reply::Integer(4));
  EXPECT_EQ(Send("INCR n", {}), Reply::Integer(5));
}

// In RESP3 some of them look the same, but not in RESP2.
TEST_F(SessionsTest, RepliesOfAllTypesComeBackAsTheyWere) {
  shard_.RunLine("ZADD z 1.5 a 2 b");
  std::uint64_t number = 0;
  for (const char* line : {"ZRANGE z 0 -1 WITHSCORES", "ZSCORE z a", "ZRANGE none 0 -1", "GET z",
                           "GET none", "ZADD z NX INCR 1 a", "ZPOPMIN z 2", "TYPE z"}) {
    const CommandOrigin origin{.session = kSession, .number = ++number};
    EXPECT_EQ(Send(line, origin), Send(line, origin)) << line;
  }
  std::string exec = EncodeTransaction(std::vector<WatchedKey>{{.key = "k"}}, {});
  AppendOrigin(exec, {.session = kSession, .number = ++number});
  EXPECT_EQ(shard_.Apply(exec), Reply::NullArray());
  EXPECT_EQ(shard_.Apply(exec), Reply::NullArray());
}

TEST_F(SessionsTest, WhatIsAnsweredNeverRunsAgain) {
  Send("INCR n", {kSession, 1});
  Send("INCR n", {.session = kSession, .number = 3, .answered_below = 3});

  for (std::uint64_t number : {1, 2}) {
    EXPECT_EQ(Send("INCR n", {kSession, number}),
              Reply::Error("UNKNOWN outcome: the reply is no longer kept"));
  }
  EXPECT_EQ(shard_.RunLine("GET n").text, "2");
}

TEST_F(SessionsTest, RepliesAreBounded) {
  const std::unique_ptr<RowSource> source = MakeStoreRows(shard_.store(), kTestGroup);
  Keyspace rows(*source);
  Reply reply = Reply::Bulk(std::string(4000, 'x'));
  constexpr std::uint64_t kLast = 1500;  // more than fit

  KeptReplies replies(rows, kSession);
  replies.Keep({kSession, 1}, EncodeKept(Reply::Bulk(std::string(5000, 'x'))));
  EXPECT_TRUE(replies.Find(1)->IsError());
  for (std::uint64_t number = 2; number <= kLast; ++number) {
    reply.text[0] = number % 2 == 0 ? 'e' : 'o';  // of equal ones, one is kept
    replies.Keep({kSession, number}, EncodeKept(reply));
  }

  EXPECT_TRUE(replies.Find(2)->IsError());
  EXPECT_EQ(replies.Find(kLast), reply);
  const KeyspaceBatch batch = rows.TakeBatch(LogIndex(1), Term(1));
  EXPECT_LE(batch.writes.ops[0].value->size(), std::size_t{4} << 20);
}

TEST_F(SessionsTest, AnOvertakenCommandRunsHoweverManyRepliesFollow) {
  const std::unique_ptr<RowSource> source = MakeStoreRows(shard_.store(), kTestGroup);
  for (const std::size_t reply_bytes : {4000, 40}) {
    Keyspace rows(*source, {.feature_level = kFeatureLevelResilient});
    KeptReplies replies(rows, kSession);
    replies.Keep({kSession, 2}, EncodeKept(ReplyOf(TurnedAway::kBehind)));
    replies.Keep({kSession, 4}, EncodeKept(Reply::Ok()));

    for (std::uint64_t number = 5; number * reply_bytes < 6 << 20; ++number) {
      const std::string text(reply_bytes, number % 2 == 0 ? 'e' : 'o');
      replies.Keep({kSession, number}, EncodeKept(Reply::Bulk(text)));
    }

    EXPECT_FALSE(replies.Find(1).has_value());
    EXPECT_TRUE(replies.IsBehindTurnedAway({.session = kSession, .number = 3, .follows = true}));
    EXPECT_EQ(replies.Find(4) == Reply::Ok(), reply_bytes == 4000) << "long replies go first";
    EXPECT_EQ(replies.Find(6), Reply::Error("UNKNOWN outcome: the reply is no longer kept"));
    EXPECT_LE(rows.TakeBatch(LogIndex(1), Term(1)).writes.ops[0].value->size(), 4U << 20);
  }
}

TEST_F(SessionsTest, AnsweredRepliesMakeRoom) {
  for (std::uint64_t number = 1; number < 1000; ++number) {
    Send("INCR n", {.session = kSession, .number = number, .answered_below = number});
  }

  EXPECT_LT(RowOf(kSession).size(), 200U);
}

TEST_F(SessionsTest, EqualRepliesInARowTakeTheRoomOfOne) {
  for (std::uint64_t number = 1; number < 1000; ++number) Send("SET k v", {kSession, number});

  EXPECT_LT(RowOf(kSession).size(), 60U);
  for (std::uint64_t number : {1, 500, 999}) {
    EXPECT_EQ(Send("INCR k", {kSession, number}), Reply::Ok());
  }
  EXPECT_TRUE(Send("INCR k", {kSession, 1000}).IsError());  // runs, and "v" is no number
}

TEST_F(SessionsTest, ClientsHaveABoundedNumberOfSessions) {
  const std::unique_ptr<RowSource> source = MakeStoreRows(shard_.store(), kTestGroup);
  Keyspace rows(*source);
  for (std::uint64_t number : {1, 2, 3}) KeptReplies(rows, kClientSession | number).Begin(2);

  EXPECT_THAT(KeptReplies(rows, kClientSession | 1).Find(1)->text,
              testing::HasSubstr("unknown idempotency id; not applied"));
  for (std::uint64_t number : {2, 3}) {
    EXPECT_EQ(KeptReplies(rows, kClientSession | number).Find(1), std::nullopt);
  }
}

TEST_F(SessionsTest, AnIdleSessionIsForgotten) {
  std::uint64_t number = 0;
  const auto pass = [&](int minutes) {
    for (int i = 0; i < 6 * minutes; ++i) {
      shard_.now.value += 10'000;
      Send("INCR n", {2, ++number});
    }
  };
  Send("INCR n", {1, 1});
  pass(9);
  Send("INCR n", {3, 1});
  EXPECT_NE(RowOf(1), "");

  pass(2);
  Send("INCR n", {4, 1});

  EXPECT_EQ(RowOf(1), "");
  EXPECT_NE(RowOf(3), "");
}

// The group's clock jumps after an outage. Who has waited meanwhile sends its command again.
TEST_F(SessionsTest, AJumpOfTheClockForgetsNobody) {
  Send("INCR n", {1, 1});
  shard_.now.value += 24 * 3'600'000;
  Send("INCR n", {2, 1});

  EXPECT_EQ(Send("INCR n", {1, 1}), Reply::Integer(1));
}

TEST_F(SessionsTest, FlushingKeepsSessions) {
  Send("FLUSHALL", {kSession, 1});
  Send("SET k v", {kSession, 2});

  Send("FLUSHALL", {kSession, 1});

  EXPECT_EQ(shard_.RunLine("GET k").text, "v");
}

TEST_F(SessionsTest, TheRowStaysAsItIs) {
  shard_.now = UnixMillis{0x0102};
  Send("SET k v", {.session = kSession, .number = 3, .answered_below = 2});

  EXPECT_EQ(RowOf(kSession),
            "\0\0\0\0\0\0\0\x02"    // replies from this number on are kept
            "\0\0\0\0\0\0\0\x03"    // the highest number
            "\0\0\0\0\0\0\x01\x02"  // when it was used
            "\0\0\0\0\0\0\0\x80"    // tidied when it is as long as this
            "\0\0\0\0\0\0\0\x28"    // where the last run begins
            "\x03\x01\x04"          // from 3 on one reply of 4 bytes
            "\0\x02OK"s);
}

}  // namespace
}  // namespace seshat
