// string.find, match, gmatch and gsub on StringPattern; string.rep.
// Source: Lua 5.1 reference manual, 5.4.
#include <algorithm>
#include <cstddef>
#include <cstring>
#include <string_view>

#include "lua_libraries.h"
#include "lua_state.h"
#include "string_pattern.h"

namespace seshat {
namespace {

// The first three arguments of find and match.
struct PatternSearch {
  explicit PatternSearch(lua_State* lua) : subject(CheckText(lua, 1)), pattern(CheckText(lua, 2)) {
    const lua_Integer size = std::ssize(subject);
    const lua_Integer init = luaL_optinteger(lua, 3, 1);
    from = static_cast<std::size_t>(
        std::clamp<lua_Integer>(init < 0 ? size + init : init - 1, 0, size));
  }

  std::string_view subject;
  std::string_view pattern;
  std::size_t from = 0;
};

int PushNoMatch(lua_State* lua) {
  lua_pushnil(lua);
  return 1;
}

// As Lua counts: from 1, and including the last byte.
int PushRange(lua_State* lua, std::size_t begin, std::size_t end) {
  lua_pushnumber(lua, static_cast<lua_Number>(begin + 1));
  lua_pushnumber(lua, static_cast<lua_Number>(end));
  return 2;
}

// With a `count_min` of 1, a pattern without captures yields the whole match.
int PushCaptures(lua_State* lua, const StringPattern& pattern, int count_min) {
  const int count = std::max(pattern.capture_count(), count_min);
  luaL_checkstack(lua, count, "too many captures");
  for (int i = 0; i < count; ++i) pattern.PushCapture(i);
  return count;
}

int Find(lua_State* lua) {
  const auto [subject, text, from] = PatternSearch(lua);
  if (lua_toboolean(lua, 4) || std::strpbrk(text.data(), "$%(*+-.?[^") == nullptr) {
    // Unlike string_view::find, memmem takes linear time.
    const auto* const found = static_cast<const char*>(
        memmem(subject.data() + from, subject.size() - from, text.data(), text.size()));
    if (found == nullptr) return PushNoMatch(lua);
    const auto begin = static_cast<std::size_t>(found - subject.data());
    return PushRange(lua, begin, begin + text.size());
  }
  StringPattern pattern(lua, subject, text, /*may_anchor=*/true, from);
  if (!pattern.Next()) return PushNoMatch(lua);
  const int pushed = PushRange(lua, pattern.begin(), pattern.end());
  return pushed + PushCaptures(lua, pattern, 0);
}

int Match(lua_State* lua) {
  const auto [subject, text, from] = PatternSearch(lua);
  StringPattern pattern(lua, subject, text, /*may_anchor=*/true, from);
  return pattern.Next() ? PushCaptures(lua, pattern, 1) : PushNoMatch(lua);
}

int AllMatches(lua_State* lua) {
  // Its upvalues are the subject, the pattern, and the offset at which the search continues.
  const lua_CFunction iterator = [](lua_State* caller) {
    StringPattern pattern(caller, TextAt(caller, lua_upvalueindex(1)),
                          TextAt(caller, lua_upvalueindex(2)), /*may_anchor=*/false,
                          static_cast<std::size_t>(lua_tonumber(caller, lua_upvalueindex(3))));
    if (!pattern.Next()) return 0;
    lua_pushnumber(caller, static_cast<lua_Number>(pattern.from()));
    lua_replace(caller, lua_upvalueindex(3));
    return PushCaptures(caller, pattern, 1);
  };
  CheckText(lua, 1);
  CheckText(lua, 2);
  lua_settop(lua, 2);
  lua_pushnumber(lua, 0);
  lua_pushcclosure(lua, iterator, 3);
  return 1;
}

constexpr int kReplacementArgument = 3;

// %0 is the whole match, and %1 to %9 are the captures. Any other byte after % stands for itself.
void ExpandTemplate(lua_State* lua, const StringPattern& match, LuaText& out) {
  std::string_view rest = TextAt(lua, kReplacementArgument);
  for (std::size_t at = 0; (at = rest.find('%')) != std::string_view::npos;) {
    out.Append(rest.substr(0, at));
    const char name = at + 1 < rest.size() ? rest[at + 1] : '\0';
    rest.remove_prefix(std::min(at + 2, rest.size()));
    if (name >= '1' && name <= '9') {
      match.PushCapture(name - '1');
      out.Append(TextAt(lua, -1));
      lua_pop(lua, 1);
    } else {
      out.Append(name == '0' ? match.matched() : std::string_view(&name, 1));
    }
  }
  out.Append(rest);
}

// Pops what a table or a function gave for the match. Nil and false keep the match as it is.
void TakeReplacement(lua_State* lua, const StringPattern& match, LuaText& out) {
  const bool replaces = lua_toboolean(lua, -1) != 0;
  if (replaces && !lua_isstring(lua, -1)) {
    luaL_error(lua, "invalid replacement value (a %s)", luaL_typename(lua, -1));
  }
  out.Append(replaces ? TextAt(lua, -1) : match.matched());
  lua_pop(lua, 1);
}

void LookUpReplacement(lua_State* lua, const StringPattern& match, LuaText& out) {
  match.PushCapture(0);
  lua_gettable(lua, kReplacementArgument);
  TakeReplacement(lua, match, out);
}

void CallForReplacement(lua_State* lua, const StringPattern& match, LuaText& out) {
  lua_pushvalue(lua, kReplacementArgument);
  lua_call(lua, PushCaptures(lua, match, 1), 1);
  TakeReplacement(lua, match, out);
}

int Substitute(lua_State* lua) {
  const std::string_view subject = CheckText(lua, 1);
  const std::string_view text = CheckText(lua, 2);
  const auto replace = lua_isstring(lua, kReplacementArgument)     ? ExpandTemplate
                       : lua_istable(lua, kReplacementArgument)    ? LookUpReplacement
                       : lua_isfunction(lua, kReplacementArgument) ? CallForReplacement
                                                                   : nullptr;
  if (replace == nullptr) {
    return luaL_argerror(lua, kReplacementArgument, "string/function/table expected");
  }
  const lua_Integer count_max = luaL_optinteger(lua, 4, std::ssize(subject) + 1);

  StringPattern pattern(lua, subject, text, /*may_anchor=*/true);
  LuaText out(lua);
  std::size_t copied = 0;
  lua_Integer count = 0;
  for (; count < count_max && pattern.Next(); ++count) {
    out.Append(subject.substr(copied, pattern.begin() - copied));
    replace(lua, pattern, out);
    copied = pattern.end();
  }
  out.Append(subject.substr(copied));
  out.Push();
  lua_pushinteger(lua, count);
  return 2;
}

int Repeat(lua_State* lua) {
  const std::string_view text = CheckText(lua, 1);
  const int count = luaL_checkint(lua, 2);
  LuaText out(lua);
  for (int i = 0; i < count && !text.empty(); ++i) out.Append(text);
  out.Push();
  return 1;
}

}  // namespace

void AddStringFunctions(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {
      {"find", Find},       {"match", Match}, {"gmatch", AllMatches}, {"gfind", AllMatches},
      {"gsub", Substitute}, {"rep", Repeat},  {nullptr, nullptr}};
  luaL_register(lua, nullptr, kFunctions);
}

}  // namespace seshat
