// Random bytes, and valid input with random changes, for everything that reads bytes of users. Runs
// that matter are those under AddressSanitizer: all that is expected is an answer.
#include <gtest/gtest.h>

#include <array>
#include <atomic>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/random.h"
#include "seshat/scripting/script_engine.h"
#include "test_script_host.h"

namespace seshat {
namespace {

constexpr int kRounds = 3'000;

std::string RandomBytes(Random& random, std::string_view alphabet) {
  std::string bytes(random.Below(40), '\0');
  for (char& byte : bytes) {
    byte = alphabet.empty() ? static_cast<char>(random.Below(256))
                            : alphabet[random.Below(alphabet.size())];
  }
  return bytes;
}

std::string Changed(Random& random, std::string bytes) {
  for (std::uint64_t i = random.Below(3); i > 0 && !bytes.empty(); --i) {
    bytes[random.Below(bytes.size())] = static_cast<char>(random.Below(256));
  }
  return bytes.substr(0, bytes.size() - random.Below(bytes.size() / 4 + 1));
}

// Gives random and nearly valid bytes to `script` as ARGV[1] and ARGV[2].
void FeedGarbage(std::string_view script, std::string_view alphabet,
                 const std::vector<std::string>& valid) {
  ScriptEngine engine({.memory_bytes = 8 * 1024 * 1024});
  TestScriptHost host;
  const LuaScript parsed = ReadScript(script).value();
  Random random(1);
  for (int i = 0; i < kRounds; ++i) {
    const std::string first = i % 2 == 0 ? RandomBytes(random, alphabet)
                                         : Changed(random, valid[random.Below(valid.size())]);
    const std::string second = RandomBytes(random, i % 3 == 0 ? std::string_view() : alphabet);
    const std::array<std::string_view, 2> arguments = {first, second};
    engine.Run(parsed, {.arguments = arguments}, host);
  }
  EXPECT_EQ(engine.Run(ReadScript("return 1").value(), {}, host), Reply::Integer(1));
}

TEST(GarbageTest, ScriptsOfRandomBytesGetAnAnswer) {
  ScriptEngine engine({.memory_bytes = 8 * 1024 * 1024});
  TestScriptHost host;
  Random random(1);
  const std::vector<std::string> words = {
      "return ", "local a = ", "{",     "}",    "(",  ")",    "function", " end ",
      " if ",    " then ",     "'x'",   "1",    ", ", " .. ", "string.",  "rep",
      "redis.",  "call",       "pcall", "KEYS", "a",  "[1]",  "#",        " for i = 1, 9 do ",
      "\n",      "--",         "[["};
  const std::atomic<bool> stop = true;
  for (int i = 0; i < kRounds; ++i) {
    std::string text = RandomBytes(random, "");
    if (i % 4 != 0) {
      text.clear();
      for (std::uint64_t n = random.Below(12); n > 0; --n)
        text += words[random.Below(words.size())];
    }
    if (const auto script = ReadScript(text)) engine.Run(*script, {.stop = &stop}, host);
    if (const auto library = ReadLibrary("#!lua name=a" + text))
      std::ignore = engine.Load(*library, host, &stop);
  }
  EXPECT_EQ(engine.Run(ReadScript("return 1").value(), {}, host), Reply::Integer(1));
}

TEST(GarbageTest, JsonGetsAnAnswer) {
  FeedGarbage("return cjson.encode(cjson.decode(ARGV[1]))", "[]{}:,\"\\u0123eE+-.tfn ",
              {R"({"a": [1, 2.5e3, null, true], "b\u00e9": "\ud83d\ude00"})", "[[[[1]]], {}]"});
}

TEST(GarbageTest, MessagePackGetsAnAnswer) {
  FeedGarbage("return cmsgpack.pack(cmsgpack.unpack(ARGV[1]))",
              "\x81\x91\x92\xa1\xc0\xc1\xcb\xcf\xd9\xdb\xdc\xdd\xde\xdf\xff\x01",
              {"\x82\xa1x\x93\x01\x02\x03\xa1y\xcb?\xf0zzzzzz", "\xdd\xff\xff\xff\xff\x01"});
}

TEST(GarbageTest, StructGetsAnAnswer) {
  FeedGarbage(
      "local a = {pcall(struct.unpack, ARGV[1], ARGV[2])} pcall(struct.size, ARGV[1]) "
      "return struct.pack(ARGV[1], unpack(a, 2))",
      "bBhHlLiITfdsxc<>!0123 ", {"bBhHlLiITfdx", ">!4i3dc0", "Bc0sz"});
}

TEST(GarbageTest, PatternsGetAnAnswer) {
  FeedGarbage(
      "for _, f in ipairs({string.find, string.match, string.gsub}) do pcall(f, ARGV[2], ARGV[1], "
      "ARGV[2]) end for _ in string.gmatch(ARGV[2], ARGV[1]) do end return 1",
      "%()[]^$.*+-?abf1", {"^(%a+)%s*=%s*(.-)$", "%b()%f[%a]", "[^%]a-f]*()"});
}

}  // namespace
}  // namespace seshat
