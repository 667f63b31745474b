#include "reply_conversion.h"

#include <cstdint>
#include <cstdlib>
#include <limits>
#include <string>
#include <string_view>
#include <utility>

#include "lua_state.h"
#include "seshat/base/number_text.h"

namespace seshat {
namespace {

using Type = Reply::Type;

// Puts the value on top into a new table as its field `name`.
void PutIntoTable(lua_State* lua, const char* name) {
  lua_createtable(lua, 0, 1);
  lua_insert(lua, -2);
  lua_setfield(lua, -2, name);
}

void PushArray(lua_State* lua, const std::vector<Reply>& items, RespVersion version) {
  // A null of RESP3 leaves a hole; then the size that Lua sees depends on how the table grew.
  lua_createtable(lua, version == RespVersion::kResp2 ? static_cast<int>(items.size()) : 0, 0);
  int index = 0;
  for (const Reply& item : items) {
    PushReply(lua, item, version);
    lua_rawseti(lua, -2, ++index);
  }
}

void PushMap(lua_State* lua, const std::vector<Reply>& items, RespVersion version) {
  lua_newtable(lua);  // with room for all, `pairs` would go another way than in Redis
  for (std::size_t i = 0; i + 1 < items.size(); i += 2) {
    PushReply(lua, items[i], version);
    PushReply(lua, items[i + 1], version);
    lua_rawset(lua, -3);
  }
  PutIntoTable(lua, "map");
}

void PushSet(lua_State* lua, const std::vector<Reply>& items, RespVersion version) {
  lua_newtable(lua);
  for (const Reply& item : items) {
    PushReply(lua, item, version);
    lua_pushboolean(lua, 1);
    lua_rawset(lua, -3);
  }
  PutIntoTable(lua, "set");
}

void PushPairs(lua_State* lua, const std::vector<Reply>& items, RespVersion version) {
  lua_createtable(lua, static_cast<int>(items.size() / 2), 0);
  int index = 0;
  for (std::size_t i = 0; i + 1 < items.size(); i += 2) {
    lua_createtable(lua, 2, 0);
    PushReply(lua, items[i], version);
    lua_rawseti(lua, -2, 1);
    PushReply(lua, items[i + 1], version);
    lua_rawseti(lua, -2, 2);
    lua_rawseti(lua, -2, ++index);
  }
}

void PushVerbatim(lua_State* lua, std::string_view text) {
  lua_createtable(lua, 0, 2);
  PushText(lua, text);
  lua_setfield(lua, -2, "string");
  lua_pushliteral(lua, "txt");
  lua_setfield(lua, -2, "format");
  PutIntoTable(lua, "verbatim_string");
}

// The same in both versions, or as RESP2 has it.
void PushResp2(lua_State* lua, const Reply& reply) {
  switch (reply.type) {
    case Type::kSimpleString:
      PushText(lua, reply.text);
      return PutIntoTable(lua, "ok");
    case Type::kError:
      PushErrorReply(lua, reply.text);
      lua_pushboolean(lua, 1);
      return lua_setfield(lua, -2, "ignore_error_stats_update");
    case Type::kInteger:
    case Type::kBoolean:
      return lua_pushnumber(lua, static_cast<lua_Number>(reply.integer));
    case Type::kDouble:
      return PushText(lua, FormatDouble(reply.number));
    case Type::kBulkString:
    case Type::kVerbatim:
    case Type::kBigNumber:
    case Type::kDecimal:
      return PushText(lua, reply.text);
    case Type::kNull:
    case Type::kNullArray:
    case Type::kNone:
      return lua_pushboolean(lua, 0);
    case Type::kArray:
    case Type::kSet:
    case Type::kMap:
    case Type::kPairs:
    case Type::kPush:
      return PushArray(lua, reply.items, RespVersion::kResp2);
    case Type::kPairsOrMap:
      return PushPairs(lua, reply.items, RespVersion::kResp2);
    case Type::kByProtocol:
      return PushResp2(lua, reply.items.front());
  }
}

// Redis casts to a 64-bit integer; out of its range x86 gives the smallest one.
std::int64_t Truncated(double number) {
  constexpr double kEnd = 9223372036854775808.0;  // 2^63
  if (number >= -kEnd && number < kEnd) return static_cast<std::int64_t>(number);
  return std::numeric_limits<std::int64_t>::min();
}

// Redis takes texts that are not bulk strings up to the first zero byte.
std::string_view UpToZero(std::string_view text) {
  return text.substr(0, text.find('\0'));
}

class ReplyReader {
 public:
  ReplyReader(lua_State* lua, RespVersion version, std::size_t depth_max)
      : lua_(lua),
        version_(version),
        depth_max_(depth_max),
        bytes_left_(LuaState::Of(lua).memory_bytes_free()) {}

  // Takes the value on top of the stack.
  Reply Take(std::size_t depth) {
    LuaState::Of(lua_).CheckStop(lua_);
    luaL_checkstack(lua_, 5, "reply");
    Reply reply = Read(depth);
    lua_pop(lua_, 1);
    const std::size_t bytes = sizeof(Reply) + reply.text.size();
    if (bytes > bytes_left_) luaL_error(lua_, "not enough memory");
    bytes_left_ -= bytes;
    return reply;
  }

 private:
  Reply Read(std::size_t depth) {
    switch (lua_type(lua_, -1)) {
      case LUA_TSTRING:
        return Reply::Bulk(std::string(TextAt(lua_, -1)));
      case LUA_TBOOLEAN: {
        const bool value = lua_toboolean(lua_, -1) != 0;
        if (version_ == RespVersion::kResp3) return Reply::Boolean(value);
        return value ? Reply::Integer(1) : Reply::Null();
      }
      case LUA_TNUMBER:
        return Reply::Integer(Truncated(lua_tonumber(lua_, -1)));
      case LUA_TTABLE:
        if (depth >= depth_max_) return Reply::Error("ERR reached lua stack limit");
        return ReadTable(depth);
      default:
        return Reply::Null();
    }
  }

  // Pushes the field when it has this type.
  bool PushField(const char* name, int type) {
    lua_pushstring(lua_, name);
    lua_rawget(lua_, -2);
    if (lua_type(lua_, -1) == type) return true;
    lua_pop(lua_, 1);
    return false;
  }
  std::string TakeText() {
    std::string text(TextAt(lua_, -1));
    lua_pop(lua_, 1);
    return text;
  }

  Reply ReadTable(std::size_t depth) {
    if (PushField("err", LUA_TSTRING)) return Reply::Error(std::string(UpToZero(TakeText())));
    if (PushField("ok", LUA_TSTRING)) return Reply::Simple(UpToZero(TakeText()));
    if (PushField("double", LUA_TNUMBER)) {
      const double number = lua_tonumber(lua_, -1);
      lua_pop(lua_, 1);
      return Reply::Double(number);
    }
    if (PushField("big_number", LUA_TSTRING)) return BigNumber(TakeText());
    if (PushField("verbatim_string", LUA_TTABLE)) {
      const bool has_format = PushField("format", LUA_TSTRING);
      if (has_format) lua_pop(lua_, 1);
      if (has_format && PushField("string", LUA_TSTRING)) {
        std::string text = TakeText();
        lua_pop(lua_, 1);
        return Reply::Verbatim(std::move(text));
      }
      lua_pop(lua_, 1);
    }
    if (PushField("map", LUA_TTABLE)) return ReadKeys(depth, true);
    if (PushField("set", LUA_TTABLE)) return ReadKeys(depth, false);
    std::vector<Reply> items;
    for (int index = 1;; ++index) {
      lua_rawgeti(lua_, -1, index);
      if (lua_isnil(lua_, -1)) break;
      items.push_back(Take(depth + 1));
    }
    lua_pop(lua_, 1);
    return Reply::Array(std::move(items));
  }

  // As RESP2 has it, a bulk string; without line ends, which RESP3 could not frame.
  static Reply BigNumber(std::string text) {
    for (char& c : text) {
      if (c == '\r' || c == '\n') c = ' ';
    }
    return Reply::BigNumber(std::move(text));
  }

  // Takes the table on top.
  Reply ReadKeys(std::size_t depth, bool with_values) {
    std::vector<Reply> items;
    lua_pushnil(lua_);
    while (lua_next(lua_, -2)) {
      lua_pushvalue(lua_, -2);
      items.push_back(Take(depth + 1));
      if (with_values) {
        items.push_back(Take(depth + 1));
      } else {
        lua_pop(lua_, 1);
      }
    }
    lua_pop(lua_, 1);
    return with_values ? Reply::Map(std::move(items)) : Reply::Set(std::move(items));
  }

  lua_State* const lua_;
  const RespVersion version_;
  const std::size_t depth_max_;
  std::size_t bytes_left_;
};

}  // namespace

void PushReply(lua_State* lua, const Reply& reply, RespVersion version) {
  LuaState::Of(lua).CheckStop(lua);
  luaL_checkstack(lua, 5, "reply");
  if (version == RespVersion::kResp2) return PushResp2(lua, reply);
  switch (reply.type) {
    case Type::kBoolean:
      return lua_pushboolean(lua, reply.integer != 0);
    case Type::kDouble:
      lua_pushnumber(lua, reply.number);
      return PutIntoTable(lua, "double");
    case Type::kDecimal:
      lua_pushnumber(lua, std::strtod(reply.text.c_str(), nullptr));
      return PutIntoTable(lua, "double");
    case Type::kBigNumber:
      PushText(lua, reply.text);
      return PutIntoTable(lua, "big_number");
    case Type::kVerbatim:
      return PushVerbatim(lua, reply.text);
    case Type::kNull:
    case Type::kNullArray:
      return lua_pushnil(lua);
    case Type::kMap:
    case Type::kPairsOrMap:
      return PushMap(lua, reply.items, version);
    case Type::kSet:
      return PushSet(lua, reply.items, version);
    case Type::kPairs:
      return PushPairs(lua, reply.items, version);
    case Type::kByProtocol:
      return PushReply(lua, reply.items.back(), version);
    case Type::kArray:
    case Type::kPush:
      return PushArray(lua, reply.items, version);
    default:
      return PushResp2(lua, reply);
  }
}

Reply ReadReply(lua_State* lua, RespVersion version, std::size_t depth_max) {
  return ReplyReader(lua, version, depth_max).Take(0);
}

}  // namespace seshat
