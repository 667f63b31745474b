// Runs testdata/scripts.txt. Its replies are those of Redis 7.4: a difference is a mistake here.
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <string>
#include <string_view>

#include "seshat/resp/reply_encoder.h"
#include "seshat/scripting/script_engine.h"
#include "support/golden_file.h"
#include "test_script_host.h"

namespace seshat {
namespace {

constexpr std::array<std::string_view, 2> kKeys = {"k1", "k2"};
constexpr std::array<std::string_view, 3> kArguments = {"a1", "a2", "10"};

Reply RunScript(ScriptEngine& engine, const std::string& text) {
  const auto script = ReadScript(text);
  if (!script) return Reply::Error(script.error().message());
  TestScriptHost host;
  return engine.Run(*script, {.keys = kKeys, .arguments = kArguments}, host);
}

Reply RunFunction(ScriptEngine& engine, const std::string& name, const std::string& text) {
  const auto library = ReadLibrary(text);
  if (!library) return Reply::Error(library.error().message());
  TestScriptHost host;
  if (const auto loaded = engine.Load(*library, host); !loaded) {
    return Reply::Error(loaded.error().message());
  }
  return engine.Run(*library, name, {.keys = kKeys, .arguments = kArguments}, host);
}

std::string Show(const Reply& reply) {
  std::string old_reply;
  std::string new_reply;
  EncodeReply(reply, RespVersion::kResp2, old_reply);
  EncodeReply(reply, RespVersion::kResp3, new_reply);
  if (old_reply == new_reply) return EscapeGolden(old_reply);
  return "2: " + EscapeGolden(old_reply) + "\n3: " + EscapeGolden(new_reply);
}

TEST(ScriptGoldenTest, ScriptsAnswerAsInRedis) {
  ScriptEngine engine;
  RunGoldenFile(SESHAT_TESTDATA_DIR "/scripts.txt", [&](const std::string& input) {
    // What begins with '#' would be a comment of the file.
    if (!input.starts_with('!')) return Show(RunScript(engine, input));
    const std::size_t line_end = std::min(input.find('\n'), input.size() - 1);
    const std::string text = input.substr(line_end + 1);
    constexpr std::string_view kFunction = "!function ";
    if (!input.starts_with(kFunction)) return Show(RunScript(engine, text));
    return Show(
        RunFunction(engine, input.substr(kFunction.size(), line_end - kFunction.size()), text));
  });
}

}  // namespace
}  // namespace seshat
