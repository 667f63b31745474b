// DUMP and RESTORE over bytes from outside. What real Redis servers have dumped is in
// testdata/dumps.txt; redis_comparison_test exchanges dumps with one.
#include "seshat/types/redis_dump.h"

#include <gtest/gtest.h>

#include <array>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "seshat/base/random.h"
#include "seshat/rdb/crc64.h"
#include "support/golden_file.h"
#include "test_shard.h"

namespace seshat {
namespace {

std::vector<std::string> Dumps() {
  TestShard shard;
  shard.Run({"SET", "string", std::string(200, 'x')});
  shard.Run({"RPUSH", "list", "a", "-5", std::string(70, 'y')});
  shard.Run({"SADD", "set", "1", "2", "70000"});
  shard.Run({"ZADD", "zset", "1.5", "a", "-inf", "b"});
  shard.Run({"HSET", "hash", "f", "v", "g", ""});
  for (const char* line :
       {"XADD stream 1 f v g 300", "XADD stream 2 f v", "XADD stream 9-9 f w g 5", "XDEL stream 2",
        "XGROUP CREATE stream g 0", "XREADGROUP GROUP g c COUNT 1 STREAMS stream >",
        "XREADGROUP GROUP g d STREAMS stream >", "XGROUP CREATE stream h $"}) {
    shard.RunLine(line);
  }
  std::vector<std::string> dumps;
  for (const char* key : {"string", "list", "set", "zset", "hash", "stream"}) {
    dumps.push_back(shard.Run({"DUMP", key}).text);
  }
  return dumps;
}

// Seals what was damaged, else every attempt would end at the checksum.
TEST(RedisDumpTest, DamagedBytesAreAnErrorOrAValue) {
  constexpr int kAttempts = 30'000;
  const std::vector<std::string> dumps = Dumps();
  TestShard shard;
  Random random(1);
  for (int i = 0; i < kAttempts; ++i) {
    std::string dump = dumps[random.Below(dumps.size())];
    dump.resize(dump.size() - 10);
    if (random.Chance(1, 2)) dump[0] = static_cast<char>(random.Below(30));
    for (std::uint64_t changes = random.Below(4); changes > 0; --changes) {
      dump[random.Below(dump.size())] = static_cast<char>(random.Below(256));
    }
    if (random.Chance(1, 4)) dump.resize(random.Below(dump.size() + 1));
    SealDump(dump);
    const Reply reply = shard.Run({"RESTORE", "k", "0", dump, "REPLACE"});
    ASSERT_TRUE(reply == Reply::Ok() || reply == Reply::Error("ERR Bad data format") ||
                reply.text.starts_with("ERR the payload "))
        << EscapeGolden(dump) << ToText(reply);
    // What it gave can be dumped, and that is sound.
    if (reply.IsError() || shard.Run({"EXISTS", "k"}).integer == 0) continue;  // expired fields
    const std::string again = shard.Run({"DUMP", "k"}).text;
    ASSERT_EQ(shard.Run({"RESTORE", "k", "0", again, "REPLACE"}), Reply::Ok())
        << EscapeGolden(dump);
    ASSERT_EQ(shard.Run({"DUMP", "k"}).text, again) << EscapeGolden(dump);
  }
  EXPECT_EQ(shard.Inconsistency(), "");
}

// 600 MiB of one byte, compressed: what it says it takes is refused before any of it is made.
TEST(RedisDumpTest, ABombIsBadFormat) {
  std::string dump("\0\xc3\x81\0\0\0\0\0\0\0\5\x81\0\0\0\0\x25\x80\0\0\0a\xe0\xff\0", 25);
  SealDump(dump);

  EXPECT_EQ(TestShard().Run({"RESTORE", "k", "0", dump}), Reply::Error("ERR Bad data format"));
}

std::string WithVersion(std::string dump, char version) {
  dump += {version, '\0'};
  const std::uint64_t checksum = Crc64(0, dump);
  for (int shift = 0; shift < 64; shift += 8) dump.push_back(static_cast<char>(checksum >> shift));
  return dump;
}

TEST(RedisDumpTest, LaterPayloadsNeedTheirFeatureLevel) {
  using namespace std::string_literals;
  const std::string wrong = "-ERR DUMP payload version or checksum are wrong\n";
  const std::string bad = "-ERR Bad data format\n";
  const std::string listpack_set = "\024\012......\201a\002\377";
  const std::string module = "\007\201\105\342\122\070\337\221\054\003\0"s;
  const std::vector<std::array<std::string, 3>> cases = {
      {WithVersion("\0\1v"s, 14), wrong, "+OK\n"},
      {WithVersion("\0\1v"s, 80), wrong, "+OK\n"},
      {WithVersion("\0\1v"s, 15), wrong, wrong},
      {WithVersion(listpack_set, 10), bad, "+OK\n"},
      {WithVersion("\011\007\001\001f\001\0v\377"s, 6), bad, "+OK\n"},  // a zipmap
      {WithVersion(module, 10), bad,
       "-ERR the payload for key \"k\" has the module type ReJSON-RL, which is not supported\n"}};
  for (const auto& [dump, before, after] : cases) {
    TestShard shard;
    shard.level = FeatureLevel(2);
    EXPECT_EQ(ToText(shard.Run({"RESTORE", "k", "0", dump})), before) << EscapeGolden(dump);
    shard.level = kFeatureLevelLaterDumps;
    EXPECT_EQ(ToText(shard.Run({"RESTORE", "k", "0", dump})), after) << EscapeGolden(dump);
  }
}

TEST(RedisDumpTest, EachFieldHasATimeIfOneHasATtl) {
  using namespace std::string_literals;
  const auto times = [](const std::string& second) {
    const std::string none(8, '\377');
    const std::string hash =
        "\026\003\001a\001v" + none + "\001b\001v" + second + "\001c\001v" + none;
    CommandBudget budget;
    return ReadDump("k", WithVersion(hash, 80), kFeatureLevelLaterDumps, budget).expires_at;
  };

  EXPECT_EQ(times("\011\0\0\0\0\0\0\0"s), (std::vector<UnixMillis>{{0}, {9}, {0}}));
  EXPECT_TRUE(times(std::string(8, '\377')).empty());
}

// --- Streams that cannot be.

struct Group {
  std::string name = "g";
  std::int64_t entries_read = 1;
  std::vector<StreamId> pending = {{5, 0}};
  std::int64_t delivered_at = 1000;
  std::int64_t deliveries = 1;
  std::vector<std::pair<std::string, std::vector<StreamId>>> consumers = {{"c", {{5, 0}}}};
};

struct Dump {
  std::vector<DumpedEntry> entries = {{{5, 0}, {"f", "v"}}};
  std::uint64_t length = 1;
  StreamId last_id = {5, 0};
  std::uint64_t added_count = 1;
  std::vector<Group> groups = {{}};
};

std::string Written(const Dump& stream) {
  DumpedBlocks blocks;
  for (const DumpedEntry& entry : stream.entries) {
    blocks.Add(entry.id, std::vector<std::string_view>(entry.fields.begin(), entry.fields.end()));
  }
  blocks.EndBlock();
  std::string dump = BeginDump(ValueType::kStream, blocks.block_count()) + blocks.TakeBlocks();
  const auto add = [&](auto number) {
    AppendDumpedNumber(static_cast<std::uint64_t>(number), dump);
  };
  add(stream.length);
  for (StreamId id : {stream.last_id, StreamId{5, 0}, StreamId{}}) AppendDumpedId(id, dump);
  add(stream.added_count);
  add(stream.groups.size());
  for (const Group& group : stream.groups) {
    AppendDumpedText(group.name, dump);
    AppendDumpedId({5, 0}, dump);
    add(group.entries_read);
    add(group.pending.size());
    for (StreamId id : group.pending) {
      dump += BytesOf(id);
      AppendDumpedTime(UnixMillis{group.delivered_at}, dump);
      add(group.deliveries);
    }
    add(group.consumers.size());
    for (const auto& [name, pending] : group.consumers) {
      AppendDumpedText(name, dump);
      AppendDumpedTime(UnixMillis{1000}, dump);
      add(pending.size());
      for (StreamId id : pending) dump += BytesOf(id);
    }
  }
  SealDump(dump);
  return dump;
}

TEST(RedisDumpTest, AStreamThatCannotBeIsBadFormat) {
  const StreamId id{5, 0};
  const auto restore = [](const Dump& stream) {
    return ToText(TestShard().Run({"RESTORE", "k", "0", Written(stream)}));
  };
  const std::string bad = "-ERR Bad data format\n";

  EXPECT_EQ(restore({}), "+OK\n");
  EXPECT_EQ(restore({.entries = {}}), bad);
  EXPECT_EQ(restore({.entries = {{id, {}}}}), bad) << "no fields";
  EXPECT_EQ(restore({.entries = {{id, {"f", "v"}}, {{4, 0}, {"f", "v"}}}, .length = 2}), bad);
  EXPECT_EQ(restore({.entries = {{id, {"f", "v"}}, {id, {"f", "v"}}}, .length = 2}), bad);
  EXPECT_EQ(restore({.length = 2, .added_count = 2}), bad);
  EXPECT_EQ(restore({.last_id = {4, 9}}), bad) << "there is a newer entry";
  EXPECT_EQ(restore({.added_count = 0}), bad);
  EXPECT_EQ(restore({.added_count = std::uint64_t{1} << 63}), bad);
  EXPECT_EQ(restore({.groups = {{}, {}}}), bad) << "two groups of one name";
  EXPECT_EQ(restore({.groups = {{.entries_read = -1}}}), "+OK\n");
  EXPECT_EQ(restore({.groups = {{.entries_read = -2}}}), bad);
  EXPECT_EQ(restore({.groups = {{.delivered_at = -1}}}), bad);
  EXPECT_EQ(restore({.groups = {{.deliveries = -1}}}), bad);
  EXPECT_EQ(restore({.groups = {{.pending = {}}}}), bad) << "only of a consumer";
  EXPECT_EQ(restore({.groups = {{.pending = {id, id}}}}), bad);
  EXPECT_EQ(restore({.groups = {{.consumers = {}}}}), bad) << "of nobody";
  EXPECT_EQ(restore({.groups = {{.consumers = {{"c", {id}}, {"d", {id}}}}}}), bad) << "of two";
  EXPECT_EQ(restore({.groups = {{.consumers = {{"c", {id}}, {"c", {}}}}}}), bad);
}

}  // namespace
}  // namespace seshat
