// What testdata/scripts.txt cannot show: the host's side, bounds, and what lasts between scripts.
#include "seshat/scripting/script_engine.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "test_script_host.h"

namespace seshat {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::Pair;

LuaScript ScriptOf(std::string_view text) {
  return ReadScript(text).value();
}

LuaLibrary LibraryOf(std::string_view text) {
  return ReadLibrary("#!lua name=test\n" + std::string(text)).value();
}

class ScriptEngineTest : public testing::Test {
 protected:
  Reply Run(std::string_view text, const ScriptCall& call = {}) {
    return engine_.Run(ScriptOf(text), call, host_);
  }
  // The text of an error, or else a bulk string.
  std::string TextOf(std::string_view text, const ScriptCall& call = {}) {
    return Run(text, call).text;
  }

  TestScriptHost host_;
  ScriptEngine engine_{{.memory_bytes = 4 * 1024 * 1024}};
};

TEST_F(ScriptEngineTest, CallGivesEveryArgumentAsItsBytes) {
  Run(R"(redis.call('echo', 'a\0b', 12, 0.1, 3.0e20, -0.5))");
  EXPECT_THAT(host_.calls, ElementsAre(ElementsAre("echo", std::string("a\0b", 3), "12", "0.1",
                                                   "3e+20", "-0.5")));
}

TEST_F(ScriptEngineTest, CallTakesThousandsOfArguments) {
  Run("local a = {} for i = 1, 7990 do a[i] = 1 end return redis.call('lpush', unpack(a))");
  ASSERT_EQ(host_.calls.size(), 1u);
  EXPECT_EQ(host_.calls[0].size(), 7991u);
}

TEST_F(ScriptEngineTest, LogGivesLevelAndText) {
  Run("redis.log(redis.LOG_WARNING, 'one', 2, {}, 'three')");
  EXPECT_THAT(host_.logs, ElementsAre(Pair(ScriptLogLevel::kWarning, "one 2 three")));
}

TEST_F(ScriptEngineTest, PairsAreFlatInResp2AndNestedInResp3) {
  class PairsHost : public TestScriptHost {
    Reply Call(Arguments) override { return Reply::Pairs({Reply::Bulk("m"), Reply::Double(1.5)}); }
  } host;
  const auto run = [&](std::string_view text) { return engine_.Run(ScriptOf(text), {}, host); };
  EXPECT_EQ(run("return redis.call('x')"), Reply::Array({Reply::Bulk("m"), Reply::Bulk("1.5")}));
  EXPECT_EQ(run("redis.setresp(3) return redis.call('x')"),
            Reply::Array({Reply::Array({Reply::Bulk("m"), Reply::Double(1.5)})}));
}

TEST_F(ScriptEngineTest, TheSeedDecidesRandomNumbers) {
  const std::string_view text = "return tostring(math.random())";
  const std::string first = TextOf(text, {.random_seed = 1});
  EXPECT_EQ(TextOf(text, {.random_seed = 1}), first);
  EXPECT_NE(TextOf(text, {.random_seed = 2}), first);
  EXPECT_EQ(TextOf("math.randomseed(1) " + std::string(text)), first);
}

// Each pair: what one script leaves behind, and a script that must see nothing of it.
TEST_F(ScriptEngineTest, ScriptsLeaveNothingBehind) {
  const std::vector<std::pair<std::string, std::string>> cases = {
      {"cjson.encode_number_precision(2) return 1", "return cjson.encode(3.14159)"},
      {"cjson.decode_max_depth(1) return 1", "return type(cjson.decode('[[1]]'))"},
      {"KEYS.x = 1 return 1", "return tostring(KEYS.x)"},
      {"redis.setresp(3) return 1", "return type(redis.call('debug', 'protocol', 'null'))"},
      {"math.randomseed(5) return 1", "return tostring(math.random())"},
      {"return pcall(table.insert, string, 'x')", "return tostring(string[1])"},
      {"return pcall(rawset, getmetatable(''), '__index', 1)", "return ('x'):upper()"},
      {"for _, t in ipairs({_G, string, getmetatable(_G)}) do pcall(rawset, t, 'y', 1) end return "
       "1",
       "return tostring(rawget(_G, 'y')) .. tostring(string.y)"},
      {"string.gsub('x', 'x', function() pcall(setmetatable, string, {}) end) return 1",
       "return type(getmetatable(string))"},
      {"collectgarbage('stop') return 1", "return 'x'"}};
  for (const auto& [first, second] : cases) {
    ScriptEngine fresh;
    const Reply expected = fresh.Run(ScriptOf(second), {}, host_);
    Run(first);
    EXPECT_EQ(Run(second), expected) << first;
    EXPECT_FALSE(expected.IsError()) << second;
  }
}

TEST_F(ScriptEngineTest, MemoryIsBounded) {
  for (const std::string_view text :
       {"local t = {} while true do t[#t + 1] = ('x'):rep(1000) .. #t end",
        "return ('x'):rep(100000000)", "local s = 'x' while true do s = s .. s end",
        "local t = {} for i = 1, 40 do t = {t, t} end return cjson.encode(t)",
        "local t = {1} for i = 1, 20 do t = {t, t} end return t",
        "local t = {} for i = 1, 16 do t = {t, t, t, t} end return cmsgpack.pack(t)",
        "return ('x'):rep(5000):gsub('x', ('y'):rep(5000))",
        "return struct.pack(('c0'):rep(3), ('x'):rep(6000000), ('x'):rep(6000000), 'x')"}) {
    EXPECT_THAT(TextOf(text), HasSubstr("not enough memory")) << text;
    EXPECT_LE(engine_.memory_bytes(), 4u * 1024 * 1024);
    EXPECT_EQ(TextOf("return tostring(1)"), "1") << text;
  }
}

TEST_F(ScriptEngineTest, ManyScriptsMakeRoomForEachOther) {
  const std::string filler(300'000, 'x');
  for (int i = 0; i < 100; ++i) {
    const std::string text = "local a = '" + filler + std::to_string(i) + "' return #a";
    ASSERT_EQ(Run(text).type, Reply::Type::kInteger) << i;
  }
  EXPECT_LT(engine_.cached_texts(), 100u);
}

TEST_F(ScriptEngineTest, TheOldestCompiledTextsAreForgotten) {
  ScriptEngine engine({.cached_texts = 2});
  for (int i = 0; i < 5; ++i) {
    const LuaScript script = ScriptOf("return " + std::to_string(i));
    EXPECT_EQ(engine.Run(script, {}, host_), Reply::Integer(i));
    EXPECT_LE(engine.cached_texts(), 2u);
  }
  engine.Clear();
  EXPECT_EQ(engine.cached_texts(), 0u);
  EXPECT_EQ(engine.Run(ScriptOf("return 7"), {}, host_), Reply::Integer(7));
}

// Each never ends by itself, and most try to survive.
TEST_F(ScriptEngineTest, StopEndsEveryScript) {
  for (const std::string_view text :
       {"while true do end", "while true do pcall(function() while true do end end) end",
        "local function f() while true do end end while true do xpcall(f, f) end",
        "while true do coroutine.resume(coroutine.create(function() while true do end end)) end",
        "local co = coroutine.wrap(function() while true do pcall(coroutine.yield) end end) "
        "while true do co() end",
        "while true do redis.pcall('ping') end",
        "return (('a'):rep(100)):find(('a?'):rep(100) .. ('a'):rep(100))",
        "return (('a'):rep(30000)):find('.-.-.-.-b')", "while true do pcall(error) end"}) {
    std::atomic<bool> stop = false;
    std::thread stopper([&] {
      // Whether the script has begun or not, it must end.
      std::this_thread::yield();
      stop = true;
    });
    const std::string error = TextOf(text, {.stop = &stop});
    stopper.join();
    EXPECT_THAT(error, HasSubstr("ERR Script killed by user with SCRIPT KILL...")) << text;
    EXPECT_EQ(TextOf("return tostring(1)"), "1") << text;
  }
}

TEST_F(ScriptEngineTest, StopNamesThePlaceAndEndsALoadToo) {
  const std::atomic<bool> stop = true;
  const LuaScript script = ScriptOf("while true do end");
  EXPECT_EQ(engine_.Run(script, {.stop = &stop}, host_).text,
            "ERR Script killed by user with SCRIPT KILL... script: " + script.sha1 +
                ", on @user_script:1.");
  const auto loaded = engine_.Load(LibraryOf("while true do end"), host_, &stop);
  ASSERT_FALSE(loaded);
  EXPECT_EQ(loaded.error().message(), "ERR Error registering functions: ERR FUNCTION LOAD timeout");
}

TEST_F(ScriptEngineTest, RecursionEndsInAnError) {
  for (const std::string_view text :
       {"local function f() return f() + 1 end return f()",
        "local t = setmetatable({}, {}) getmetatable(t).__index = function(t, k) return t[k] end "
        "return t.x",
        "local function f() return pcall(f) end return tostring(f())",
        "local function f(x) return x:gsub('x', f) end return f('x')",
        "return loadstring(('('):rep(100000))()", "return (('a'):rep(9999)):find(('a?'):rep(9999))",
        "return cjson.decode(('['):rep(100000))",
        "cjson.decode_max_depth(2^30) return cjson.decode(('['):rep(100000))",
        "local t = {} for i = 1, 1e5 do t = {t} end cjson.encode_max_depth(2^30) "
        "return cjson.encode(t)",
        "return cmsgpack.unpack(('\\145'):rep(100000))"}) {
    Run(text);  // some are caught by the script
    EXPECT_EQ(TextOf("return tostring(1)"), "1") << text;
  }
}

TEST_F(ScriptEngineTest, RepliesAreAsDeepAsPeersCanRead) {
  Reply reply = Run("local a = {} a[1] = a return a");
  std::size_t depth = 0;
  while (reply.type == Reply::Type::kArray) {
    ASSERT_EQ(reply.items.size(), 1u);
    reply = Reply(reply.items[0]);
    ++depth;
  }
  EXPECT_EQ(depth, ScriptLimits().reply_depth);
  EXPECT_EQ(reply, Reply::Error("ERR reached lua stack limit"));
}

TEST_F(ScriptEngineTest, LoadGivesFunctionsInTheirOrder) {
  const auto loaded = engine_.Load(LibraryOf(R"(
    redis.register_function('second', function() end)
    redis.register_function{function_name = 'first', callback = function() end,
                            description = 'text', flags = {'no-writes', 'allow-stale'}})"),
                                   host_);
  ASSERT_TRUE(loaded) << loaded.error().message();
  EXPECT_THAT(*loaded,
              ElementsAre(ScriptFunction{.name = "second", .description = {}, .flags = {}},
                          ScriptFunction{.name = "first",
                                         .description = "text",
                                         .flags = {.no_writes = true, .allow_stale = true}}));
}

TEST_F(ScriptEngineTest, AnEngineThatForgotALibraryLoadsItAgain) {
  const LuaLibrary library =
      LibraryOf("local n = 0 redis.register_function('count', function() n = n + 1 return n end)");
  ScriptEngine other;
  EXPECT_EQ(other.Run(library, "count", {}, host_), Reply::Integer(1));
  EXPECT_EQ(other.Run(library, "count", {}, host_), Reply::Integer(2));
  other.Clear();
  EXPECT_EQ(other.Run(library, "count", {}, host_), Reply::Integer(1));
}

TEST_F(ScriptEngineTest, CompileFindsMistakesWithoutRunning) {
  EXPECT_TRUE(engine_.Compile(ScriptOf("redis.call('ping')")));
  EXPECT_TRUE(host_.calls.empty());
  const Status wrong = engine_.Compile(ScriptOf("return ("));
  ASSERT_FALSE(wrong);
  EXPECT_EQ(wrong.error().message(),
            "ERR Error compiling script (new function): user_script:1: unexpected symbol near "
            "'<eof>'");
}

TEST_F(ScriptEngineTest, BytecodeIsNeverLoaded) {
  EXPECT_THAT(TextOf("\033Lua\x51\x00"), HasSubstr("Error compiling script"));
  EXPECT_EQ(TextOf("local code = string.dump(function() end) "
                   "return tostring(load(function() local all = code code = nil return all end))"),
            "nil");
}

TEST(ScriptTextTest, ReadScriptFindsFlags) {
  const auto script = ReadScript("#!lua flags=no-writes,allow-cross-slot-keys\nreturn 1");
  ASSERT_TRUE(script);
  EXPECT_TRUE(script->has_shebang);
  EXPECT_EQ(script->flags, (ScriptFlags{.no_writes = true, .allow_cross_slot_keys = true}));
  EXPECT_EQ(script->sha1, Sha1Hex(script->body));
  EXPECT_FALSE(ReadScript("return 1")->has_shebang);
}

}  // namespace
}  // namespace seshat
