// string.find, match, gmatch and gsub with the patterns of Lua 5.1; string.rep.
// Source: Lua 5.1 reference manual, 5.4.1; results and errors are those of Lua 5.1.5.
#include <algorithm>
#include <array>
#include <cctype>
#include <cstddef>
#include <cstring>
#include <string_view>

#include "lua_libraries.h"
#include "lua_state.h"

namespace seshat {
namespace {

constexpr int kCapturesMax = 32;
// Of Match within itself. Lua 5.1 has no bound and overflows the stack.
constexpr int kMatchDepthMax = 2'000;

bool IsDigit(char c) {
  return c >= '0' && c <= '9';
}

// %a, %d, ...; the upper-case letter means all others; any other character means itself.
bool IsInClass(unsigned char c, unsigned char name) {
  bool is_in = false;
  switch (std::tolower(name)) {
    case 'a':
      is_in = std::isalpha(c) != 0;
      break;
    case 'c':
      is_in = std::iscntrl(c) != 0;
      break;
    case 'd':
      is_in = std::isdigit(c) != 0;
      break;
    case 'l':
      is_in = std::islower(c) != 0;
      break;
    case 'p':
      is_in = std::ispunct(c) != 0;
      break;
    case 's':
      is_in = std::isspace(c) != 0;
      break;
    case 'u':
      is_in = std::isupper(c) != 0;
      break;
    case 'w':
      is_in = std::isalnum(c) != 0;
      break;
    case 'x':
      is_in = std::isxdigit(c) != 0;
      break;
    case 'z':
      is_in = c == 0;
      break;
    default:
      return name == c;
  }
  return is_in != (std::isupper(name) != 0);
}

// Pointers into the subject and the pattern; a zero byte ends both, and ends the pattern even when
// it is part of the string.
class Matcher {
 public:
  Matcher(lua_State* lua, std::string_view subject)
      : lua_(lua),
        state_(LuaState::Of(lua)),
        begin_(subject.data()),
        end_(subject.data() + subject.size()) {}

  // The end of what the pattern matches from `at` on; null when it does not.
  const char* MatchAt(const char* at, const char* pattern) {
    level_ = 0;
    depth_ = 0;
    return Match(at, pattern);
  }

  // Pushes the captures, or the whole match when there are none.
  int PushCaptures(const char* match, const char* match_end) {
    const int count = level_ == 0 && match != nullptr ? 1 : level_;
    luaL_checkstack(lua_, count, "too many captures");
    for (int i = 0; i < count; ++i) PushCapture(i, match, match_end);
    return count;
  }

  void PushCapture(int index, const char* match, const char* match_end) {
    if (index >= level_) {
      if (index != 0) luaL_error(lua_, "invalid capture index");
      return lua_pushlstring(lua_, match, static_cast<std::size_t>(match_end - match));
    }
    const Capture& capture = captures_[static_cast<std::size_t>(index)];
    if (capture.size == kOpen) luaL_error(lua_, "unfinished capture");
    if (capture.size == kPosition) return lua_pushinteger(lua_, capture.begin - begin_ + 1);
    lua_pushlstring(lua_, capture.begin, static_cast<std::size_t>(capture.size));
  }

 private:
  static constexpr std::ptrdiff_t kOpen = -1;
  static constexpr std::ptrdiff_t kPosition = -2;
  struct Capture {
    const char* begin = nullptr;
    std::ptrdiff_t size = kOpen;
  };

  const char* Match(const char* at, const char* pattern) {
    if (++depth_ > kMatchDepthMax) luaL_error(lua_, "pattern too complex");
    const char* const match = MatchItems(at, pattern);
    --depth_;
    return match;
  }

  const char* MatchItems(const char* at, const char* pattern) {
    for (;;) {
      state_.CheckStop(lua_);
      switch (*pattern) {
        case '\0':
          return at;
        case '(':
          return pattern[1] == ')' ? OpenCapture(at, pattern + 2, kPosition)
                                   : OpenCapture(at, pattern + 1, kOpen);
        case ')':
          return CloseCapture(at, pattern + 1);
        case '$':
          if (pattern[1] == '\0') return at == end_ ? at : nullptr;
          break;
        case '%':
          if (pattern[1] == 'b' || pattern[1] == 'f' || IsDigit(pattern[1])) {
            at = MatchSpecial(at, pattern);
            if (at == nullptr) return nullptr;
            continue;
          }
          break;
        default:
          break;
      }
      const char* const item_end = ItemEnd(pattern);
      const bool matches = at < end_ && MatchesOne(*at, pattern, item_end);
      switch (*item_end) {
        case '?':
          if (matches) {
            if (const char* const match = Match(at + 1, item_end + 1)) return match;
          }
          pattern = item_end + 1;
          continue;
        case '*':
          return MatchMost(at, pattern, item_end);
        case '+':
          return matches ? MatchMost(at + 1, pattern, item_end) : nullptr;
        case '-':
          return MatchFewest(at, pattern, item_end);
        default:
          if (!matches) return nullptr;
          ++at;
          pattern = item_end;
      }
    }
  }

  // %b(), %f[set] and %1; moves `pattern` behind it.
  const char* MatchSpecial(const char* at, const char*& pattern) {
    const char kind = pattern[1];
    pattern += 2;
    if (kind == 'b') {
      if (pattern[0] == '\0' || pattern[1] == '\0') luaL_error(lua_, "unbalanced pattern");
      pattern += 2;
      return MatchBalanced(at, pattern[-2], pattern[-1]);
    }
    if (kind == 'f') {
      if (*pattern != '[') luaL_error(lua_, "missing '[' after '%%f' in pattern");
      const char* const set = pattern;
      pattern = ItemEnd(set);
      const char before = at == begin_ ? '\0' : at[-1];
      const bool borders = !IsInSet(before, set, pattern - 1) && IsInSet(*at, set, pattern - 1);
      return borders ? at : nullptr;
    }
    const int index = kind - '1';
    if (index < 0 || index >= level_ || captures_[static_cast<std::size_t>(index)].size == kOpen) {
      luaL_error(lua_, "invalid capture index");
    }
    const Capture& capture = captures_[static_cast<std::size_t>(index)];
    const auto size = static_cast<std::size_t>(std::max<std::ptrdiff_t>(capture.size, 0));
    if (static_cast<std::size_t>(end_ - at) < size || capture.size == kPosition) return nullptr;
    return std::memcmp(capture.begin, at, size) == 0 ? at + size : nullptr;
  }

  const char* MatchBalanced(const char* at, char open, char close) {
    if (*at != open) return nullptr;
    int depth = 1;
    while (++at < end_) {
      if (*at == close) {
        if (--depth == 0) return at + 1;
      } else if (*at == open) {
        ++depth;
      }
    }
    return nullptr;
  }

  const char* MatchMost(const char* at, const char* pattern, const char* item_end) {
    const char* last = at;
    for (; last < end_ && MatchesOne(*last, pattern, item_end); ++last) state_.CheckStop(lua_);
    for (;; --last) {
      if (const char* const match = Match(last, item_end + 1)) return match;
      if (last == at) return nullptr;
    }
  }

  const char* MatchFewest(const char* at, const char* pattern, const char* item_end) {
    for (;; ++at) {
      if (const char* const match = Match(at, item_end + 1)) return match;
      if (at == end_ || !MatchesOne(*at, pattern, item_end)) return nullptr;
    }
  }

  const char* OpenCapture(const char* at, const char* pattern, std::ptrdiff_t size) {
    if (level_ >= kCapturesMax) luaL_error(lua_, "too many captures");
    captures_[static_cast<std::size_t>(level_)] = {at, size};
    ++level_;
    const char* const match = Match(at, pattern);
    if (match == nullptr) --level_;
    return match;
  }

  const char* CloseCapture(const char* at, const char* pattern) {
    int index = level_ - 1;
    while (index >= 0 && captures_[static_cast<std::size_t>(index)].size != kOpen) --index;
    if (index < 0) luaL_error(lua_, "invalid pattern capture");
    Capture& capture = captures_[static_cast<std::size_t>(index)];
    capture.size = at - capture.begin;
    const char* const match = Match(at, pattern);
    if (match == nullptr) capture.size = kOpen;
    return match;
  }

  // The end of a character, an escape or a set, where a repetition may stand.
  const char* ItemEnd(const char* item) {
    const char first = *item++;
    if (first == '%') {
      if (*item == '\0') luaL_error(lua_, "malformed pattern (ends with '%%')");
      return item + 1;
    }
    if (first != '[') return item;
    if (*item == '^') ++item;
    do {  // a ']' that comes first is an ordinary one
      if (*item == '\0') luaL_error(lua_, "malformed pattern (missing ']')");
      if (*item++ == '%' && *item != '\0') ++item;
    } while (*item != ']');
    return item + 1;
  }

  static bool MatchesOne(char c, const char* item, const char* item_end) {
    switch (*item) {
      case '.':
        return true;
      case '%':
        return IsInClass(static_cast<unsigned char>(c), static_cast<unsigned char>(item[1]));
      case '[':
        return IsInSet(c, item, item_end - 1);
      default:
        return *item == c;
    }
  }

  // `set` is at its '[', `set_end` at its ']'.
  static bool IsInSet(char c, const char* set, const char* set_end) {
    const auto byte = static_cast<unsigned char>(c);
    const bool complement = set[1] == '^';
    if (complement) ++set;
    while (++set < set_end) {
      if (*set == '%') {
        ++set;
        if (IsInClass(byte, static_cast<unsigned char>(*set))) return !complement;
      } else if (set[1] == '-' && set + 2 < set_end) {
        const auto low = static_cast<unsigned char>(set[0]);
        const auto high = static_cast<unsigned char>(set[2]);
        set += 2;
        if (low <= byte && byte <= high) return !complement;
      } else if (*set == c) {
        return !complement;
      }
    }
    return complement;
  }

  lua_State* const lua_;
  LuaState& state_;
  const char* const begin_;
  const char* const end_;
  std::array<Capture, kCapturesMax> captures_;
  int level_ = 0;
  int depth_ = 0;
};

// The argument `index`, a string.
std::string_view CheckText(lua_State* lua, int index) {
  luaL_checkstring(lua, index);
  return TextAt(lua, index);
}

// Where the third argument says to begin: counted from 1, or from the end when it is negative.
std::size_t FirstPlace(lua_State* lua, std::size_t size) {
  const lua_Integer length = static_cast<lua_Integer>(size);
  lua_Integer first = luaL_optinteger(lua, 3, 1);
  if (first < 0) first = std::max<lua_Integer>(first + length + 1, 0);
  return static_cast<std::size_t>(std::clamp<lua_Integer>(first - 1, 0, length));
}

int FindPlain(lua_State* lua, std::string_view subject, std::string_view wanted,
              std::size_t first) {
  const void* const found =
      memmem(subject.data() + first, subject.size() - first, wanted.data(), wanted.size());
  if (found == nullptr) {
    lua_pushnil(lua);
    return 1;
  }
  const std::ptrdiff_t place = static_cast<const char*>(found) - subject.data();
  lua_pushinteger(lua, place + 1);
  lua_pushinteger(lua, place + static_cast<std::ptrdiff_t>(wanted.size()));
  return 2;
}

int FindOrMatch(lua_State* lua, bool find) {
  const std::string_view subject = CheckText(lua, 1);
  const std::string_view text = CheckText(lua, 2);
  const std::size_t first = FirstPlace(lua, subject.size());
  const char* pattern = text.data();
  if (find && (lua_toboolean(lua, 4) || std::strpbrk(pattern, "^$*+?.([%-") == nullptr)) {
    return FindPlain(lua, subject, text, first);
  }
  const bool anchored = *pattern == '^';
  if (anchored) ++pattern;
  Matcher matcher(lua, subject);
  const char* const end = subject.data() + subject.size();
  for (const char* at = subject.data() + first; at <= end; ++at) {
    if (const char* const match_end = matcher.MatchAt(at, pattern)) {
      if (!find) return matcher.PushCaptures(at, match_end);
      lua_pushinteger(lua, at - subject.data() + 1);
      lua_pushinteger(lua, match_end - subject.data());
      return 2 + matcher.PushCaptures(nullptr, nullptr);
    }
    if (anchored) break;
  }
  lua_pushnil(lua);
  return 1;
}

int Find(lua_State* lua) {
  return FindOrMatch(lua, true);
}
int Match(lua_State* lua) {
  return FindOrMatch(lua, false);
}

// Upvalues: the subject, the pattern, where to go on.
int NextMatch(lua_State* lua) {
  const std::string_view subject = TextAt(lua, lua_upvalueindex(1));
  const char* const pattern = lua_tostring(lua, lua_upvalueindex(2));
  const char* const end = subject.data() + subject.size();
  Matcher matcher(lua, subject);
  for (const char* at = subject.data() + lua_tointeger(lua, lua_upvalueindex(3)); at <= end; ++at) {
    if (const char* const match_end = matcher.MatchAt(at, pattern)) {
      lua_pushinteger(lua, match_end - subject.data() + (match_end == at ? 1 : 0));
      lua_replace(lua, lua_upvalueindex(3));
      return matcher.PushCaptures(at, match_end);
    }
  }
  return 0;
}

int AllMatches(lua_State* lua) {
  luaL_checkstring(lua, 1);
  luaL_checkstring(lua, 2);
  lua_settop(lua, 2);
  lua_pushinteger(lua, 0);
  lua_pushcclosure(lua, NextMatch, 3);
  return 1;
}

// %0 is the whole match, %1 a capture, % before anything else that itself.
void AppendTemplate(lua_State* lua, Matcher& matcher, const char* match, const char* match_end,
                    LuaText& out) {
  const std::string_view text = TextAt(lua, 3);
  for (std::size_t i = 0; i < text.size(); ++i) {
    if (text[i] != '%') {
      out.Append(text[i]);
      continue;
    }
    const char next = ++i < text.size() ? text[i] : '\0';
    if (!IsDigit(next)) {
      out.Append(next);
    } else if (next == '0') {
      out.Append({match, static_cast<std::size_t>(match_end - match)});
    } else {
      matcher.PushCapture(next - '1', match, match_end);
      out.Append(TextAt(lua, -1));
      lua_pop(lua, 1);
    }
  }
}

void AppendReplacement(lua_State* lua, Matcher& matcher, const char* match, const char* match_end,
                       LuaText& out) {
  if (lua_isstring(lua, 3)) return AppendTemplate(lua, matcher, match, match_end, out);
  if (lua_isfunction(lua, 3)) {
    lua_pushvalue(lua, 3);
    lua_call(lua, matcher.PushCaptures(match, match_end), 1);
  } else {
    matcher.PushCapture(0, match, match_end);
    lua_gettable(lua, 3);
  }
  if (!lua_toboolean(lua, -1)) {
    out.Append({match, static_cast<std::size_t>(match_end - match)});
  } else if (lua_isstring(lua, -1)) {
    out.Append(TextAt(lua, -1));
  } else {
    luaL_error(lua, "invalid replacement value (a %s)", luaL_typename(lua, -1));
  }
  lua_pop(lua, 1);
}

int Substitute(lua_State* lua) {
  const std::string_view subject = CheckText(lua, 1);
  const char* pattern = CheckText(lua, 2).data();
  const int type = lua_type(lua, 3);
  luaL_argcheck(
      lua,
      type == LUA_TNUMBER || type == LUA_TSTRING || type == LUA_TFUNCTION || type == LUA_TTABLE, 3,
      "string/function/table expected");
  const lua_Integer count_max =
      luaL_optinteger(lua, 4, static_cast<lua_Integer>(subject.size()) + 1);
  const bool anchored = *pattern == '^';
  if (anchored) ++pattern;
  Matcher matcher(lua, subject);
  LuaText out(lua);
  const char* at = subject.data();
  const char* const end = at + subject.size();
  lua_Integer count = 0;
  while (count < count_max) {
    const char* const match_end = matcher.MatchAt(at, pattern);
    if (match_end != nullptr) {
      ++count;
      AppendReplacement(lua, matcher, at, match_end, out);
    }
    if (match_end != nullptr && match_end > at) {
      at = match_end;
    } else if (at < end) {
      out.Append(*at++);
    } else {
      break;
    }
    if (anchored) break;
  }
  out.Append({at, static_cast<std::size_t>(end - at)});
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
