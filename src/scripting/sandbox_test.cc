// The guards around the system's Lua: bad input gives an error, and nothing outlasts a stop.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <string>
#include <string_view>

#include "seshat/scripting/script_engine.h"
#include "test_script_host.h"

namespace seshat {
namespace {

std::string Repeated(std::string_view text, int count) {
  std::string all;
  for (int i = 0; i < count; ++i) all += text;
  return all;
}

class SandboxTest : public testing::Test {
 protected:
  Reply Run(std::string_view text, const ScriptCall& call = {}) {
    return engine_.Run(ReadScript(text).value(), call, host_);
  }

  void ExpectError(std::string_view text, const std::string& error, const ScriptCall& call = {}) {
    SCOPED_TRACE(text.substr(0, 100));
    const Reply reply = Run(text, call);
    EXPECT_TRUE(reply.IsError());
    EXPECT_THAT(reply.text, testing::HasSubstr(error));
    EXPECT_EQ(Run("return 1"), Reply::Integer(1));
  }

  // `text` reaches a call that takes minutes before the first hook runs, so that call must notice.
  void ExpectStop(const std::string& text) {
    ASSERT_TRUE(engine_.Compile(ReadScript(text).value()));
    ExpectError(text, "Script killed by user", {.stop = &stop_});
  }

  const std::atomic<bool> stop_ = true;
  TestScriptHost host_;
  ScriptEngine engine_{{.memory_bytes = 8 << 20}};
};

TEST_F(SandboxTest, UnpackRefusesRangesThatDoNotFitTheStack) {
  for (const std::string range : {"1, 8001", "0, 2^31 - 1", "-2, 2^31 - 1", "-2^31, 2^31 - 1",
                                  "1, 2^32 + 1", "-2^63, 2^63", "-1/0, 1/0"}) {
    ExpectError("return unpack({1, 2, 3}, " + range + ")", "too many results to unpack");
  }
}

TEST_F(SandboxTest, UnpackTakesShortRangesAnywhere) {
  EXPECT_EQ(Run("return table.concat({unpack({1, 2, 3}, 2)})").text, "23");
  EXPECT_EQ(Run("return select('#', unpack({1}, 1, -1))"), Reply::Integer(0));
  for (const std::string index : {"-2^31", "2^31 - 1", "2^40"}) {
    EXPECT_EQ(Run("local i = " + index + " return unpack({1, [i] = 'x'}, i, i + 1)").text, "x");
  }
}

TEST_F(SandboxTest, TableFunctionsGiveLuasResults) {
  EXPECT_EQ(Run("local t = {3, 1} table.insert(t, 2) table.insert(t, 1, 5) "
                "return table.remove(t, 2) .. table.remove(t) .. table.concat(t)")
                .text,
            "3251");
  EXPECT_EQ(Run("return select('#', table.remove({1}, 2))"), Reply::Integer(0));
  EXPECT_EQ(Run("local t = {3, 1, 2} table.sort(t) return table.concat(t)").text, "123");
  ExpectError("table.sort({1, 'x'})", "attempt to compare string with number");
  ExpectError("\ntable.sort({1, 'x'})", "on @user_script:2.");
}

TEST_F(SandboxTest, APatternMayBeAsLongAsMemoryAllows) {
  EXPECT_EQ(Run("local s = ('a-'):rep(2050) return #s:match((s:gsub('%p', '%%%0')))"),
            Reply::Integer(4100));
}

TEST_F(SandboxTest, LibrariesCheckSizes) {
  ExpectError("return struct.pack('>I2147483648', 1)", "integral size overflow");
  ExpectError("return struct.unpack('b', 'x', 0)", "offset must be 1 or greater");
  ExpectError("return struct.unpack('b', 'x', 2^62)", "data string too short");
  ExpectError(R"(return struct.unpack('bc0', '\255'))", "data string too short");
  ExpectError("return struct.unpack(('b'):rep(9000), ('x'):rep(9000))", "too many results");
  ExpectError("return cmsgpack.unpack(('x'):rep(9000))", "too many return values");
  ExpectError(R"(return cmsgpack.unpack('\219\255\255\255\255'))", "Missing bytes");
  ExpectError("return cjson.encode(('\\0'):rep(1000):rep(2000))", "not enough memory");
  ExpectError("cjson.decode_max_depth(2^30) return cjson.decode(('['):rep(9000))",
              "too many nested");
  ExpectError("return string.gfind('a', ('a?'):rep(99999))()", "not enough memory");
  EXPECT_EQ(Run("return bit.tohex(255, -2^31)").text, "000000FF");
}

TEST_F(SandboxTest, NothingSharedCanBeChanged) {
  for (const std::string name : {"package", "debug", "getfenv", "setfenv", "newproxy"}) {
    ExpectError("return " + name, "nonexistent global variable");
  }
  for (const char* text : {"redis.call = 1", "rawset(_G, 'x', 1)", "setmetatable(_G, {})",
                           "getmetatable('').__index = 1", "getmetatable('').__index.len = 1"}) {
    ExpectError(text, "readonly table");
  }
  ExpectError("setmetatable(cjson.null, {__gc = error})", "table expected");
}

TEST_F(SandboxTest, OsHasOnlyAClock) {
  EXPECT_EQ(Run("local names = '' for name in pairs(os) do names = names .. name end "
                "local start = os.clock() while os.clock() == start do end return names")
                .text,
            "clock");
  ExpectError("os.clock = nil", "readonly table");
}

TEST_F(SandboxTest, TheParserRefusesBytecodeAndHugeBrackets) {
  ExpectError("assert(loadstring(string.dump(function() end)))", "unexpected symbol");
  ExpectError("return [" + std::string(8 << 20, '=') + "[", "not enough memory");
}

TEST_F(SandboxTest, TheNameOfAChunkSurvivesCollectionsWhileItLoads) {
  ExpectError(
      "local parts = {'(\"x\")', 'rror', 'e'} "
      "load(function() collectgarbage() return table.remove(parts) end)()",
      "(load):1: x");
}

TEST_F(SandboxTest, ResumingACoroutineWithoutMemoryIsAnError) {
  const std::string call_when_full =
      "local function run(...) local list collectgarbage('stop') select('#', ...) "
      "pcall(function() while true do list = {list} end end) f(co, ...) end "
      "run(unpack({}, 1, 5000))";
  ExpectError("local f, co = coroutine.resume, coroutine.create(function() end) " + call_when_full,
              "not enough memory");
  ExpectError("local f, co = coroutine.wrap(function() end) " + call_when_full,
              "not enough memory");
}

TEST_F(SandboxTest, StopEndsTableFunctions) {
  std::string sparse = "local t = {1, 1, 1, 1";
  for (int bit = 0; bit < 28; ++bit) sparse += ", [" + std::to_string(5 << bit) + "] = 1";
  sparse += "} ";
  ASSERT_EQ(Run(sparse + "return #t"), Reply::Integer(5 << 27));

  ExpectStop("table.insert({}, -2^31, 1)");
  ExpectStop(sparse + "table.remove(t, 1)");
  ExpectStop(sparse + "table.sort(t, rawequal)");
  ExpectStop(sparse + "table.foreachi(t, math.randomseed)");
}

TEST_F(SandboxTest, StopEndsStringFunctions) {
  const std::string subject = "local s = '" + std::string(500'000, 'a') + "' ";
  ExpectStop(subject + "s:find('.*.*.*b')");
  ExpectStop(subject + "s:gsub('', '" + Repeated("%0", 200'000) + "')");
}

TEST_F(SandboxTest, StopEndsTheCompiler) {
  const std::string quadratic = "local a return a" + Repeated(" or a", 200'000);
  ExpectError(quadratic, "Script killed by user", {.stop = &stop_});
  ExpectStop("loadstring('" + quadratic + "')");
}

}  // namespace
}  // namespace seshat
