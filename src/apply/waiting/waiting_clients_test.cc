#include "waiting/waiting_clients.h"

#include <fmt/format.h>
#include <gmock/gmock.h>

#include <algorithm>
#include <map>
#include <random>
#include <string>
#include <string_view>
#include <vector>

#include "test_shard.h"

namespace seshat {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

class WaitingClientsTest : public testing::Test {
 protected:
  // Sends it for a client of `node` and gives the reply as text.
  std::string Send(std::string_view line, std::uint64_t node = 1) {
    const std::vector<std::string> words = SplitLine(line);
    std::string command =
        EncodeClientCommand(0, std::vector<std::string_view>(words.begin(), words.end()));
    AppendOrigin(command, {.session = node * 10'000, .number = ++sent_, .node = node});
    return ToText(shard_.Apply(command));
  }
  // Begins to wait; gives its number, by which Served knows it.
  std::string Wait(std::string_view line, std::uint64_t node = 1) {
    const std::string reply = Send(line, node);
    EXPECT_TRUE(reply.starts_with("+WAITING ")) << line << " -> " << reply;
    return reply.substr(9, reply.find(' ', 9) - 9);
  }
  // Those that were served since the last call: "number reply", arrays in one line.
  std::vector<std::string> Served() {
    std::vector<std::string> lines;
    for (const ServedClient& client : std::exchange(shard_.served, {})) {
      std::string text = std::to_string(client.number);
      for (const std::string& word : SplitWords(ToText(client.reply))) text += " " + word;
      lines.push_back(text);
    }
    return lines;
  }

  // The commands that `line` runs, and the bytes of the rows that it changes, but for sessions.
  std::pair<std::uint64_t, std::size_t> CostOf(std::string_view line) {
    const Revision revision = shard_.applied().revision;
    const MemoryStateStore::Rows before = shard_.store().Contents(kTestGroup);
    Send(line);
    std::size_t bytes = 0;
    for (const auto& [key, row] : shard_.store().Contents(kTestGroup)) {
      if (key == kAppliedRowKey || key.starts_with(kSessionRowPrefix)) continue;
      if (!before.contains(key) || before.at(key) != row) bytes += row.size();
    }
    return {shard_.applied().revision.value() - revision.value(), bytes};
  }
  bool HasRowsOfClients() {
    return std::ranges::any_of(shard_.store().Contents(kTestGroup), [](const auto& row) {
      return row.first.starts_with(kWaitingRowPrefix) || row.first.starts_with(kQueueRowPrefix) ||
             row.first.starts_with(kBlockedRowPrefix);
    });
  }

  TestShard shard_;

 private:
  static std::vector<std::string> SplitWords(std::string text) {
    for (char& c : text) c = c == '\n' || c == '"' ? ' ' : c;
    return SplitLine(text);
  }

  std::uint64_t sent_ = 0;
};

TEST_F(WaitingClientsTest, FirstComeFirstServedWithinTheEntryThatBringsTheElement) {
  const std::string first = Wait("BLPOP q 0");
  const std::string second = Wait("BLPOP other q 1.5", 2);

  EXPECT_EQ(Send("RPUSH q a"), ":1\n");
  EXPECT_THAT(Served(), ElementsAre(first + " *2 q a"));
  EXPECT_EQ(Send("EXISTS q"), ":0\n");

  EXPECT_EQ(Send("RPUSH q b c"), ":2\n");
  EXPECT_THAT(Served(), ElementsAre(second + " *2 q b"));
  EXPECT_EQ(Send("LRANGE q 0 -1"), "*1\n  \"c\"\n");
  EXPECT_EQ(shard_.applied().waiting_clients, 0u);
}

TEST_F(WaitingClientsTest, TheClientsOfAnAbsentNodeAreSkippedAndKeepTheirPlaces) {
  const std::string first = Wait("BLPOP q 0", 2);
  const std::string second = Wait("BLPOP q 0", 1);
  const std::string third = Wait("BLPOP q 0", 2);
  const std::string fourth = Wait("BLPOP q 0", 1);
  Send("seshat.absentnodes 2 3");

  Send("RPUSH q a");
  EXPECT_THAT(Served(), ElementsAre(second + " *2 q a"));
  Send("seshat.absentnodes 1 2");
  Send("RPUSH q b c");
  EXPECT_THAT(Served(), IsEmpty());

  Send("seshat.absentnodes");
  EXPECT_THAT(Served(), ElementsAre(first + " *2 q b", third + " *2 q c"));
  Send("RPUSH q d");
  EXPECT_THAT(Served(), ElementsAre(fourth + " *2 q d"));
}

TEST_F(WaitingClientsTest, OnlyTheFirstPushReadsAllTheClientsOfAnAbsentNode) {
  std::vector<std::string> absent(500);
  for (std::string& number : absent) number = Wait("BLPOP q 0", 2);
  Send("seshat.absentnodes 2");
  const auto bytes_read_by_push = [&] {
    const std::string present = Wait("BLPOP q 0", 1);
    const std::size_t before = shard_.store().BytesRead();
    Send("RPUSH q a");
    EXPECT_THAT(Served(), ElementsAre(present + " *2 q a"));
    return shard_.store().BytesRead() - before;
  };

  const std::size_t first = bytes_read_by_push();
  EXPECT_LT(bytes_read_by_push(), first / 20);
  Send("seshat.endwaiting " + absent.back() + " GONE", 2);
  bytes_read_by_push();

  Send("seshat.absentnodes");
  Send("RPUSH q b");
  EXPECT_THAT(Served(), ElementsAre(absent.front() + " *2 q b"));
}

TEST_F(WaitingClientsTest, AnAbsenceEndsWithItsTerm) {
  const std::string waiting = Wait("BLPOP q 0", 2);
  Send("seshat.absentnodes 2");
  Send("RPUSH q a");

  ++shard_.term;
  Send("seshat.keepwaiting 2 20000");

  EXPECT_THAT(Served(), ElementsAre(waiting + " *2 q a"));
}

TEST_F(WaitingClientsTest, AReplyIsRepeatedForANodeThatMissedItUntilItIsConfirmed) {
  const std::string waiting = Wait("BLPOP q 0");
  Send("RPUSH q a");
  Served();

  Send("seshat.checkwaiting " + waiting + " 10000");
  EXPECT_THAT(Served(), ElementsAre(waiting + " *2 q a"));

  Send("seshat.confirmserved " + waiting);
  for (const auto& [key, row] : shard_.store().Contents(kTestGroup)) {
    EXPECT_FALSE(key.starts_with(kServedRowPrefix));
  }
}

TEST_F(WaitingClientsTest, OneServedClientMayServeTheNext) {
  const std::string last = Wait("BLMOVE b c LEFT RIGHT 0");
  const std::string first = Wait("BRPOPLPUSH a b 0");

  Send("RPUSH a x");

  EXPECT_THAT(Served(), ElementsAre(first + " x", last + " x"));
  EXPECT_EQ(Send("LRANGE c 0 -1"), "*1\n  \"x\"\n");
}

// A replica that was started since knows nothing of them, and must come to the same state.
TEST_F(WaitingClientsTest, ThoseWhoHaveGoneLeaveNothingInMemory) {
  Wait("BLPOP a 0");
  Wait("BLPOP b 0");
  Send("seshat.keepwaiting 1 0");
  ASSERT_EQ(shard_.applied().waiting_clients, 0u);
  const Revision before = shard_.applied().revision;

  Wait("BLPOP a 0");

  EXPECT_EQ(shard_.applied().revision, before.Next());
}

TEST_F(WaitingClientsTest, AKeyOfAnotherTypeIsNotWhatItWaitsFor) {
  const std::string list = Wait("BLPOP k 0");
  const std::string set = Wait("BZPOPMIN k 0");

  Send("SET k v");
  EXPECT_THAT(Served(), IsEmpty());
  Send("DEL k");
  Send("ZADD k 1 m");
  EXPECT_THAT(Served(), ElementsAre(set + " *3 k m ,1"));
  Send("RPUSH k e");
  EXPECT_THAT(Served(), ElementsAre(list + " *2 k e"));
}

TEST_F(WaitingClientsTest, SwappedDatabasesBringAKeyToThoseWhoWaitForIt) {
  shard_.database = 1;
  shard_.RunLine("RPUSH q a");
  const std::string first = Wait("BLPOP q 0");
  const std::string second = Wait("BLPOP q 0");

  EXPECT_EQ(Send("SWAPDB 0 1"), "+OK\n");
  EXPECT_THAT(Served(), ElementsAre(first + " *2 q a"));

  shard_.RunLine("RPUSH q elsewhere");
  EXPECT_THAT(Served(), IsEmpty());
  Send("RPUSH q b");
  EXPECT_THAT(Served(), ElementsAre(second + " *2 q b"));
}

TEST_F(WaitingClientsTest, ATransactionIsSeenWhenItHasEnded) {
  const std::string waiting = Wait("BLPOP q 0");
  const auto encode = [](std::string_view line) {
    const std::vector<std::string> words = SplitLine(line);
    return EncodeClientCommand(0, std::vector<std::string_view>(words.begin(), words.end()));
  };

  shard_.Apply(EncodeTransaction({}, std::vector{encode("RPUSH q a"), encode("DEL q"),
                                                 encode("RPUSH q b"), encode("BLPOP none 0")}));

  EXPECT_THAT(Served(), ElementsAre(waiting + " *2 q b"));
  EXPECT_EQ(shard_.applied().waiting_clients, 0u);
}

TEST_F(WaitingClientsTest, WhoTimesOutIsUnblockedOrIsGoneTakesNothing) {
  const std::string late = Wait("BLPOP q 1");
  const std::string moved = Wait("BLMOVE q r LEFT LEFT 1");
  const std::string unblocked = Wait("BLPOP q 0");
  const std::string gone = Wait("BLPOP q 0");

  EXPECT_EQ(Send("SESHAT.ENDWAITING " + late + " TIMEOUT"), ":1\n");
  EXPECT_EQ(Send("SESHAT.ENDWAITING " + moved + " TIMEOUT"), ":1\n");
  EXPECT_EQ(Send("SESHAT.ENDWAITING " + unblocked + " ERROR"), ":1\n");
  EXPECT_EQ(Send("SESHAT.ENDWAITING " + gone + " GONE"), ":1\n");
  EXPECT_EQ(Send("SESHAT.ENDWAITING " + gone + " GONE"), ":0\n");
  EXPECT_THAT(Served(), ElementsAre(late + " (nil array)", moved + " (nil array)",
                                    unblocked + " -UNBLOCKED client unblocked via CLIENT UNBLOCK"));

  Send("RPUSH q a");
  EXPECT_EQ(Send("LLEN q"), ":1\n");
}

TEST_F(WaitingClientsTest, ANodeThatIsGoneTakesItsClientsWithIt) {
  const std::string first = Wait("BLPOP q 0", 1);
  const std::string stays = Wait("BLPOP q 0", 2);
  const std::string third = Wait("BLPOP q 0", 3);

  EXPECT_EQ(Send("SESHAT.KEEPWAITING 1 0"), ":0\n");
  EXPECT_EQ(Send("SESHAT.KEEPWAITING 2 20000"), ":1\n");
  EXPECT_EQ(Send("SESHAT.KEEPWAITING 3 90000"), ":0\n");  // it has started again
  const std::string away = " -CLUSTERDOWN this node was away; not applied";
  EXPECT_THAT(Served(), ElementsAre(first + away, third + away));

  Send("RPUSH q a b");
  EXPECT_THAT(Served(), ElementsAre(stays + " *2 q a"));
}

TEST_F(WaitingClientsTest, AfterAChangeOfLeaderNobodyIsServedBeforeWhoCameFirst) {
  const std::string first = Wait("BLPOP q 0", 1);
  const std::string second = Wait("BLPOP q 0", 2);

  ++shard_.term;
  Send("RPUSH q a b c");
  Send("SESHAT.KEEPWAITING 2 20000");
  EXPECT_THAT(Served(), IsEmpty());

  Send("SESHAT.KEEPWAITING 1 10000");
  EXPECT_THAT(Served(), ElementsAre(first + " *2 q a", second + " *2 q b"));
}

TEST_F(WaitingClientsTest, TheCostOfAWriteDoesNotDependOnIdleClients) {
  Send("XGROUP CREATE s g $ MKSTREAM");
  const std::vector<std::pair<std::string, std::string>> waits_and_writes = {
      {"BRPOP a b c 0", "LPUSH b x"},
      {"BLMOVE from to LEFT LEFT 0", "LPUSH from x"},
      {"BLMOVE never dest LEFT LEFT 0", "LPUSH dest x"},
      {"BZPOPMIN y z 0", "ZADD z 1 m"},
      {"BLPOP string 0", "SET string v"},
      {"XREADGROUP GROUP g c BLOCK 0 STREAMS s >", "XADD s * f v"},
      {"XREAD BLOCK 0 STREAMS t 99999999-0", "XADD t * f v"},
      {"BLPOP more 0", "BLPOP more 0"},
      {"BLPOP kept 0", "SESHAT.KEEPWAITING 1 10000"}};
  for (const auto& [wait, write] : waits_and_writes) {
    for (int i = 0; i < 300; ++i) Wait(wait);

    const auto [commands, bytes] = CostOf(write);

    EXPECT_LE(commands, 2u) << write;
    EXPECT_LE(bytes, 500u) << write;
  }
}

TEST_F(WaitingClientsTest, EachGroupAndEachReaderOfAStreamIsServed) {
  Send("XGROUP CREATE s g $ MKSTREAM");
  Send("XGROUP CREATE s " + std::string(300, 'h') + " $");
  const std::string future = Wait("XREAD BLOCK 0 STREAMS s 1-1");
  const std::string first = Wait("XREADGROUP GROUP g one BLOCK 0 STREAMS s >");
  const std::string second = Wait("XREADGROUP GROUP g two BLOCK 0 STREAMS s >");
  const std::string third = Wait("XREADGROUP GROUP g three BLOCK 0 STREAMS s >");
  const std::string other =
      Wait("XREADGROUP GROUP " + std::string(300, 'h') + " one BLOCK 0 STREAMS s >");
  const std::string reader = Wait("XREAD BLOCK 0 STREAMS string s $ $");
  const auto served = [](const std::string& number) { return testing::StartsWith(number + " "); };
  Send("SET string v");

  Send("XADD s 1-1 f v");
  EXPECT_THAT(Served(), ElementsAre(served(first), served(other), served(reader)));
  Send("XGROUP SETID s g 0");
  EXPECT_THAT(Served(), ElementsAre(served(second)));
  Send("XGROUP DESTROY s g");
  EXPECT_THAT(Served(), ElementsAre(testing::StartsWith(third + " -NOGROUP")));
  Send("XADD s 1-2 f v");
  EXPECT_THAT(Served(), ElementsAre(served(future)));
  EXPECT_FALSE(HasRowsOfClients());
}

TEST_F(WaitingClientsTest, ClientsFromBelowLevel3KeepTheirPlaces) {
  shard_.level = kFeatureLevelMin;
  const std::string dead = Wait("BLPOP q 0", 4);
  const std::string first = Wait("BLPOP q 0", 1);
  const std::string second = Wait("BLMOVE q r LEFT LEFT 0", 2);
  ++shard_.term;
  Send("RPUSH q a");
  Send("SESHAT.KEEPWAITING 1 10000");

  shard_.level = kFeatureLevelBounded;
  const std::string third = Wait("BLPOP other 0", 3);
  EXPECT_THAT(Served(), IsEmpty());
  Send("SESHAT.KEEPWAITING 4 0");
  EXPECT_THAT(Served(), ElementsAre(testing::StartsWith(dead + " -"), first + " *2 q a"));
  Send("RPUSH q b");
  Send("RPUSH other c");
  Send("SESHAT.KEEPWAITING 2 20000");

  EXPECT_THAT(Served(), ElementsAre(third + " *2 other c", second + " b"));
  EXPECT_FALSE(HasRowsOfClients());
}

TEST_F(WaitingClientsTest, AnUnconfirmedClientThatTimesOutLetsTheNextOneThrough) {
  const std::string first = Wait("BLPOP q 1", 1);
  ++shard_.term;
  const std::string second = Wait("BLPOP q 0", 2);
  Send("RPUSH q a");

  Send("SESHAT.ENDWAITING " + first + " GONE");

  EXPECT_THAT(Served(), ElementsAre(second + " *2 q a"));
}

TEST_F(WaitingClientsTest, RandomArrivalsAndDeparturesKeepTheOrderOfEveryQueue) {
  std::mt19937 random(7);
  const auto pick_key = [&] { return std::string(1, static_cast<char>('a' + random() % 4)); };
  std::map<std::uint64_t, std::string> model;  // the keys of each client, by number
  shard_.level = kFeatureLevelMin;
  for (int step = 0; step < 3000; ++step) {
    if (step == 300) shard_.level = kFeatureLevelBounded;
    const std::string key = pick_key();
    const auto first = std::ranges::find_if(
        model, [&](const auto& client) { return client.second.contains(key); });
    const auto action = random() % 9;
    if (action < 5 || first == model.end()) {
      const std::string other = pick_key();
      model[std::stoull(Wait(fmt::format("BLPOP {} {} 0", key, other), 1 + random() % 3))] =
          key + other;
    } else if (action < 7) {
      Send(fmt::format("RPUSH {} x", key));
      ASSERT_THAT(Served(), ElementsAre(fmt::format("{} *2 {} x", first->first, key)));
      model.erase(first);
    } else {
      const auto gone = std::next(model.begin(), static_cast<int>(random() % model.size()));
      ASSERT_EQ(Send(fmt::format("SESHAT.ENDWAITING {} GONE", gone->first)), ":1\n");
      model.erase(gone);
    }
  }
  for (const int node : {1, 2, 3}) Send(fmt::format("SESHAT.KEEPWAITING {} 0", node));

  EXPECT_EQ(Served().size(), model.size());
  EXPECT_FALSE(HasRowsOfClients());
}

TEST_F(WaitingClientsTest, WhatIsThereIsTakenAtOnce) {
  Send("RPUSH q a b c");
  Send("ZADD z 1 m 2 n");
  EXPECT_EQ(Send("BLPOP none q 0"), "*2\n  \"q\"\n  \"a\"\n");
  EXPECT_EQ(Send("BLMPOP 0 2 none q RIGHT COUNT 5"), "*2\n  \"q\"\n  *2\n    \"c\"\n    \"b\"\n");
  EXPECT_EQ(Send("BZPOPMAX z 0"), "*3\n  \"z\"\n  \"n\"\n  ,2\n");
  EXPECT_EQ(Send("BLPOP q x"), "-ERR timeout is not a float or out of range\n");
  EXPECT_EQ(Send("BLPOP q -1"), "-ERR timeout is negative\n");
}

}  // namespace
}  // namespace seshat
