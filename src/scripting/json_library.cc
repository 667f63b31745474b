// `cjson`: JSON with the results, settings and errors of Lua CJSON 2.1.0.
//
// Neither direction recurses. The open tables are on Lua's stack, and the reader follows the
// grammar as a table of states.
// Source: RFC 8259; the manual of Lua CJSON.
#include <absl/container/inlined_vector.h>
#include <fmt/format.h>
#include <strings.h>
#include <utf8cpp/utf8/unchecked.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <climits>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <iterator>
#include <new>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "lua_libraries.h"
#include "lua_state.h"

namespace seshat {
namespace {

// The bytes that have a short escape, and the letters of those escapes.
constexpr std::string_view kEscapedBytes = "\"\\/\b\t\n\f\r";
constexpr std::string_view kEscapeLetters = "\"\\/btnfr";

// Those of the table that cjson.new gave, or else of the script.
JsonSettings& SettingsOf(lua_State* lua) {
  void* const own = lua_touserdata(lua, lua_upvalueindex(1));
  return own == nullptr ? LuaState::Of(lua).json : *static_cast<JsonSettings*>(own);
}

class JsonWriter {
 public:
  explicit JsonWriter(lua_State* lua) : lua_(lua), settings_(SettingsOf(lua)), out_(lua) {}

  // Replaces the value on top of the stack by its text.
  void Run() {
    do {
      lua_istable(lua_, -1) ? Open() : TakeScalar();
      while (!open_.empty() && !PushNextItem(open_.back())) Close();
    } while (!open_.empty());
    out_.Push();
  }

 private:
  // On the stack, an object is followed by the key of its current item.
  struct OpenTable {
    int length = 0;  // 0: an object
    int written = 0;
  };

  void Refuse(int index, const char* reason) {
    luaL_error(lua_, "Cannot serialise %s: %s", luaL_typename(lua_, index), reason);
  }

  void Open() {
    const auto depth = static_cast<int>(open_.size() + 1);
    if (depth > settings_.encode_depth_max || !lua_checkstack(lua_, 4)) {
      luaL_error(lua_, "Cannot serialise, excessive nesting (%d)", depth);
    }
    const TableKeys keys = SurveyKeys(lua_, lua_gettop(lua_));
    const bool is_sparse = keys.has_only_positions && settings_.sparse_ratio > 0 &&
                           keys.position_max > std::max<std::int64_t>(std::int64_t{keys.count} *
                                                                          settings_.sparse_ratio,
                                                                      settings_.sparse_safe);
    if (is_sparse && settings_.sparse_convert == 0) Refuse(-1, "excessively sparse array");
    open_.push_back({.length = keys.has_only_positions && !is_sparse ? keys.position_max : 0});
    out_.Append(open_.back().length > 0 ? '[' : '{');
    if (open_.back().length == 0) lua_pushnil(lua_);
  }

  void Close() {
    out_.Append(open_.back().length > 0 ? ']' : '}');
    open_.pop_back();
    lua_pop(lua_, 1);
  }

  // Pushes the table's next value, and writes what precedes it. False: there is none.
  bool PushNextItem(OpenTable& table) {
    if (table.length > 0 ? table.written == table.length : lua_next(lua_, -2) == 0) return false;
    if (table.written++ > 0) out_.Append(',');
    if (table.length > 0) {
      lua_rawgeti(lua_, -1, table.written);
      return true;
    }
    if (!lua_isstring(lua_, -2)) Refuse(-2, "table key must be a number or string");
    WriteQuoted(-2);
    out_.Append(':');
    return true;
  }

  void TakeScalar() {
    const int type = lua_type(lua_, -1);
    if (type == LUA_TSTRING) {
      WriteQuoted(-1);
    } else if (type == LUA_TNUMBER) {
      WriteNumber(-1);
    } else if (type == LUA_TBOOLEAN) {
      out_.Append(lua_toboolean(lua_, -1) ? "true" : "false");
    } else if (type == LUA_TNIL || (type == LUA_TLIGHTUSERDATA && !lua_touserdata(lua_, -1))) {
      out_.Append("null");
    } else {
      Refuse(-1, "type not supported");
    }
    lua_pop(lua_, 1);
  }

  // Of a string or a number.
  void WriteQuoted(int index) {
    out_.Append('"');
    lua_type(lua_, index) == LUA_TNUMBER ? WriteNumber(index) : WriteEscaped(TextAt(lua_, index));
    out_.Append('"');
  }

  void WriteEscaped(std::string_view text) {
    while (true) {
      const auto* const special = std::ranges::find_if(text, [](unsigned char byte) {
        return byte < ' ' || byte == 0x7f || byte == '"' || byte == '\\' || byte == '/';
      });
      out_.Append({text.begin(), special});
      if (special == text.end()) return;
      const std::size_t known = kEscapedBytes.find(*special);
      out_.Append(known == std::string_view::npos ? fmt::format("\\u{:04x}", int{*special})
                                                  : std::string{'\\', kEscapeLetters[known]});
      text = {special + 1, text.end()};
    }
  }

  void WriteNumber(int index) {
    const double number = lua_tonumber(lua_, index);
    const int invalid =
        std::isfinite(number) ? JsonSettings::kOn : settings_.encode_invalid_numbers;
    if (invalid == JsonSettings::kOff) Refuse(index, "must not be NaN or Inf");
    if (invalid == JsonSettings::kNull) return out_.Append("null");
    if (std::isnan(number)) return out_.Append("nan");
    std::array<char, 32> text;
    out_.Append({text.data(), std::to_chars(text.data(), text.data() + text.size(), number,
                                            std::chars_format::general, settings_.number_precision)
                                  .ptr});
  }

  lua_State* const lua_;
  const JsonSettings& settings_;
  LuaText out_;
  absl::InlinedVector<OpenTable, 16> open_;
};

// The tokens are named by one byte each: punctuation by itself, s for a string, n for a number,
// b for a boolean, 0 for null, $ for the end of the text, and ? for a mistake.
constexpr std::string_view kJsonTokens = "{}[]:,snb0$";
constexpr const char* kJsonTokenNames[] = {"T_OBJ_BEGIN", "T_OBJ_END", "T_ARR_BEGIN", "T_ARR_END",
                                           "T_COLON",     "T_COMMA",   "T_STRING",    "T_NUMBER",
                                           "T_BOOLEAN",   "T_NULL",    "T_END"};

struct JsonState {
  std::string_view tokens = {};  // those that may come next
  const char* description = "";
};
constexpr JsonState kBeforeValue{"snb0{[", "value"};
constexpr JsonState kBeforeFirstElement{"snb0{[]", "value"};
constexpr JsonState kAfterElement{",]", "comma or array end"};
constexpr JsonState kBeforeKey{"s", "object key string"};
constexpr JsonState kBeforeFirstKey{"s}", "object key string"};
constexpr JsonState kAfterKey{":", "colon"};
constexpr JsonState kAfterMember{",}", "comma or object end"};
constexpr JsonState kAfterDocument{"$", "the end"};

class JsonReader {
 public:
  // Pre: a zero byte follows `text`, as in every string of Lua. The first one ends the document.
  JsonReader(lua_State* lua, const char* text)
      : lua_(lua), settings_(SettingsOf(lua)), begin_(text), at_(text) {}

  // Pushes what the whole text means.
  void Run() {
    LuaState& lua_state = LuaState::Of(lua_);
    for (const JsonState* state = &kBeforeValue; state != nullptr;) {
      lua_state.CheckStop(lua_);
      while (*at_ == ' ' || *at_ == '\t' || *at_ == '\n' || *at_ == '\r') ++at_;
      const char* const start = at_;
      const char token = ReadToken();
      if (std::ranges::find(state->tokens, token) == state->tokens.end()) {
        luaL_error(lua_, "Expected %s but found %s at character %d", state->description,
                   token == '?' ? mistake_ : kJsonTokenNames[kJsonTokens.find(token)],
                   static_cast<int>((token == '?' ? at_ : start) - begin_ + 1));
      }
      state = StateAfter(state, token);
    }
  }

 private:
  static constexpr int kObject = -1;

  const JsonState* StateAfter(const JsonState* state, char token) {
    if (token == '$') return nullptr;
    if (token == ':') return &kBeforeValue;
    if (token == ',') return open_.back() == kObject ? &kBeforeKey : &kBeforeValue;
    if (token == 's' && (state == &kBeforeKey || state == &kBeforeFirstKey)) return &kAfterKey;
    if (token == '{' || token == '[') {
      open_.push_back(token == '{' ? kObject : 0);
      if (std::ssize(open_) > settings_.decode_depth_max || !lua_checkstack(lua_, 4)) {
        luaL_error(lua_, "Found too many nested data structures (%d) at character %d",
                   static_cast<int>(open_.size()), static_cast<int>(at_ - begin_));
      }
      lua_newtable(lua_);
      return token == '{' ? &kBeforeFirstKey : &kBeforeFirstElement;
    }
    if (token == '}' || token == ']') open_.pop_back();
    // A complete value is on top of the stack.
    if (open_.empty()) return &kAfterDocument;
    if (open_.back() == kObject) {
      lua_rawset(lua_, -3);
      return &kAfterMember;
    }
    lua_rawseti(lua_, -2, ++open_.back());
    return &kAfterElement;
  }

  char Mistake(const char* description) {
    mistake_ = description;
    return '?';
  }

  bool Take(std::string_view word) {
    if (std::strncmp(at_, word.data(), word.size()) != 0) return false;
    at_ += word.size();
    return true;
  }

  // Pushes the token's value, if it has one.
  char ReadToken() {
    const char first = *at_;
    if (first == '\0') return '$';
    if (first == '"') return ReadString();
    if (std::ranges::count(kJsonTokens.substr(0, 6), first) > 0) return *at_++;
    if (first == 'n' && Take("null")) {
      lua_pushlightuserdata(lua_, nullptr);
      return '0';
    }
    if ((first == 't' && Take("true")) || (first == 'f' && Take("false"))) {
      lua_pushboolean(lua_, first == 't');
      return 'b';
    }
    return ReadNumber();
  }

  // By default the forms of strtod are allowed that JSON lacks: +1, 0x10, 007, inf and nan.
  char ReadNumber() {
    const auto is_digit = [](char byte) { return byte >= '0' && byte <= '9'; };
    const bool begins_as_json = *at_ == '-' || is_digit(*at_);
    const char* const digits = *at_ == '-' ? at_ + 1 : at_;
    const bool is_extension =
        *digits == '0' ? is_digit(digits[1]) || digits[1] == 'x' || digits[1] == 'X'
                       : *at_ == '+' || (*digits > '9' && (strncasecmp(digits, "inf", 3) == 0 ||
                                                           strncasecmp(digits, "nan", 3) == 0));
    if (is_extension ? settings_.decode_invalid_numbers == JsonSettings::kOff : !begins_as_json) {
      return Mistake(begins_as_json ? "invalid number" : "invalid token");
    }
    char* end = nullptr;
    lua_pushnumber(lua_, std::strtod(at_, &end));
    return std::exchange(at_, end) == end ? Mistake("invalid number") : 'n';
  }

  char ReadString() {
    unescaped_.clear();
    for (++at_;;) {
      const std::string_view plain(at_, std::strcspn(at_, "\"\\"));
      at_ += plain.size();
      if (*at_ == '\0') return Mistake("unexpected end of string");
      if (*at_ == '"') {
        ++at_;
        PushText(lua_, unescaped_.empty() ? plain : std::string_view(unescaped_.append(plain)));
        return 's';
      }
      unescaped_.append(plain);
      if (const std::size_t known = kEscapeLetters.find(at_[1]); known != std::string_view::npos) {
        unescaped_.push_back(kEscapedBytes[known]);
        at_ += 2;
      } else if (!ReadUnicodeEscape()) {
        return Mistake(at_[1] == 'u' ? "invalid unicode escape code" : "invalid escape code");
      }
    }
  }

  // The UTF-16 code unit of the \uXXXX at `text`.
  static std::optional<std::uint16_t> CodeUnitAt(const char* text) {
    std::uint16_t unit = 0;
    const bool is_valid = strnlen(text, 6) == 6 && text[0] == '\\' && text[1] == 'u' &&
                          std::from_chars(text + 2, text + 6, unit, 16).ptr == text + 6;
    return is_valid ? std::optional(unit) : std::nullopt;
  }

  bool ReadUnicodeEscape() {
    const auto is_in_half = [](std::uint16_t unit, int half) { return (unit & 0xfc00) == half; };
    const std::optional<std::uint16_t> first = CodeUnitAt(at_);
    if (!first || is_in_half(*first, 0xdc00)) return false;
    const std::size_t count = is_in_half(*first, 0xd800) ? 2 : 1;
    const std::uint16_t units[] = {*first, CodeUnitAt(at_ + 6).value_or(0)};
    if (count == 2 && !is_in_half(units[1], 0xdc00)) return false;
    utf8::unchecked::utf16to8(units, units + count, std::back_inserter(unescaped_));
    at_ += 6 * count;
    return true;
  }

  lua_State* const lua_;
  const JsonSettings& settings_;
  const char* const begin_;
  const char* at_;
  // For each open table: kObject, or the number of elements that the array has so far.
  absl::InlinedVector<int, 16> open_;
  std::string unescaped_;
  const char* mistake_ = "";
};

int Encode(lua_State* lua) {
  luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
  JsonWriter(lua).Run();
  return 1;
}

int Decode(lua_State* lua) {
  luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
  const std::string_view text = CheckText(lua, 1);
  if (text.size() >= 2 && text.substr(0, 2).contains('\0')) {
    return luaL_error(lua, "JSON parser does not support UTF-16 or UTF-32");
  }
  JsonReader(lua, text.data()).Run();
  return 1;
}

// An argument of a function that shows settings, and changes those that it is given.
struct JsonSetting {
  std::string_view function = {};
  int JsonSettings::* value = nullptr;
  int min = 0;
  int max = JsonSettings::kOn;
  bool is_switch = false;
};

constexpr JsonSetting kJsonSettings[] = {
    {.function = "encode_sparse_array", .value = &JsonSettings::sparse_convert, .is_switch = true},
    {"encode_sparse_array", &JsonSettings::sparse_ratio, 0, INT_MAX},
    {"encode_sparse_array", &JsonSettings::sparse_safe, 0, INT_MAX},
    {"encode_max_depth", &JsonSettings::encode_depth_max, 1, INT_MAX},
    {"decode_max_depth", &JsonSettings::decode_depth_max, 1, INT_MAX},
    {"encode_number_precision", &JsonSettings::number_precision, 1, 14},
    {.function = "encode_keep_buffer", .value = &JsonSettings::keep_buffer, .is_switch = true},
    {"encode_invalid_numbers", &JsonSettings::encode_invalid_numbers, 0, JsonSettings::kNull, true},
    {"decode_invalid_numbers", &JsonSettings::decode_invalid_numbers, 0, JsonSettings::kOn, true}};

int ReadSetting(lua_State* lua, int argument, const JsonSetting& setting) {
  if (setting.is_switch) {
    const char* const names[] = {"off", "on", setting.max == JsonSettings::kNull ? "null" : nullptr,
                                 nullptr};
    return lua_isboolean(lua, argument) ? lua_toboolean(lua, argument)
                                        : luaL_checkoption(lua, argument, nullptr, names);
  }
  const int value = luaL_checkint(lua, argument);
  if (value >= setting.min && value <= setting.max) return value;
  return luaL_argerror(
      lua, 1, lua_pushfstring(lua, "expected integer between %d and %d", setting.min, setting.max));
}

// The second upvalue is the function's name.
int ExchangeSettings(lua_State* lua) {
  const std::string_view name = TextAt(lua, lua_upvalueindex(2));
  const auto count =
      static_cast<int>(std::ranges::count(kJsonSettings, name, &JsonSetting::function));
  luaL_argcheck(lua, lua_gettop(lua) <= count, count + 1, "found too many arguments");
  lua_settop(lua, count);
  const JsonSetting* setting = std::ranges::find(kJsonSettings, name, &JsonSetting::function);
  for (int argument = 1; argument <= count; ++argument, ++setting) {
    int& value = SettingsOf(lua).*setting->value;
    if (!lua_isnil(lua, argument)) value = ReadSetting(lua, argument, *setting);
    if (!setting->is_switch) {
      lua_pushinteger(lua, value);
    } else {
      value == JsonSettings::kNull ? PushText(lua, "null") : lua_pushboolean(lua, value);
    }
  }
  return count;
}

int New(lua_State* lua);

// Takes the settings on top of the stack, or a nil for the script's.
void PushTable(lua_State* lua) {
  lua_newtable(lua);
  const auto add = [lua](const char* name, lua_CFunction function) {
    lua_pushvalue(lua, -2);
    lua_pushstring(lua, name);
    lua_pushcclosure(lua, function, 2);
    lua_setfield(lua, -2, name);
  };
  add("encode", Encode);
  add("decode", Decode);
  for (const JsonSetting& setting : kJsonSettings) add(setting.function.data(), ExchangeSettings);
  add("new", New);
  lua_pushlightuserdata(lua, nullptr);
  lua_setfield(lua, -2, "null");
  lua_pushliteral(lua, "cjson");
  lua_setfield(lua, -2, "_NAME");
  lua_pushliteral(lua, "2.1.0");
  lua_setfield(lua, -2, "_VERSION");
  lua_remove(lua, -2);
}

int New(lua_State* lua) {
  new (lua_newuserdata(lua, sizeof(JsonSettings))) JsonSettings();
  PushTable(lua);
  return 1;
}

}  // namespace

void PushJsonLibrary(lua_State* lua) {
  lua_pushnil(lua);
  PushTable(lua);
}

}  // namespace seshat
