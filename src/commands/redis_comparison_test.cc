// The same commands, given to a real Redis and to us: the same answers.
//
// The reference is Redis 7.4. Later commands are compared with Redis 8 or Valkey, and feature level
// 2 with Redis 7.0. scripts/ctest names the servers; a test is skipped if its server is missing.
// $SESHAT_RANDOM_COMMANDS says how many random commands are compared, $SESHAT_RANDOM_SEED with what
// seed they begin.
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <spawn.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <csignal>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <thread>
#include <vector>

#include "command_docs.h"
#include "random_commands.h"
#include "seshat/apply/data_command_table.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/glob_pattern.h"
#include "seshat/base/integer_text.h"
#include "seshat/base/number_text.h"
#include "seshat/base/random.h"
#include "seshat/commands/command_inspection.h"
#include "seshat/keyspace/redis_level.h"
#include "seshat/resp/reply_decoder.h"
#include "seshat/resp/reply_encoder.h"
#include "support/golden_file.h"
#include "test_shard.h"

namespace seshat {
namespace {

namespace fs = std::filesystem;

using Words = std::vector<std::string>;

// How the commands begin that Redis does not have.
constexpr std::string_view kOurOwn = "seshat.";

// A real server, and the feature level at which we answer like it.
struct Reference {
  const char* variable = "";      // has the path of the program
  std::string_view version = {};  // a part of INFO
  FeatureLevel level = kFeatureLevelMax;
};

constexpr Reference kRedis70{"SESHAT_REDIS_7_0_SERVER", "redis_version:7.0.", kFeatureLevelShards};
constexpr Reference kRedis74{"SESHAT_REDIS_SERVER", "redis_version:7.4."};
constexpr Reference kRedis8{"SESHAT_REDIS_8_SERVER", "redis_version:8."};
constexpr Reference kValkey{"SESHAT_VALKEY_SERVER", "valkey_version:9."};

// A Redis of our own on a socket in the test's folder.
// Threads: owned by its test.
class RedisServer {
 public:
  explicit RedisServer(const fs::path& binary)
      : socket_path_(fs::path(testing::TempDir()) /
                     ("seshat-redis-" + std::to_string(getpid()) + ".sock")) {
    Words words = {binary, "--port", "0", "--unixsocket", socket_path_, "--save", "",
                   "--appendonly", "no", "--dir", testing::TempDir(), "--logfile", "/dev/null",
                   // It looks at every byte that we have dumped.
                   "--sanitize-dump-payload", "yes",
                   // Its streams are trimmed in blocks. Ours have no bound in bytes.
                   "--stream-node-max-bytes", "0"};
    std::vector<char*> argv;
    for (std::string& word : words) argv.push_back(word.data());
    argv.push_back(nullptr);
    if (posix_spawn(&pid_, binary.c_str(), nullptr, nullptr, argv.data(), environ) != 0) pid_ = 0;
  }
  ~RedisServer() {
    if (pid_ <= 0) return;
    kill(pid_, SIGKILL);
    waitpid(pid_, nullptr, 0);
  }
  RedisServer(const RedisServer&) = delete;
  RedisServer& operator=(const RedisServer&) = delete;

  // A connected socket, or -1.
  int Connect() const {
    sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
    socket_path_.copy(address.sun_path, sizeof(address.sun_path) - 1);
    const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(30);
    while (pid_ > 0 && std::chrono::steady_clock::now() < deadline) {
      const int fd = socket(AF_UNIX, SOCK_STREAM, 0);
      if (connect(fd, reinterpret_cast<const sockaddr*>(&address), sizeof(address)) == 0) return fd;
      close(fd);
      std::this_thread::yield();
    }
    return -1;
  }

 private:
  const std::string socket_path_;
  pid_t pid_ = 0;
};

// Threads: owned by its test.
class RedisClient {
 public:
  RedisClient(const RedisServer& server, RespVersion version) : fd_(server.Connect()) {
    if (version == RespVersion::kResp3) Run({"HELLO", "3"});
  }
  ~RedisClient() { close(fd_); }
  RedisClient(const RedisClient&) = delete;
  RedisClient& operator=(const RedisClient&) = delete;

  Reply Run(const Words& words) {
    std::string request;
    EncodeArrayHeader(words.size(), request);
    for (const std::string& word : words) EncodeBulk(word, request);
    for (std::size_t sent = 0; sent < request.size();) {
      const ssize_t size = send(fd_, request.data() + sent, request.size() - sent, MSG_NOSIGNAL);
      if (size <= 0) return Reply::Error("no connection to Redis");
      sent += static_cast<std::size_t>(size);
    }
    while (true) {
      std::optional<Reply> reply = decoder_.Next().value();
      if (reply.has_value()) return *std::move(reply);
      char bytes[16384];
      const ssize_t size = recv(fd_, bytes, sizeof(bytes), 0);
      if (size <= 0) return Reply::Error("no answer from Redis");
      decoder_.Feed({bytes, static_cast<std::size_t>(size)});
    }
  }

 private:
  const int fd_;
  RespDecoder decoder_;
};

// What a client gets of the reply.
Reply AsReceived(const Reply& reply, RespVersion version) {
  std::string bytes;
  EncodeReply(reply, version, bytes);
  RespDecoder decoder;
  decoder.Feed(bytes);
  return decoder.Next().value().value();
}

UnixMillis Now() {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return UnixMillis{std::chrono::duration_cast<std::chrono::milliseconds>(now).count()};
}

std::uint64_t FromEnvironment(const char* name, std::uint64_t otherwise) {
  const char* const text = std::getenv(name);
  return text == nullptr ? otherwise : std::strtoull(text, nullptr, 10);
}

bool IsAny(const std::string& name, std::initializer_list<std::string_view> of) {
  return std::ranges::any_of(of, [&](auto other) { return EqualsIgnoringCase(name, other); });
}

bool HasAny(const Words& call, std::initializer_list<std::string_view> of) {
  return std::ranges::any_of(call, [&](const std::string& word) { return IsAny(word, of); });
}

bool IsOnlyInValkey(const Words& call) {
  return HasAny(call, {"delifeq", "noscores"});
}

// No packaged Redis has the module.
bool IsJsonCall(const Words& call) {
  return EqualsIgnoringCase(call[0].substr(0, 5), "json.");
}

bool IsAfterRedis74(const Words& call) {
  return IsJsonCall(call) || IsOnlyInValkey(call) ||
         HasAny(call, {"delex", "digest", "hgetdel", "hgetex", "hsetex", "msetex", "ifeq", "ifne",
                       "ifdeq", "ifdne", "xackdel", "xdelex", "xnack"});
}

// HEXPIRE and its variants take their arguments as in Redis 8. Redis 7.4 wants one order, and has
// other errors.
bool IsLooseFieldExpiry(const Words& call) {
  if (!IsAny(call[0], {"hexpire", "hexpireat", "hpexpire", "hpexpireat"})) return false;
  const std::size_t at = call.size() > 3 && IsAny(call[3], {"nx", "xx", "gt", "lt"}) ? 4 : 3;
  return call.size() < at + 3 || call[at] != "FIELDS" ||
         call[at + 1] != std::to_string(call.size() - at - 2);
}

// Redis 7.4 refuses an empty or negative cursor. Programs may rely on it here, as with Redis 7.0.
bool HasLooseCursor(const Words& call) {
  const std::size_t at = IsAny(call[0], {"scan"}) ? 1 : 2;
  return IsAny(call[0], {"scan", "hscan", "sscan", "zscan"}) && call.size() > at &&
         (call[at].empty() || call[at][0] == '\0' || call[at][0] == '-');
}

// Likewise for the least integer as the count of LREM.
bool HasLooseCount(const Words& call) {
  return IsAny(call[0], {"lrem"}) && call.size() == 4 && call[2] == "-9223372036854775808";
}

// --- What may differ.

// Redis's digits are not always the fewest: it prints 1e23 as 99999999999999990000000. Its large
// sets keep the sign of zero.
void ShortenScores(Reply& reply) {
  constexpr std::size_t kDigitsThatAgree = 15;
  for (Reply& item : reply.items) ShortenScores(item);
  reply.number += 0.0;
  if (reply.text == "-0") reply.text = "0";
  if (reply.type != Reply::Type::kBulkString || reply.text.size() <= kDigitsThatAgree) return;
  if (const auto score = ParseDouble(reply.text)) reply.text = FormatDouble(*score);
}

void SortItems(Reply& reply, std::size_t group_size) {
  std::vector<std::vector<Reply>> groups;
  for (std::size_t i = 0; i < reply.items.size(); ++i) {
    if (i % group_size == 0) groups.emplace_back();
    groups.back().push_back(std::move(reply.items[i]));
  }
  std::ranges::sort(groups, {}, [](const std::vector<Reply>& group) { return ToText(group[0]); });
  reply.items.clear();
  for (std::vector<Reply>& group : groups) {
    std::ranges::move(group, std::back_inserter(reply.items));
  }
}

void SortSets(Reply& reply) {
  for (Reply& item : reply.items) SortSets(item);
  if (reply.type == Reply::Type::kSet) SortItems(reply, 1);
}

// Picked at random: only how many and of what type is the same.
void HideTexts(Reply& reply) {
  if (!reply.IsError()) reply.text.clear();
  reply.number = 0;
  for (Reply& item : reply.items) HideTexts(item);
}

// Goes through the whole collection and replies with all that was found, once.
template <typename Run>
Reply ScanAll(Words call, Run&& run) {
  const std::size_t cursor = EqualsIgnoringCase(call[0], "scan") ? 1 : 2;
  const std::size_t group_size =
      IsAny(call[0], {"scan", "sscan"}) ||
              HasAny({call.begin() + 3, call.end()}, {"novalues", "noscores"})
          ? 1
          : 2;
  std::set<std::string> found;
  while (true) {
    const Reply reply = run(call);
    if (reply.items.size() != 2) return reply;
    const std::vector<Reply>& items = reply.items[1].items;
    for (std::size_t i = 0; i < items.size(); i += group_size) {
      const std::size_t last = std::min(i + group_size, items.size()) - 1;
      found.insert(ToText(Reply::Array({items[i], items[last]})));
    }
    call[cursor] = reply.items[0].text;
    if (call[cursor] == "0") break;
  }
  std::vector<Reply> all;
  for (const std::string& text : found) all.push_back(Reply::Bulk(text));
  return Reply::Array(std::move(all));
}

// A random history on empty databases, ours and Redis's, until an answer differs.
// Threads: owned by its test.
class Comparison {
 public:
  Comparison(RedisClient& redis, RespVersion version, FeatureLevel level = kFeatureLevelMax)
      : redis_(redis), version_(version) {
    shard_.level = level;
    redis_.Run({"FLUSHALL"});
  }

  // Empty when the answers are the same.
  std::string Run(const Words& call) {
    if (IsUndefined(call)) return "";
    if (EqualsIgnoringCase(call[0], "xadd") && std::ranges::find(call, "*") != call.end()) {
      return AddWithRedisId(call);
    }
    shard_.now = Now();
    // Only ZSCAN makes the text of a score itself, so below level 3 its digits must agree.
    const bool shortens = IsAny(call[0], {"zscan"})
                              ? is_redis74()
                              : MatchesGlob("*z*", call[0], LetterCase::kIgnored);
    const auto shortened = [&](Reply reply) {
      if (shortens) ShortenScores(reply);
      return reply;
    };
    const auto run_ours = [&](const Words& words) {
      return shortened(AsReceived(shard_.Run(words), version_));
    };
    const auto run_theirs = [&](const Words& words) { return shortened(RunTheirs(words)); };
    const bool is_scan = (EqualsIgnoringCase(call[0], "scan") && call.size() > 1) ||
                         (IsAny(call[0], {"hscan", "zscan", "sscan"}) && call.size() > 2);
    Reply ours = is_scan ? ScanAll(call, run_ours) : run_ours(call);
    Reply theirs = is_scan ? ScanAll(call, run_theirs) : run_theirs(call);
    if (EqualsIgnoringCase(call[0], "spop") && !ours.IsError()) PopAsRedis(call[1], ours, theirs);
    if (EqualsIgnoringCase(call[0], "dump")) return Exchange(call, ours, theirs);
    const auto is_distance = [](const auto& word) { return EqualsIgnoringCase(word, "storedist"); };
    if (std::ranges::any_of(call, is_distance)) StoreDistancesAsRedis(call);
    Equalize(call[0], ours, theirs);
    // We look at all of a HyperLogLog before its first use, Redis at what it needs.
    if (ours.text.starts_with("INVALIDOBJ")) return Run(DeletingAll(call));
    if (ToText(ours) == ToText(theirs)) return "";
    return "ours:\n" + ToText(ours) + "Redis's:\n" + ToText(theirs);
  }

  // Empty when every key has the same value, also after each has restored what the other dumped.
  std::string CompareContents() {
    const Reply keys = redis_.Run({"KEYS", "*"});
    std::string difference = Run({"KEYS", "*"});
    for (const Reply& key : keys.items) difference += CompareValue(key.text);
    if (!difference.empty()) return difference;
    for (const Reply& key : keys.items) {
      difference += Run({"DUMP", key.text});
      difference += CompareValue(key.text);
    }
    return difference + shard_.Inconsistency();
  }

 private:
  bool is_redis74() const { return shard_.level >= kFeatureLevelRedis74; }

  std::string CompareFieldExpiries(const std::string& key) {
    Words call = {"HPEXPIRETIME", key, "FIELDS", std::to_string(redis_.Run({"HLEN", key}).integer)};
    for (const Reply& field : redis_.Run({"HKEYS", key}).items) call.push_back(field.text);
    return Run(call);
  }

  std::string CompareValue(const std::string& key) {
    const std::string type = redis_.Run({"TYPE", key}).text;
    std::string difference = Run({"TYPE", key}) + Run({"PEXPIRETIME", key});
    if (type == "string") difference += Run({"GET", key});
    if (type == "hash") difference += Run({"HGETALL", key}) + CompareFieldExpiries(key);
    if (type == "list") difference += Run({"LRANGE", key, "0", "-1"});
    if (type == "set") difference += Run({"SMEMBERS", key});
    if (type == "stream") difference += Run({"XINFO", "STREAM", key, "FULL", "COUNT", "0"});
    if (type == "zset") difference += Run({"ZRANGE", key, "0", "-1", "WITHSCORES"});
    return difference;
  }

  // Each restores what the other has dumped. Whether that is the same comes out later.
  std::string Exchange(const Words& call, const Reply& ours, const Reply& theirs) {
    if (ours.type != Reply::Type::kBulkString || theirs.type != Reply::Type::kBulkString) {
      return ToText(ours) == ToText(theirs) ? "" : ToText(ours) + ToText(theirs);
    }
    const Reply expiry = redis_.Run({"PEXPIRETIME", call[1]});
    Words restore = {"RESTORE", call[1],  std::to_string(std::max<std::int64_t>(expiry.integer, 0)),
                     "",        "ABSTTL", "REPLACE"};
    restore[3] = theirs.text;
    const std::string here = ToText(shard_.Run(restore));
    if (here != "+OK\n") return "ours: " + here;
    is_exchanging_ = true;
    std::string difference = CompareValue(call[1]);
    is_exchanging_ = false;
    if (!difference.empty()) return difference;
    restore[3] = ours.text;
    const std::string there = ToText(redis_.Run(restore));
    // Our payload lacks the time at which a consumer was last active, so both have to lose it.
    if (redis_.Run({"TYPE", call[1]}).text == "stream") shard_.Run(restore);
    return there == "+OK\n" ? "" : "Redis's: " + there;
  }

  // Each picked its own members. Ours get back what we popped, and lose what Redis popped.
  void PopAsRedis(const std::string& key, const Reply& ours, const Reply& theirs) {
    const auto run = [&](const char* command, const Reply& popped) {
      Words change = {command, key};
      if (popped.type == Reply::Type::kBulkString) change.push_back(popped.text);
      for (const Reply& member : popped.items) change.push_back(member.text);
      if (change.size() > 2) shard_.Run(change);
    };
    run("SADD", ours);
    run("SREM", theirs);
  }

  // Ours are rounded as on every machine, which may change the last bit.
  void StoreDistancesAsRedis(const Words& call) {
    constexpr double kRoundingMax = 1e-6;
    for (const std::string& key : call) {
      for (const Reply& member : redis_.Run({"ZRANGE", key, "0", "-1"}).items) {
        const Reply score = redis_.Run({"ZSCORE", key, member.text});
        const double theirs = score.text.empty() ? score.number : std::stod(score.text);
        if (std::abs(shard_.Run({"ZSCORE", key, member.text}).number - theirs) < kRoundingMax) {
          shard_.Run({"ZADD", key, fmt::format("{:.17g}", theirs), member.text});
        }
      }
    }
  }

  // Its clock gives the id, so ours gets it from Redis.
  std::string AddWithRedisId(Words call) {
    const Reply theirs = redis_.Run(call);
    if (!theirs.IsError() && !theirs.IsNull()) *std::ranges::find(call, "*") = theirs.text;
    shard_.now = Now();
    const Reply ours = AsReceived(shard_.Run(call), version_);
    if (ToText(ours) == ToText(theirs)) return "";
    return "ours:\n" + ToText(ours) + "Redis's:\n" + ToText(theirs);
  }

  static Words DeletingAll(const Words& call) {
    Words deletion = call;
    deletion[0] = "DEL";
    return deletion;
  }

  Reply RunWithoutWaiting(const Words& call) {
    redis_.Run({"MULTI"});
    Reply queued = redis_.Run(call);
    const Reply replies = redis_.Run({"EXEC"});
    return replies.items.empty() ? queued : replies.items[0];
  }

  Reply RunTheirs(const Words& call) {
    // Redis counts keys whose time has come until it meets them.
    if (EqualsIgnoringCase(call[0], "dbsize")) redis_.Run({"SCAN", "0", "COUNT", "1000"});
    const std::vector<std::string_view> arguments(call.begin(), call.end());
    const auto spec = DataCommandTable().Resolve(arguments);
    if (spec && Has((*spec)->flags, CommandFlag::kBlocking)) return RunWithoutWaiting(call);
    if (!EqualsIgnoringCase(call[0], "pfcount") || call.size() != 2) return redis_.Run(call);
    // It notes down an estimate where clients can read it. We do not: the command only reads.
    const Reply note = redis_.Run({"GETRANGE", call[1], "8", "15"});
    Reply reply = redis_.Run(call);
    if (!reply.IsError() && !note.text.empty()) redis_.Run({"SETRANGE", call[1], "8", note.text});
    return reply;
  }

  // Ranges of names are defined only where all members have one score, and cursors only when a scan
  // has returned them. Redis 7.0 negates the rank of LPOS, which the least integer does not
  // survive.
  bool IsUndefined(const Words& call) {
    if (call[0].starts_with(kOurOwn)) return true;
    const std::size_t cursor = EqualsIgnoringCase(call[0], "scan") ? 1 : 2;
    if (MatchesGlob("*scan", call[0], LetterCase::kIgnored) && call.size() > cursor &&
        std::strtoull(call[cursor].c_str(), nullptr, 10) != 0) {
      return true;
    }
    // What SORT compares by may be the same for several elements, or for all of them.
    if (MatchesGlob("sort*", call[0], LetterCase::kIgnored) && call.size() > 2) {
      const auto has = [&](std::string_view word) {
        return std::ranges::any_of(call, [&](auto& o) { return EqualsIgnoringCase(o, word); });
      };
      return has("by") && (has("alpha") || redis_.Run({"TYPE", call[1]}).text == "set");
    }
    if (!is_redis74() && EqualsIgnoringCase(call[0], "lpos") &&
        std::ranges::find(call, "-9223372036854775808") != call.end()) {
      return true;
    }
    if (is_redis74() && call[0] == "xgroup") return ReadsMoreThanWasAdded(call);
    if (MatchesGlob("xread*", call[0], LetterCase::kIgnored)) return IsUndefinedRead(call);
    if (!std::ranges::any_of(call, [](const auto& word) {
          return MatchesGlob("*bylex", word, LetterCase::kIgnored) ||
                 MatchesGlob("zlex*", word, LetterCase::kIgnored);
        })) {
      return false;
    }
    return std::ranges::any_of(call, [&](const std::string& key) {
      const Reply lowest = redis_.Run({"ZRANGE", key, "0", "0", "WITHSCORES"});
      const Reply highest = redis_.Run({"ZRANGE", key, "-1", "-1", "WITHSCORES"});
      return !lowest.IsError() && !lowest.items.empty() && ScoreOf(lowest) != ScoreOf(highest);
    });
  }
  // We lower ENTRIESREAD then, as Redis 8 does. Redis 7.4 shows a negative lag.
  bool ReadsMoreThanWasAdded(const Words& call) {
    if (call.size() < 3) return false;
    const std::vector<Reply> facts = redis_.Run({"XINFO", "STREAM", call[2]}).items;
    const auto name = std::ranges::find(facts, "entries-added", &Reply::text);
    const std::int64_t added = name == facts.end() ? 0 : std::next(name)->integer;
    return std::ranges::adjacent_find(call, [&](const auto& option, const auto& number) {
             return IsAny(option, {"entriesread"}) && ParseInteger(number).value_or(0) > added;
           }) != call.end();
  }
  // It must not wait for long. A group that reads a stream twice in one call gets less from us.
  static bool IsUndefinedRead(const Words& call) {
    std::set<std::string> words;
    bool is_undefined = false;
    for (std::size_t i = 1; i < call.size(); ++i) {
      const std::int64_t number = ParseInteger(call[i]).value_or(-1);
      if (EqualsIgnoringCase(call[i - 1], "block")) is_undefined |= number == 0 || number > 20;
      if (call[i].starts_with("stream") && call[0] == "xreadgroup") {
        is_undefined |= !words.insert(call[i]).second;
      }
    }
    return is_undefined;
  }
  static std::string ScoreOf(const Reply& range) {
    const Reply& last = range.items.back();
    return ToText(last.items.empty() ? last : last.items.back());
  }

  // In what XINFO and XPENDING say, times are about the same, and Redis counts nodes, we pages.
  void EqualizeStreams(Reply& ours, const Reply& theirs) {
    constexpr std::int64_t kRecentMillis = 1'000'000'000'000;
    for (std::size_t i = 0; i < std::min(ours.items.size(), theirs.items.size()); ++i) {
      const std::string name = i == 0 ? "" : ours.items[i - 1].text;
      std::int64_t& number = ours.items[i].integer;
      const std::int64_t other = theirs.items[i].integer;
      const bool is_time = name == "idle" || (name == "inactive" && std::min(number, other) >= 0) ||
                           number > kRecentMillis ||
                           (i == 2 && ours.items.size() == 4);  // a row of XPENDING
      const bool is_negative_lag = is_redis74() && name == "lag" && other < 0 && number == 0;
      if (name.starts_with("radix-tree") || is_negative_lag ||
          (is_exchanging_ && name == "active-time") ||
          (is_time && std::abs(number - other) < kClocksApartMax)) {
        number = other;
      }
      EqualizeStreams(ours.items[i], theirs.items[i]);
    }
  }

  static void EqualizeTimes(Reply& ours, const Reply& theirs) {
    if (std::min(ours.integer, theirs.integer) > 0 &&
        std::abs(ours.integer - theirs.integer) < kClocksApartMax) {
      ours.integer = theirs.integer;
    }
    for (std::size_t i = 0; i < std::min(ours.items.size(), theirs.items.size()); ++i) {
      EqualizeTimes(ours.items[i], theirs.items[i]);
    }
  }

  void Equalize(const std::string& name, Reply& ours, Reply& theirs) {
    if (IsAny(name, {"xinfo", "xpending"})) EqualizeStreams(ours, theirs);
    if (MatchesGlob("*ttl", name, LetterCase::kIgnored) ||
        MatchesGlob("*expiretime", name, LetterCase::kIgnored)) {
      EqualizeTimes(ours, theirs);
    }
    for (Reply* reply : {&ours, &theirs}) {
      if (IsAny(name, {"hrandfield", "randomkey", "spop", "srandmember", "zrandmember"})) {
        HideTexts(*reply);
      }
      if (IsAny(name, {"keys", "hkeys", "hvals", "smembers", "sinter", "sunion", "sdiff"})) {
        SortItems(*reply, 1);
      }
      if (EqualsIgnoringCase(name, "hgetall")) SortItems(*reply, 2);
    }
  }

  static constexpr std::int64_t kClocksApartMax = 60'000;

  RedisClient& redis_;
  const RespVersion version_;
  TestShard shard_;
  bool is_exchanging_ = false;  // a payload need not keep when a consumer was last active
};

struct Difference {
  std::size_t at = 0;  // the number of the call
  std::string text = {};
};

std::optional<Difference> FindDifference(std::span<const Words> calls, RedisClient& redis,
                                         RespVersion version, FeatureLevel level) {
  Comparison comparison(redis, version, level);
  for (std::size_t i = 0; i < calls.size(); ++i) {
    std::string text = comparison.Run(calls[i]);
    if (text.empty() && i + 1 == calls.size()) text = comparison.CompareContents();
    if (!text.empty()) return Difference{i, std::move(text)};
  }
  return std::nullopt;
}

// Leaves out what the difference at the end of `calls` does not need.
std::string Explain(std::vector<Words> calls, RedisClient& redis, RespVersion version,
                    FeatureLevel level) {
  for (std::size_t size = calls.size() / 2; size > 0; size /= 2) {
    for (std::size_t at = 0; at + size < calls.size();) {
      std::vector<Words> fewer = calls;
      const auto first = fewer.begin() + static_cast<std::ptrdiff_t>(at);
      fewer.erase(first, first + static_cast<std::ptrdiff_t>(size));
      const std::optional<Difference> difference = FindDifference(fewer, redis, version, level);
      if (difference.has_value() && difference->at + 1 == fewer.size()) {
        calls = std::move(fewer);
      } else {
        at += size;
      }
    }
  }
  std::string text;
  for (const Words& call : calls) {
    for (const std::string& word : call) text += "\"" + EscapeGolden(word) + "\" ";
    text += "\n";
  }
  return text + FindDifference(calls, redis, version, level).value().text;
}

template <const Reference& kReference>
class ComparisonTest : public testing::Test {
 protected:
  void SetUp() override {
    const char* const binary = std::getenv(kReference.variable);
    if (binary == nullptr || !fs::exists(binary)) {
      GTEST_SKIP() << "set " << kReference.variable << " to a server with " << kReference.version;
    }
    redis_ = std::make_unique<RedisServer>(binary);
    const Reply info = RedisClient(*redis_, RespVersion::kResp2).Run({"INFO", "server"});
    ASSERT_TRUE(info.text.contains(kReference.version)) << info.text;
  }

  // Random histories of the calls that `is_wanted`, which also gets the history's seed.
  void CompareHistories(const std::function<bool(const Words&, std::uint64_t)>& is_wanted) {
    constexpr std::uint64_t kCallsPerHistory = 250;
    constexpr std::uint64_t kShownMax = 20;
    constexpr FeatureLevel kLevel = kReference.level;
    const std::uint64_t count = FromEnvironment("SESHAT_RANDOM_COMMANDS", 10'000);
    const std::uint64_t first_seed = FromEnvironment("SESHAT_RANDOM_SEED", 1);
    RedisClient resp2(*redis_, RespVersion::kResp2);
    RedisClient resp3(*redis_, RespVersion::kResp3);
    std::set<std::string> shown;
    for (std::uint64_t seed = first_seed;
         (seed - first_seed) * kCallsPerHistory < count && shown.size() < kShownMax; ++seed) {
      const RespVersion version = seed % 2 == 0 ? RespVersion::kResp2 : RespVersion::kResp3;
      RedisClient& redis = seed % 2 == 0 ? resp2 : resp3;
      RandomCommands commands(seed, RandomExpiries::kFarOrPast);
      std::vector<Words> calls;
      while (calls.size() < kCallsPerHistory) {
        Words call = calls.size() % 3 == 2 ? commands.NextRead() : commands.NextWrite();
        if (is_wanted(call, seed)) calls.push_back(std::move(call));
      }
      const std::optional<Difference> difference = FindDifference(calls, redis, version, kLevel);
      if (!difference.has_value()) continue;
      calls.resize(difference->at + 1);
      if (!FindDifference(calls, redis, version, kLevel).has_value()) {
        ADD_FAILURE() << "seed " << seed << ", not seen again:\n" << difference->text;
        continue;
      }
      if (!shown.insert(calls.back()[0]).second) continue;
      ADD_FAILURE() << "seed " << seed << ":\n" << Explain(calls, redis, version, kLevel);
    }
  }

  std::unique_ptr<RedisServer> redis_;
};

using RedisComparisonTest = ComparisonTest<kRedis74>;
using Redis70ComparisonTest = ComparisonTest<kRedis70>;
using Redis8ComparisonTest = ComparisonTest<kRedis8>;
using ValkeyComparisonTest = ComparisonTest<kValkey>;

// Entries get pending, and fields get TTLs, only where much is done with few keys.
bool FitsTheme(const Words& call, std::uint64_t seed) {
  if (seed % 5 == 0) return call[0].starts_with('x');
  return seed % 7 != 0 || call[0].starts_with('h');
}

TEST_F(RedisComparisonTest, RandomCommandsGetTheSameAnswers) {
  CompareHistories([](const Words& call, std::uint64_t seed) {
    // tests/process/test_import_streams.py compares these with Redis 8.
    if (HasAny(call, {"keepref", "delref", "acked"})) return false;
    // Where approximate trimming stops among large entries depends on their encoding.
    if (seed % 3 == 0 ? HasAny(call, {"~"}) : IsAny(call[0], {"xadd"}) && call.size() > 40)
      return false;
    return !IsAfterRedis74(call) && !IsLooseFieldExpiry(call) && !HasLooseCursor(call) &&
           !HasLooseCount(call) && FitsTheme(call, seed);
  });
}

// Later commands and options are among the calls: both have to refuse them.
TEST_F(Redis70ComparisonTest, RandomCommandsGetTheSameAnswersAtLevel2) {
  CompareHistories([](const Words& call, std::uint64_t seed) {
    // Redis 7.0 has it, but a replica below level 3 does not.
    return !IsAny(call[0], {"restore-asking"}) && FitsTheme(call, seed);
  });
}

TEST_F(Redis8ComparisonTest, RandomCallsOfLaterCommandsGetTheSameAnswers) {
  CompareHistories([](const Words& call, std::uint64_t /*seed*/) {
    // We refuse a comparison together with NX or XX. Redis 8 does so only in one order.
    if (HasAny(call, {"nx", "xx"}) && HasAny(call, {"ifeq", "ifne", "ifdeq", "ifdne"}))
      return false;
    // It sends two replies if a malformed digest comes with GET.
    if (HasAny(call, {"get"}) && HasAny(call, {"ifdeq", "ifdne"})) return false;
    return !IsOnlyInValkey(call) && !IsJsonCall(call) &&
           (IsAfterRedis74(call) || IsLooseFieldExpiry(call) ||
            IsAny(call[0], {"get", "hget", "hincrby", "hlen", "hset", "set"}));
  });
}

TEST_F(ValkeyComparisonTest, ItsOwnCommandsGetTheSameAnswers) {
  RedisClient valkey(*redis_, RespVersion::kResp3);
  Comparison comparison(valkey, RespVersion::kResp3);
  for (const char* line :
       {"DELIFEQ s a", "SET s a", "DELIFEQ s b", "DELIFEQ s", "SET s b IFEQ b",
        "SET s b IFEQ a GET", "SET s c IFEQ b NX", "DELIFEQ s b", "EXISTS s", "ZADD z 1 a 2 b",
        "DELIFEQ z a", "ZSCAN z 0 NOSCORES", "ZSCAN z 0 NOSCORES MATCH b"}) {
    EXPECT_EQ(comparison.Run(SplitLine(line)), "") << line;
  }
}

TEST_F(RedisComparisonTest, ScoresAreLaidOutTheSame) {
  RedisClient redis(*redis_, RespVersion::kResp2);
  for (const char* digits : {"1", "-1.5", "1.25", "3.1", "1.234567", "7.65432101"}) {
    for (int exponent = -25; exponent <= 18; ++exponent) {
      const std::string score = fmt::format("{}e{}", digits, exponent);
      redis.Run({"ZADD", "z", score, "m"});

      EXPECT_EQ(FormatDouble(ParseDouble(score).value()), redis.Run({"ZSCORE", "z", "m"}).text);
    }
  }
}

TEST_F(RedisComparisonTest, OddLinesGetTheSameAnswers) {
  RedisClient redis(*redis_, RespVersion::kResp3);
  Comparison comparison(redis, RespVersion::kResp3);
  for (const char* line :
       {"", "FOO", "foo a b", "\"f\\x00o\" \"a\\nb\"", "GET", "get a b", "MSET a", "MSET a 1 b",
        "EXPIRE k 10 \"a\\r\\nb\"", "EXPIRE k 10 \"a\\r\\n\"", "EXPIRE k 10 \"a\\x00b\"",
        "FLUSHALL x", "FLUSHDB ASYNC SYNC", "SET k v \"\"", "SET \"\" \"\"", "GET \"\"",
        "TYPE \"\""}) {
    Words call = SplitLine(line);
    if (call.empty()) call.emplace_back("");
    EXPECT_EQ(comparison.Run(call), "") << line;
  }
}

TEST_F(RedisComparisonTest, UnknownCommandsAreQuotedToTheSameLength) {
  RedisClient redis(*redis_, RespVersion::kResp2);
  Comparison comparison(redis, RespVersion::kResp2);
  for (std::size_t size : {0, 1, 120, 127, 128, 129, 300}) {
    const std::string word(size, 'x');
    for (const Words& call :
         {Words{"y" + word}, Words{"y", word}, Words{"y", word, word}, Words{"y", "a", word},
          Words{"y", word.substr(0, size / 2), "b", word}}) {
      EXPECT_EQ(comparison.Run(call), "");
    }
  }
}

// Streams of random commands are short.
TEST_F(RedisComparisonTest, LongStreamsAreExchanged) {
  RedisClient redis(*redis_, RespVersion::kResp3);
  Comparison comparison(redis, RespVersion::kResp3);
  Random random(1);
  std::uint64_t ms = 0;
  for (int i = 0; i < 400; ++i) {
    ms += random.Below(std::uint64_t{1} << random.Below(54));
    Words call = {"XADD", "s", std::to_string(ms) + "-*"};
    for (std::uint64_t fields = 1 + random.Below(random.Chance(1, 50) ? 300 : 2); fields > 0;
         --fields) {
      call.push_back("field" + std::to_string(random.Below(2)));
      call.emplace_back(random.Below(random.Chance(1, 20) ? 200'000 : 100), 'v');
    }
    ASSERT_EQ(comparison.Run(call), "");
  }
  for (const char* line : {"XGROUP CREATE s g 0", "XREADGROUP GROUP g c COUNT 150 STREAMS s >",
                           "XREADGROUP GROUP g d COUNT 150 STREAMS s >", "XTRIM s MAXLEN 350"}) {
    ASSERT_EQ(comparison.Run(SplitLine(line)), "") << line;
  }

  EXPECT_EQ(comparison.CompareContents(), "");
}

// --- COMMAND.

using Inspect = Reply (*)(const CommandTable&, Arguments);

std::string Ask(Inspect inspect, const Words& words) {
  const std::vector<std::string_view> arguments(words.begin(), words.end());
  Reply reply = AsReceived(inspect(DataCommandTable(), arguments), RespVersion::kResp3);
  SortSets(reply);
  return ToText(reply);
}

std::string Ask(RedisClient& redis, const Words& words) {
  Reply reply = redis.Run(words);
  SortSets(reply);
  return ToText(reply);
}

TEST_F(RedisComparisonTest, KeysAreWhereRedisFindsThem) {
  RedisClient redis(*redis_, RespVersion::kResp3);
  RandomCommands commands(1, RandomExpiries::kFarOrPast);
  for (int i = 0; i < 3000; ++i) {
    Words words = i % 2 == 0 ? commands.NextRead() : commands.NextWrite();
    if (words.size() == 1 || words[0].starts_with(kOurOwn) || IsAfterRedis74(words)) continue;
    // Redis runs PFMERGE without a source, but cannot tell its key.
    if (words.size() == 2 && words[0] == "pfmerge") continue;
    // In a count such as "1.7" Redis's GETKEYS reads the leading digits; the command refuses it.
    const CommandSpec* const spec = DataCommandTable().Find(words[0]);
    const auto count_at = static_cast<std::size_t>(spec == nullptr ? 0 : spec->keys.count_at);
    if (count_at > 0 && count_at < words.size() && !ParseInteger(words[count_at])) continue;
    words.insert(words.begin(), {"COMMAND", "GETKEYSANDFLAGS"});
    EXPECT_EQ(Ask(FindKeysAndFlagsOfCommand, words), Ask(redis, words))
        << testing::PrintToString(words);
  }
}

TEST_F(RedisComparisonTest, OddQuestionsGetTheSameAnswers) {
  RedisClient redis(*redis_, RespVersion::kResp3);
  const auto compare = [&](Inspect inspect, const char* line) {
    EXPECT_EQ(Ask(inspect, SplitLine(line)), Ask(redis, SplitLine(line))) << line;
  };
  for (const char* line : {"COMMAND GETKEYS GET k", "COMMAND GETKEYS GET a b",
                           "COMMAND GETKEYS DBSIZE x", "COMMAND GETKEYS NONE a"}) {
    compare(FindKeysOfCommand, line);
  }
  for (const char* line :
       {"COMMAND LIST WHAT", "COMMAND LIST FILTERBY", "COMMAND LIST FILTERBY WHAT x",
        "COMMAND LIST FILTERBY ACLCAT none", "COMMAND LIST FILTERBY MODULE none"}) {
    compare(ListCommands, line);
  }
  compare(DescribeCommands, "COMMAND INFO nonsense get|x");
  compare(DocumentCommands, "COMMAND DOCS nonsense");
}

bool IsInRedis74(const CommandSpec& spec) {
  return !spec.full_name.starts_with(kOurOwn) && !IsAfterRedis74({std::string(spec.full_name)});
}

// Everything that COMMAND INFO tells. Remarks on keys are in words of our own, and subcommands, of
// which we do not have all, are looked at by themselves.
TEST_F(RedisComparisonTest, TheTableAgrees) {
  RedisClient redis(*redis_, RespVersion::kResp3);
  constexpr std::size_t kKeySpecifications = 8;
  constexpr std::size_t kSubcommands = 9;
  const auto facts_of = [&](Reply reply) {
    reply.items.at(0).items.at(kSubcommands).items.clear();
    for (Reply& specification : reply.items.at(0).items.at(kKeySpecifications).items) {
      std::vector<Reply>& items = specification.items;
      if (items[0].text == "notes") items.erase(items.begin(), items.begin() + 2);
    }
    SortSets(reply);
    return ToText(reply);
  };
  const auto compare = [&](const CommandSpec& spec, const auto& self) -> void {
    const Words words = {"COMMAND", "INFO", std::string(spec.full_name)};
    const std::vector<std::string_view> arguments(words.begin(), words.end());
    const Reply ours = DescribeCommands(DataCommandTable(), arguments);
    EXPECT_EQ(facts_of(AsReceived(ours, RespVersion::kResp3)), facts_of(redis.Run(words)));
    for (const CommandSpec& subcommand : spec.subcommands) self(subcommand, self);
  };
  for (const CommandSpec* spec : DataCommandTable().commands()) {
    if (IsInRedis74(*spec)) compare(*spec, compare);
  }
}

// Blanks what is prose, and drops the names of arguments, which are our own too. Subcommands are
// looked at by themselves.
void KeepFacts(Reply& docs) {
  std::vector<Reply> facts;
  for (std::size_t i = 0; i + 1 < docs.items.size(); i += 2) {
    const std::string& field = docs.items[i].text;
    Reply& value = docs.items[i + 1];
    if (IsAny(field, {"name", "display_text", "complexity", "subcommands"})) continue;
    if (IsAny(field, {"summary", "replaced_by"})) value.text.clear();
    if (field == "history") {
      for (Reply& change : value.items) change.items[1].text.clear();
    }
    if (field == "arguments") std::ranges::for_each(value.items, KeepFacts);
    facts.insert(facts.end(), {docs.items[i], std::move(value)});
  }
  docs.items = std::move(facts);
}

TEST_F(RedisComparisonTest, TheDocumentedFactsAgree) {
  RedisClient redis(*redis_, RespVersion::kResp3);
  const auto compare = [&](const CommandSpec& spec) {
    Reply ours = AsReceived(DocsOf(spec.full_name).description, RespVersion::kResp3);
    Reply theirs = redis.Run({"COMMAND", "DOCS", std::string(spec.full_name)}).items.at(1);
    KeepFacts(ours);
    KeepFacts(theirs);
    EXPECT_EQ(ToText(ours), ToText(theirs)) << spec.full_name;
  };
  for (const CommandSpec* spec : DataCommandTable().commands()) {
    const bool has_later_options =
        IsAny(std::string(spec->full_name), {"set", "xadd", "xtrim", "zscan"});
    if (!IsInRedis74(*spec) || has_later_options) continue;
    compare(*spec);
    std::ranges::for_each(spec->subcommands, compare);
  }
}

}  // namespace
}  // namespace seshat
