#include "seshat/scripting/script_text.h"

#include <algorithm>
#include <deque>
#include <utility>
#include <vector>

#include "seshat/base/ascii_case.h"
#include "seshat/base/byte_text.h"
#include "seshat/base/hmac.h"
#include "seshat/base/try.h"
#include "seshat/resp/request_parser.h"

namespace seshat {
namespace {

std::unexpected<Error> Wrong(std::string_view text) {
  return MakeError(ErrorCode::kInvalidArgument, "ERR " + std::string(text));
}

// The words of a first line "#!lua ..."; none when its quotes are unbalanced.
std::vector<std::string> ShebangWords(std::string_view line) {
  std::vector<std::string_view> words;
  std::deque<std::string> unquoted;
  if (!SplitInlineArguments(line, words, unquoted)) return {};
  return {words.begin(), words.end()};
}

Status ReadFlags(std::string_view names, ScriptFlags& flags) {
  while (!names.empty()) {
    const std::size_t comma = names.find(',');
    const std::string_view name = names.substr(0, comma);
    if (!flags.Set(name)) {
      return Wrong("Unexpected flag in script shebang: " + std::string(name));
    }
    if (comma == std::string_view::npos) break;
    names.remove_prefix(comma + 1);
    if (names.empty()) return Wrong("Unexpected flag in script shebang: ");
  }
  return {};
}

}  // namespace

std::string Sha1Hex(std::string_view bytes) {
  return ToHex(Sha1(bytes));
}

bool ScriptFlags::Set(std::string_view name) {
  if (name == "no-writes") return no_writes = true;
  if (name == "allow-oom") return allow_oom = true;
  if (name == "allow-stale") return allow_stale = true;
  if (name == "no-cluster") return no_cluster = true;
  if (name == "allow-cross-slot-keys") return allow_cross_slot_keys = true;
  return false;
}

Result<LuaScript> ReadScript(std::string_view body) {
  LuaScript script{.sha1 = Sha1Hex(body), .body = std::string(body)};
  if (!body.starts_with("#!")) return script;
  script.has_shebang = true;
  script.code_begin = body.find('\n');
  if (script.code_begin == std::string_view::npos) return Wrong("Invalid script shebang");
  const std::vector<std::string> words = ShebangWords(body.substr(0, script.code_begin));
  if (words.empty()) return Wrong("Invalid engine in script shebang");
  if (words[0] != "#!lua") return Wrong("Unexpected engine in script shebang: " + words[0]);
  for (std::size_t i = 1; i < words.size(); ++i) {
    constexpr std::string_view kFlags = "flags=";
    if (!words[i].starts_with(kFlags)) return Wrong("Unknown lua shebang option: " + words[i]);
    const std::string_view names = std::string_view(words[i]).substr(kFlags.size());
    SESHAT_TRY(ReadFlags(names, script.flags));
  }
  return script;
}

Result<LuaLibrary> ReadLibrary(std::string_view body) {
  LuaLibrary library{.sha1 = Sha1Hex(body), .body = std::string(body)};
  if (!body.starts_with("#!")) return Wrong("Missing library metadata");
  library.code_begin = body.find('\n');
  if (library.code_begin == std::string_view::npos) return Wrong("Invalid library metadata");
  const std::vector<std::string> words = ShebangWords(body.substr(0, library.code_begin));
  if (words.empty()) return Wrong("Invalid library metadata");
  bool named = false;
  for (std::size_t i = 1; i < words.size(); ++i) {
    constexpr std::string_view kName = "name=";
    if (!EqualsIgnoringCase(words[i].substr(0, kName.size()), kName)) {
      return Wrong("Invalid metadata value given: " + words[i]);
    }
    if (std::exchange(named, true)) {
      return Wrong("Invalid metadata value, name argument was given multiple times");
    }
    library.name = words[i].substr(kName.size());
  }
  if (!named) return Wrong("Library name was not given");
  if (!IsLibraryName(library.name)) {
    return Wrong(
        "Library names can only contain letters, numbers, or underscores(_) and must be at least "
        "one character long");
  }
  const std::string engine = words[0].substr(2);
  if (!EqualsIgnoringCase(engine, "lua")) return Wrong("Engine '" + engine + "' not found");
  return library;
}

bool IsLibraryName(std::string_view name) {
  return !name.empty() && std::ranges::all_of(name, [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_';
  });
}

}  // namespace seshat
