// The parts that need no server. The rest is in tests/process/test_import.py.
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>
#include <iterator>
#include <sstream>
#include <string>
#include <string_view>
#include <vector>

#include "checkpoint.h"
#include "command_replay.h"
#include "held_expiry.h"
#include "seshat/import/redis_endpoint.h"
#include "seshat/rdb/aof_reader.h"

namespace seshat {
namespace {

using testing::HasSubstr;

std::string Parsed(std::string_view url) {
  const Result<RedisEndpoint> endpoint = ParseRedisUrl(url);
  if (!endpoint) return "invalid";
  return fmt::format("{}|{}|{}", endpoint->user, endpoint->password, endpoint->Name());
}

TEST(RedisEndpointTest, ParsesUrls) {
  EXPECT_EQ(Parsed("redis://host"), "||host:6379");
  EXPECT_EQ(Parsed("rediss://ann@[::1]:7/0"), "ann||[::1]:7");
  EXPECT_EQ(Parsed("redis://:a:b%40c%2F@[::1]"), "|a:b@c/|[::1]:6379");
  EXPECT_EQ(ParseRedisUrl("valkey://h/3")->database, 3U);
  EXPECT_TRUE(ParseRedisUrl("VALKEYS://h")->uses_tls);
  for (const char* url : {"redis://", "redis://h:65536", "redis://h:1x", "unix:///s", "redis://h/x",
                          "redis://h/-1", "redis://::1", "redis://:a@b@h", "redis://u:1/2@h",
                          "redis://u:1#2@h", "redis://h:0", "redis:///0", "redis://h?db=1"}) {
    EXPECT_EQ(Parsed(url), "invalid") << url;
  }
}

TEST(CheckpointTest, DecodesOnlyWhatItHasEncoded) {
  const ImportCheckpoint checkpoint{
      .owner = UINT64_MAX,
      .phase = ImportPhase::kReplay,
      .primaries = {{"0-5,9-9", StreamPosition{"abc", 7, 3}}, {.slots = "6-8"}},
      .has_shifted_fields = true};
  const std::string text = EncodeCheckpoint(checkpoint);

  EXPECT_EQ(DecodeCheckpoint(text), checkpoint);
  EXPECT_FALSE(checkpoint.CanResume());
  for (const std::string& other : {std::string(), "9" + text.substr(1), text + " x"}) {
    EXPECT_FALSE(DecodeCheckpoint(other)) << other;
  }
}

// The commands for the target, or the refusal.
std::string Replayed(const std::string& line, StreamRole role = StreamRole::kWhole) {
  std::string result;
  const ImportOutput output;
  ImportReport report(output);
  BatchBuilder out([&](const ImportBatch& batch) {
    ByteInput input{std::string_view(batch.commands.bytes())};
    for (CommandWords words; ReadAofCommand(input, words).value();) {
      result += fmt::format("{}{}", result.empty() ? "" : "; ", fmt::join(words, " "));
    }
  });
  CommandReplay replay({.refuse = [&](const std::string& why) { result = why; }}, role, out,
                       report);
  std::istringstream words(line);
  replay.Replay({std::istream_iterator<std::string>(words), {}});
  out.Flush();
  return result;
}

TEST(CommandReplayTest, HoldsTimesAndRemovesConditions) {
  EXPECT_EQ(Replayed("set nx xx ifdeq ex exat 2000000000 get"), "set nx xx PXAT 2000000000000");
  EXPECT_EQ(Replayed("expireat k 2000000000 lt"), "PEXPIREAT k 2000000000000");
  EXPECT_EQ(Replayed("msetex 1 px 1 xx pxat 2000000000000"), "msetex 1 px 1 PXAT 2000000000000");
  EXPECT_EQ(Replayed("hsetex k fields 1 ex 1 fnx pxat 2000000000000"),
            "hsetex k PXAT 2000000000000 fields 1 ex 1");
  EXPECT_EQ(Replayed("hexpireat k 2000000000 fields 1 f gt"),
            "HPEXPIREAT k 2000000000000 gt fields 1 f");
  EXPECT_EQ(Replayed("xadd k keepref idmp p i maxlen = 5 limit 9 1-1 limit 2"),
            "xadd k maxlen = 5 1-1 limit 2");
}

TEST(CommandReplayTest, ARelativeTimeCountsFromNow) {
  const UnixMillis earliest{WallClockNow().value + 100'000};
  const std::string command = Replayed("setex k 100 v");
  const UnixMillis time{std::stoll(command.substr(command.rfind(' ')))};

  EXPECT_GE(time, earliest);
  EXPECT_LE(time.value, WallClockNow().value + 100'000);
}

TEST(CommandReplayTest, RefusesWhatTheTargetWouldFail) {
  EXPECT_THAT(Replayed("sort l by w* alpha store d"), HasSubstr("BY and ALPHA"));
  EXPECT_EQ(Replayed("sort l by w* store alpha"), "sort l by w* store alpha");
  EXPECT_THAT(Replayed("zunionstore k 1 a aggregate count"), HasSubstr("AGGREGATE COUNT"));
  EXPECT_THAT(Replayed("evalsha abc 0"), HasSubstr("runs a script"));
  EXPECT_THAT(Replayed("flushall", StreamRole::kFirstPrimary), HasSubstr("only one primary"));
  EXPECT_THAT(Replayed("restore-asking k 0 x", StreamRole::kOtherPrimary),
              HasSubstr("moves a key"));
}

}  // namespace
}  // namespace seshat
