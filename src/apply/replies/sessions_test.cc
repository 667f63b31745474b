#include "replies/sessions.h"

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "replies/kept_reply.h"
#include "seshat/apply/executor.h"
#include "seshat/apply/reply_delivery.h"
#include "seshat/base/big_endian.h"
#include "seshat/base/random.h"
#include "seshat/keyspace/key_layout.h"
#include "test_shard.h"

namespace seshat {
namespace {

using std::string_literals::operator""s;

constexpr std::uint64_t kSession = 7;

std::string KeptAtLevel4(const Reply& reply) {
  return EncodeKept(reply, kFeatureLevelResilient);
}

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
  std::size_t BytesOfLargeReplies() {
    std::size_t bytes = 0;
    for (const auto& [key, row] : shard_.store().Contents(kTestGroup)) {
      if (key.starts_with(kStageRepliesRowPrefix)) bytes += row.size();
    }
    return bytes;
  }
  // Returns the jobs, which differ from each other.
  std::vector<std::string> PushJobs(std::size_t count, std::size_t bytes) {
    std::vector<std::string> command = {"RPUSH", "q"};
    for (std::size_t i = 0; i < count; ++i) command.push_back(fmt::format("{:.<{}}", i, bytes));
    shard_.Run(command);
    return {command.begin() + 2, command.end()};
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

TEST_F(SessionsTest, BelowLevel5RepliesAreForgotten) {
  const std::unique_ptr<RowSource> source = MakeStoreRows(shard_.store(), kTestGroup);
  Keyspace rows(*source);
  Reply reply = Reply::Bulk(std::string(4000, 'x'));
  constexpr std::uint64_t kLast = 1500;  // more than fit

  KeptReplies replies(rows, kSession);
  replies.Keep({kSession, 1}, KeptAtLevel4(Reply::Bulk(std::string(5000, 'x'))));
  EXPECT_TRUE(replies.Find(1)->IsError());
  for (std::uint64_t number = 2; number <= kLast; ++number) {
    reply.text[0] = number % 2 == 0 ? 'e' : 'o';  // of equal ones, one is kept
    replies.Keep({kSession, number}, KeptAtLevel4(reply));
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
    replies.Keep({kSession, 2}, KeptAtLevel4(ReplyOf(TurnedAway::kBehind)));
    replies.Keep({kSession, 4}, KeptAtLevel4(Reply::Ok()));

    for (std::uint64_t number = 5; number * reply_bytes < 6 << 20; ++number) {
      const std::string text(reply_bytes, number % 2 == 0 ? 'e' : 'o');
      replies.Keep({kSession, number}, KeptAtLevel4(Reply::Bulk(text)));
    }

    EXPECT_FALSE(replies.Find(1).has_value());
    EXPECT_TRUE(replies.IsBehindTurnedAway({.session = kSession, .number = 3, .follows = 1}));
    EXPECT_EQ(replies.Find(4) == Reply::Ok(), reply_bytes == 4000) << "long replies go first";
    EXPECT_EQ(replies.Find(6), Reply::Error("UNKNOWN outcome: the reply is no longer kept"));
    EXPECT_LE(rows.TakeBatch(LogIndex(1), Term(1)).writes.ops[0].value->size(), 4U << 20);
  }
}

TEST_F(SessionsTest, EveryUnconfirmedReplyIsKeptWhole) {
  const std::vector<std::string> jobs = PushJobs(300, 30'000);
  for (std::uint64_t number = 1; number <= jobs.size(); ++number)
    Send("LPOP q", {kSession, number});

  for (std::uint64_t number = 1; number <= jobs.size(); ++number) {
    ASSERT_EQ(Send("LPOP q", {kSession, number}).text, jobs[number - 1]) << number;
  }
  EXPECT_LT(RowOf(kSession).size(), 4000U);
}

TEST_F(SessionsTest, ACommandWhoseReplyFindsNoRoomIsUndoneAndStopsItsStage) {
  const std::vector<std::string> jobs = PushJobs(4, 12'000);
  const auto send = [&](const std::string& line, std::uint32_t follows) {
    return Send(line, {.session = kSession, .number = 1 + follows, .follows = follows});
  };

  for (int copy = 0; copy < 2; ++copy) {
    EXPECT_EQ(send("LPOP q", 0).text, jobs[0]);
    EXPECT_EQ(send("INCR n", 1), Reply::Integer(1));
    EXPECT_EQ(send("LPOP q", 2).text, jobs[1]);
    EXPECT_EQ(send("LPOP q", 3), NoRoomFor(12'008));
    EXPECT_EQ(send("INCR n", 4), ReplyOf(TurnedAway::kBehind));
  }

  EXPECT_EQ(Send("LPOP q 2", {.session = kSession, .number = 6, .reply_room = 24'023}),
            NoRoomFor(24'024));
  EXPECT_EQ(Send("LPOP q 2", {.session = kSession, .number = 7, .reply_room = 24'024}),
            Reply::Array({Reply::Bulk(jobs[2]), Reply::Bulk(jobs[3])}));
}

TEST_F(SessionsTest, BelowLevel5ALargeReplyNeedsNoRoomAndIsNotKept) {
  shard_.level = kFeatureLevelResilient;
  const std::vector<std::string> jobs = PushJobs(1, 100'000);

  EXPECT_EQ(Send("LPOP q", {kSession, 1}).text, jobs[0]);

  EXPECT_EQ(Send("LPOP q", {kSession, 1}).text, "UNKNOWN outcome: the reply is no longer kept");
  EXPECT_EQ(BytesOfLargeReplies(), 0U);
}

TEST_F(SessionsTest, LaterCommandsFreeTheLargeRepliesThatTheyConfirm) {
  PushJobs(100, 10'000);

  for (std::uint64_t number = 1; number <= 100; ++number) {
    Send("LPOP q", {.session = kSession, .number = number, .answered_below = number});
    ASSERT_LT(BytesOfLargeReplies(), 11'000U) << number;
  }
}

TEST_F(SessionsTest, AConfirmationFreesAllButTheOpenRanges) {
  const std::vector<std::string> jobs = PushJobs(10, 10'000);
  for (const std::uint64_t number : {1, 2, 3, 4, 7}) Send("LPOP q", {kSession, number});

  // The node has given up number 5, which is still on its way.
  EXPECT_EQ(Send("seshat.confirm 7 9 2 3 6 7", {kSession, 9}), Reply::Ok());

  EXPECT_LT(BytesOfLargeReplies(), 11'000U);
  EXPECT_EQ(Send("LPOP q", {kSession, 2}).text, jobs[1]);
  for (const std::uint64_t number : {1, 3, 4, 5, 7, 8}) {
    EXPECT_TRUE(Send("LPOP q", {kSession, number}).IsError()) << number;
  }
  EXPECT_EQ(Send("LPOP q", {kSession, 6}).text, jobs[5]);
  Send("seshat.confirm 7 10", {kSession, 10});
  EXPECT_EQ(BytesOfLargeReplies(), 0U);
}

TEST_F(SessionsTest, CommandsInAnyOrderRunOnceAndKeepTheirReplies) {
  for (std::uint64_t session = 1; session <= 20; ++session) {
    Random random(session);
    const std::string key = std::to_string(session);
    const std::string line = "INCR " + key;
    std::map<std::uint64_t, Reply> replies;
    std::set<std::uint64_t> confirmed;
    for (int stage = 0; stage < 60; ++stage) {
      const std::uint64_t first = 1 + random.Below(150);
      for (std::uint64_t number = first; number < first + 4; ++number) {
        const Reply reply = Send(line, {session, number});
        if (confirmed.contains(number)) continue;
        ASSERT_EQ(reply.type, Reply::Type::kInteger) << session;
        ASSERT_EQ(replies.emplace(number, reply).first->second, reply) << session;
      }
      if (!random.Chance(1, 10)) continue;
      Send(fmt::format("seshat.confirm {} {} 1 {}", session, first + 3, first + 1), {});
      confirmed.insert({first + 1, first + 2});
    }
    EXPECT_EQ(shard_.RunLine("GET " + key).text, std::to_string(replies.size()));
  }
}

TEST_F(SessionsTest, AClientKeepsOneLargeReplyUntilItsIdExpires) {
  const std::vector<std::string> jobs = PushJobs(3, 10'000);
  const auto id = static_cast<std::uint64_t>(Send("seshat.beginsession", {}).integer);
  const auto pop = [&](std::uint64_t number) {
    return Send("LPOP q", {kClientSession | id, number, number}).text;
  };

  EXPECT_EQ(pop(1), jobs[0]);
  EXPECT_EQ(pop(2), jobs[1]);
  EXPECT_EQ(pop(2), jobs[1]);
  EXPECT_LT(BytesOfLargeReplies(), 11'000U);

  for (int i = 0; i <= 24 * 360; ++i) {
    shard_.now.value += 10'000;
    Send("SET k v", {});
  }
  Send("seshat.beginsession", {});
  EXPECT_EQ(BytesOfLargeReplies(), 0U);
}

TEST_F(SessionsTest, TheOldestIdsExpireWhenTheRepliesOfClientsAreTooLarge) {
  const std::unique_ptr<RowSource> source = MakeStoreRows(shard_.store(), kTestGroup);
  Keyspace rows(*source, {.feature_level = kFeatureLevelKeptReplies});
  const Reply reply = Reply::Bulk(std::string(1000, 'x'));
  const auto keep = [&](std::uint64_t id) {
    KeptReplies replies(rows, kClientSession | id);
    replies.Begin(10);
    replies.Keep({kClientSession | id, 1, 1}, EncodeKept(reply, kFeatureLevelKeptReplies));
  };
  KeptReplies(rows, kClientSession | 1).Begin(10);
  keep(2);
  // As if other sessions held the rest of 1 GiB.
  WriteBigEndian64((1 << 30) - 500, rows.Edit(rows.Find(kStageRepliesRowPrefix)).data());

  keep(3);

  EXPECT_EQ(KeptReplies(rows, kClientSession | 1).Find(1), std::nullopt);
  EXPECT_THAT(KeptReplies(rows, kClientSession | 2).Find(1)->text,
              testing::HasSubstr("unknown idempotency id"));
  EXPECT_EQ(KeptReplies(rows, kClientSession | 3).Find(1), reply);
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

TEST_F(SessionsTest, TheRepliesOfADeadNodeAreFreedThoughNoSessionBegins) {
  PushJobs(1, 10'000);
  Send("LPOP q", {1, 1});
  Send("INCR n", {2, 1});
  ASSERT_GT(BytesOfLargeReplies(), 0U);

  for (std::uint64_t number = 2; number < 6 * 21; ++number) {
    shard_.now.value += 10'000;
    Send("INCR n", {2, number});
  }

  EXPECT_EQ(BytesOfLargeReplies(), 0U);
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
