// `cjson`: JSON as Lua CJSON 2.1.0 writes and reads it, with its settings and its errors.
#include <strings.h>
#include <algorithm>
#include <array>
#include <climits>
#include <cmath>
#include <cstddef>
#include <cstdio>
#include <cstdlib>
#include <new>
#include <optional>
#include <string>
#include <string_view>

#include "lua_libraries.h"
#include "lua_state.h"

namespace seshat {
namespace {

// Those of the table that cjson.new gave, or else of the script.
JsonSettings& SettingsOf(lua_State* lua) {
  void* const own = lua_touserdata(lua, lua_upvalueindex(1));
  return own == nullptr ? LuaState::Of(lua).json : *static_cast<JsonSettings*>(own);
}

class JsonWriter {
 public:
  JsonWriter(lua_State* lua, const JsonSettings& settings)
      : lua_(lua), settings_(settings), out_(lua) {}

  // The value on top of the stack, which stays there.
  void Write(int depth) {
    switch (lua_type(lua_, -1)) {
      case LUA_TSTRING:
        return WriteString(TextAt(lua_, -1));
      case LUA_TNUMBER:
        return WriteNumber(-1);
      case LUA_TBOOLEAN:
        return out_.Append(lua_toboolean(lua_, -1) ? "true" : "false");
      case LUA_TNIL:
        return out_.Append("null");
      case LUA_TTABLE:
        return WriteTable(depth + 1);
      case LUA_TLIGHTUSERDATA:
        if (lua_touserdata(lua_, -1) == nullptr) return out_.Append("null");
        [[fallthrough]];
      default:
        Fail(-1, "type not supported");
    }
  }

  const LuaText& out() const { return out_; }

 private:
  void Fail(int index, const char* reason) {
    luaL_error(lua_, "Cannot serialise %s: %s", luaL_typename(lua_, index), reason);
  }

  void WriteString(std::string_view text) {
    constexpr std::string_view kEscaped = "\"\\/\b\t\n\f\r";
    constexpr std::string_view kLetters = "\"\\/btnfr";
    out_.Append('"');
    for (const char c : text) {
      const std::size_t place = kEscaped.find(c);
      if (place != std::string_view::npos) {
        out_.Append('\\');
        out_.Append(kLetters[place]);
      } else if (static_cast<unsigned char>(c) < 0x20 || c == 0x7f) {
        std::array<char, 8> code;
        std::snprintf(code.data(), code.size(), "\\u%04x", static_cast<unsigned>(c));
        out_.Append(std::string_view(code.data(), 6));
      } else {
        out_.Append(c);
      }
    }
    out_.Append('"');
  }

  void WriteNumber(int index) {
    const double number = lua_tonumber(lua_, index);
    if (!std::isfinite(number)) {
      if (settings_.encode_invalid_numbers == 0) Fail(index, "must not be NaN or Inf");
      if (settings_.encode_invalid_numbers == 2) return out_.Append("null");
      if (std::isnan(number)) return out_.Append("nan");
    }
    std::array<char, 32> text;
    const int size =
        std::snprintf(text.data(), text.size(), "%.*g", settings_.number_precision, number);
    out_.Append(std::string_view(text.data(), static_cast<std::size_t>(size)));
  }

  void WriteTable(int depth) {
    if (depth > settings_.encode_depth_max || !lua_checkstack(lua_, 4)) {
      luaL_error(lua_, "Cannot serialise, excessive nesting (%d)", depth);
    }
    const double length = ArrayLength();
    if (length <= 0) return WriteObject(depth);
    out_.Append('[');
    for (int i = 1; i <= length; ++i) {
      if (i > 1) out_.Append(',');
      lua_rawgeti(lua_, -1, i);
      Write(depth);
      lua_pop(lua_, 1);
    }
    out_.Append(']');
  }

  void WriteObject(int depth) {
    out_.Append('{');
    lua_pushnil(lua_);
    for (bool first = true; lua_next(lua_, -2); first = false) {
      if (!first) out_.Append(',');
      if (lua_type(lua_, -2) == LUA_TNUMBER) {
        out_.Append('"');
        WriteNumber(-2);
        out_.Append('"');
      } else if (lua_type(lua_, -2) == LUA_TSTRING) {
        WriteString(TextAt(lua_, -2));
      } else {
        Fail(-2, "table key must be a number or string");
      }
      out_.Append(':');
      Write(depth);
      lua_pop(lua_, 1);
    }
    out_.Append('}');
  }

  // Its highest position; -1 for a table that has other keys, or few for its length.
  double ArrayLength() {
    double highest = 0;
    double items = 0;
    lua_pushnil(lua_);
    while (lua_next(lua_, -2)) {
      const double key = lua_type(lua_, -2) == LUA_TNUMBER ? lua_tonumber(lua_, -2) : 0;
      lua_pop(lua_, 1);
      if (!(key >= 1) || std::floor(key) != key || key > INT_MAX) {
        lua_pop(lua_, 1);
        return -1;
      }
      highest = std::max(highest, key);
      ++items;
    }
    if (settings_.sparse_ratio > 0 && highest > items * settings_.sparse_ratio &&
        highest > settings_.sparse_safe) {
      if (!settings_.sparse_convert) Fail(-1, "excessively sparse array");
      return -1;
    }
    return highest;
  }

  lua_State* const lua_;
  const JsonSettings& settings_;
  LuaText out_;
};

int Encode(lua_State* lua) {
  luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
  JsonWriter writer(lua, SettingsOf(lua));
  writer.Write(0);
  writer.out().Push();
  return 1;
}

std::optional<unsigned> HexDigits(std::string_view digits) {
  if (digits.size() != 4) return std::nullopt;
  unsigned code = 0;
  for (const char c : digits) {
    const char lower = static_cast<char>(c | 0x20);
    if (c >= '0' && c <= '9') {
      code = code * 16 + static_cast<unsigned>(c - '0');
    } else if (lower >= 'a' && lower <= 'f') {
      code = code * 16 + static_cast<unsigned>(lower - 'a' + 10);
    } else {
      return std::nullopt;
    }
  }
  return code;
}

void AppendUtf8(unsigned code, std::string& out) {
  const auto trail = [&](int shift) {
    out.push_back(static_cast<char>(0x80 | (code >> shift & 0x3f)));
  };
  if (code <= 0x7f) {
    out.push_back(static_cast<char>(code));
  } else if (code <= 0x7ff) {
    out.push_back(static_cast<char>(0xc0 | code >> 6));
    trail(0);
  } else if (code <= 0xffff) {
    out.push_back(static_cast<char>(0xe0 | code >> 12));
    trail(6);
    trail(0);
  } else {
    out.push_back(static_cast<char>(0xf0 | code >> 18));
    trail(12);
    trail(6);
    trail(0);
  }
}

class JsonReader {
 public:
  // Pre: a zero byte follows `text`, as in every string of Lua.
  JsonReader(lua_State* lua, std::string_view text, const JsonSettings& settings)
      : lua_(lua), text_(text), settings_(settings) {}

  // Pushes what the whole text means.
  void Read() {
    Next();
    PushValue();
    Next();
    if (token_ != kEnd) Unexpected("the end");
  }

 private:
  enum class Token {
    kObjectBegin,
    kObjectEnd,
    kArrayBegin,
    kArrayEnd,
    kString,
    kNumber,
    kBoolean,
    kNull,
    kColon,
    kComma,
    kEnd,
    kWrong,
  };
  using enum Token;
  // As they stand in errors.
  static constexpr std::array<const char*, 11> kNames = {
      "T_OBJ_BEGIN", "T_OBJ_END", "T_ARR_BEGIN", "T_ARR_END", "T_STRING", "T_NUMBER",
      "T_BOOLEAN",   "T_NULL",    "T_COLON",     "T_COMMA",   "T_END"};

  char At(std::size_t place) const { return place < text_.size() ? text_[place] : '\0'; }

  void Unexpected(const char* expected) {
    const char* const found = token_ == kWrong ? wrong_ : kNames[static_cast<std::size_t>(token_)];
    luaL_error(lua_, "Expected %s but found %s at character %d", expected, found,
               static_cast<int>(token_at_) + 1);
  }
  void SetWrong(const char* what) {
    token_ = kWrong;
    wrong_ = what;
    token_at_ = at_;
  }

  void Next() {
    while (at_ < text_.size() && std::string_view(" \t\n\r").contains(text_[at_])) ++at_;
    token_at_ = at_;
    switch (At(at_)) {
      case '\0':
        token_ = kEnd;
        return;
      case '{':
        return Take(kObjectBegin, 1);
      case '}':
        return Take(kObjectEnd, 1);
      case '[':
        return Take(kArrayBegin, 1);
      case ']':
        return Take(kArrayEnd, 1);
      case ':':
        return Take(kColon, 1);
      case ',':
        return Take(kComma, 1);
      case '"':
        return NextString();
      default:
        return NextWord();
    }
  }
  void Take(Token token, std::size_t size) {
    token_ = token;
    at_ += size;
  }

  void NextWord() {
    const std::string_view rest = text_.substr(at_);
    const char first = rest[0];
    if (first == '-' || (first >= '0' && first <= '9')) {
      if (!settings_.decode_invalid_numbers && IsInvalidNumber()) return SetWrong("invalid number");
      return NextNumber();
    }
    if (rest.starts_with("true") || rest.starts_with("false")) {
      boolean_ = first == 't';
      return Take(kBoolean, boolean_ ? 4 : 5);
    }
    if (rest.starts_with("null")) return Take(kNull, 4);
    if (settings_.decode_invalid_numbers && IsInvalidNumber()) return NextNumber();
    SetWrong("invalid token");
  }

  void NextNumber() {
    char* end = nullptr;
    number_ = std::strtod(text_.data() + at_, &end);
    const auto size = static_cast<std::size_t>(end - (text_.data() + at_));
    if (size == 0) return SetWrong("invalid number");
    Take(kNumber, size);
  }

  // What strtod takes and JSON does not: +1, 0x10, 007, inf, nan.
  bool IsInvalidNumber() const {
    if (At(at_) == '+') return true;
    const std::size_t begin = at_ + (At(at_) == '-' ? 1 : 0);
    const char first = At(begin);
    const char second = At(begin + 1);
    if (first == '0') return (second | 0x20) == 'x' || (second >= '0' && second <= '9');
    if (first <= '9') return false;
    return strncasecmp(text_.data() + begin, "inf", 3) == 0 ||
           strncasecmp(text_.data() + begin, "nan", 3) == 0;
  }

  void NextString() {
    string_.clear();
    for (++at_; At(at_) != '"';) {
      if (At(at_) == '\0') return SetWrong("unexpected end of string");
      if (At(at_) != '\\') {
        string_.push_back(text_[at_++]);
        continue;
      }
      const char escape = At(at_ + 1);
      if (escape == 'u') {
        if (!ReadUnicode()) return SetWrong("invalid unicode escape code");
        continue;
      }
      constexpr std::string_view kLetters = "\"\\/btnfr";
      const std::size_t place = kLetters.find(escape);
      if (place == std::string_view::npos) return SetWrong("invalid escape code");
      string_.push_back("\"\\/\b\t\n\f\r"[place]);
      at_ += 2;
    }
    ++at_;
    token_ = kString;
  }

  // \uXXXX, or two of them for what UTF-16 writes as a pair.
  bool ReadUnicode() {
    std::optional<unsigned> code = HexDigits(text_.substr(at_ + 2, 4));
    if (!code) return false;
    std::size_t size = 6;
    if ((*code & 0xf800) == 0xd800) {
      if ((*code & 0x400) != 0 || At(at_ + 6) != '\\' || At(at_ + 7) != 'u') return false;
      const std::optional<unsigned> low = HexDigits(text_.substr(at_ + 8, 4));
      if (!low || (*low & 0xfc00) != 0xdc00) return false;
      code = ((*code & 0x3ff) << 10 | (*low & 0x3ff)) + 0x10000;
      size = 12;
    }
    AppendUtf8(*code, string_);
    at_ += size;
    return true;
  }

  void PushValue() {
    LuaState::Of(lua_).CheckStop(lua_);
    if (token_ == kString) {
      lua_pushlstring(lua_, string_.data(), string_.size());
    } else if (token_ == kNumber) {
      lua_pushnumber(lua_, number_);
    } else if (token_ == kBoolean) {
      lua_pushboolean(lua_, boolean_);
    } else if (token_ == kNull) {
      lua_pushlightuserdata(lua_, nullptr);
    } else if (token_ == kObjectBegin) {
      PushObject();
    } else if (token_ == kArrayBegin) {
      PushArray();
    } else {
      Unexpected("value");
    }
  }

  void Descend() {
    if (++depth_ <= settings_.decode_depth_max && lua_checkstack(lua_, 4)) return;
    luaL_error(lua_, "Found too many nested data structures (%d) at character %d", depth_,
               static_cast<int>(at_));
  }

  void PushObject() {
    Descend();
    lua_newtable(lua_);
    Next();
    while (token_ != kObjectEnd) {
      if (token_ != kString) Unexpected("object key string");
      lua_pushlstring(lua_, string_.data(), string_.size());
      Next();
      if (token_ != kColon) Unexpected("colon");
      Next();
      PushValue();
      lua_rawset(lua_, -3);
      Next();
      if (token_ == kObjectEnd) break;
      if (token_ != kComma) Unexpected("comma or object end");
      Next();
      if (token_ == kObjectEnd) Unexpected("object key string");
    }
    --depth_;
  }

  void PushArray() {
    Descend();
    lua_newtable(lua_);
    Next();
    for (int i = 1; token_ != kArrayEnd; ++i) {
      PushValue();
      lua_rawseti(lua_, -2, i);
      Next();
      if (token_ == kArrayEnd) break;
      if (token_ != kComma) Unexpected("comma or array end");
      Next();
      if (token_ == kArrayEnd) Unexpected("value");
    }
    --depth_;
  }

  lua_State* const lua_;
  const std::string_view text_;
  const JsonSettings& settings_;
  std::size_t at_ = 0;
  int depth_ = 0;
  Token token_ = kEnd;
  const char* wrong_ = "";
  std::size_t token_at_ = 0;
  std::string string_;
  double number_ = 0;
  bool boolean_ = false;
};

int Decode(lua_State* lua) {
  luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
  luaL_checkstring(lua, 1);
  const std::string_view text = TextAt(lua, 1);
  if (text.size() >= 2 && (text[0] == '\0' || text[1] == '\0')) {
    return luaL_error(lua, "JSON parser does not support UTF-16 or UTF-32");
  }
  JsonReader(lua, text, SettingsOf(lua)).Read();
  return 1;
}

// Settings: a function gives the value, after changing it when it has an argument.

void FillArguments(lua_State* lua, int count) {
  luaL_argcheck(lua, lua_gettop(lua) <= count, count + 1, "found too many arguments");
  lua_settop(lua, count);
}

void IntegerSetting(lua_State* lua, int index, int& setting, int min, int max) {
  if (!lua_isnil(lua, index)) {
    const auto value = static_cast<int>(luaL_checkinteger(lua, index));
    std::array<char, 64> expected;
    std::snprintf(expected.data(), expected.size(), "expected integer between %d and %d", min, max);
    luaL_argcheck(lua, min <= value && value <= max, 1, expected.data());
    setting = value;
  }
  lua_pushinteger(lua, setting);
}

void BooleanSetting(lua_State* lua, int index, bool& setting) {
  static constexpr const char* kOptions[] = {"off", "on", nullptr};
  if (lua_isboolean(lua, index)) {
    setting = lua_toboolean(lua, index) != 0;
  } else if (!lua_isnil(lua, index)) {
    setting = luaL_checkoption(lua, index, nullptr, kOptions) == 1;
  }
  lua_pushboolean(lua, setting);
}

int EncodeSparseArray(lua_State* lua) {
  FillArguments(lua, 3);
  JsonSettings& settings = SettingsOf(lua);
  BooleanSetting(lua, 1, settings.sparse_convert);
  IntegerSetting(lua, 2, settings.sparse_ratio, 0, INT_MAX);
  IntegerSetting(lua, 3, settings.sparse_safe, 0, INT_MAX);
  return 3;
}

template <int JsonSettings::* kSetting, int kMax>
int IntegerFunction(lua_State* lua) {
  FillArguments(lua, 1);
  IntegerSetting(lua, 1, SettingsOf(lua).*kSetting, 1, kMax);
  return 1;
}

template <bool JsonSettings::* kSetting>
int BooleanFunction(lua_State* lua) {
  FillArguments(lua, 1);
  BooleanSetting(lua, 1, SettingsOf(lua).*kSetting);
  return 1;
}

int EncodeInvalidNumbers(lua_State* lua) {
  static constexpr const char* kOptions[] = {"off", "on", "null", nullptr};
  FillArguments(lua, 1);
  int& setting = SettingsOf(lua).encode_invalid_numbers;
  if (lua_isboolean(lua, 1)) {
    setting = lua_toboolean(lua, 1);
  } else if (!lua_isnil(lua, 1)) {
    setting = luaL_checkoption(lua, 1, nullptr, kOptions);
  }
  if (setting == 2) {
    lua_pushliteral(lua, "null");
  } else {
    lua_pushboolean(lua, setting);
  }
  return 1;
}

int New(lua_State* lua);

constexpr luaL_Reg kJsonFunctions[] = {
    {"encode", Encode},
    {"decode", Decode},
    {"encode_sparse_array", EncodeSparseArray},
    {"encode_max_depth", IntegerFunction<&JsonSettings::encode_depth_max, INT_MAX>},
    {"decode_max_depth", IntegerFunction<&JsonSettings::decode_depth_max, INT_MAX>},
    {"encode_number_precision", IntegerFunction<&JsonSettings::number_precision, 14>},
    {"encode_keep_buffer", BooleanFunction<&JsonSettings::keep_buffer>},
    {"encode_invalid_numbers", EncodeInvalidNumbers},
    {"decode_invalid_numbers", BooleanFunction<&JsonSettings::decode_invalid_numbers>},
    {"new", New}};

// Takes the settings on top of the stack, or a nil for the script's.
void PushTable(lua_State* lua) {
  lua_newtable(lua);
  for (const luaL_Reg& entry : kJsonFunctions) {
    lua_pushvalue(lua, -2);
    lua_pushcclosure(lua, entry.func, 1);
    lua_setfield(lua, -2, entry.name);
  }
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
