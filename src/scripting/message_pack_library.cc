// `cmsgpack`: MessagePack as lua-cmsgpack 0.4.0 writes and reads it. It knows neither binary nor
// extension types.
#include <algorithm>
#include <bit>
#include <climits>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "lua_libraries.h"
#include "lua_state.h"

namespace seshat {
namespace {

constexpr int kPackDepthMax =
    16;  // tables deeper than that are packed as nil: they may be circular

class Packer {
 public:
  explicit Packer(lua_State* lua) : lua_(lua), out_(lua) {}

  // Takes the value on top of the stack.
  void Take(int depth) {
    luaL_checkstack(lua_, 4, "in cmsgpack.pack");
    switch (lua_type(lua_, -1)) {
      case LUA_TSTRING:
        PackString(TextAt(lua_, -1));
        break;
      case LUA_TBOOLEAN:
        Byte(lua_toboolean(lua_, -1) ? 0xc3 : 0xc2);
        break;
      case LUA_TNUMBER:
        PackNumber(lua_tonumber(lua_, -1));
        break;
      case LUA_TTABLE:
        depth == kPackDepthMax ? Byte(0xc0) : PackTable(depth);
        break;
      default:
        Byte(0xc0);
    }
    lua_pop(lua_, 1);
  }

  const LuaText& out() const { return out_; }

 private:
  void Byte(unsigned byte) { out_.Append(static_cast<char>(byte)); }
  // A byte that says what follows, and `size` bytes of `value`, the highest first.
  void Tagged(unsigned tag, std::uint64_t value, int size) {
    Byte(tag);
    for (int shift = 8 * (size - 1); shift >= 0; shift -= 8) Byte(value >> shift & 0xff);
  }

  void PackString(std::string_view text) {
    if (text.size() < 32) {
      Byte(0xa0 | static_cast<unsigned>(text.size()));
    } else if (text.size() <= 0xff) {
      Tagged(0xd9, text.size(), 1);
    } else {
      text.size() <= 0xffff ? Tagged(0xda, text.size(), 2) : Tagged(0xdb, text.size(), 4);
    }
    out_.Append(text);
  }

  void PackNumber(double number) {
    constexpr double kEnd = 9223372036854775808.0;  // 2^63
    if (number >= -kEnd && number < kEnd &&
        static_cast<double>(static_cast<std::int64_t>(number)) == number) {
      return PackInteger(static_cast<std::int64_t>(number));
    }
    const auto single = static_cast<float>(number);
    if (static_cast<double>(single) == number) {
      Tagged(0xca, std::bit_cast<std::uint32_t>(single), 4);
    } else {
      Tagged(0xcb, std::bit_cast<std::uint64_t>(number), 8);
    }
  }

  void PackInteger(std::int64_t number) {
    const auto bits = static_cast<std::uint64_t>(number);
    if (number >= -32 && number <= 127) return Byte(bits & 0xff);
    if (number >= 0) {
      if (number <= 0xff) return Tagged(0xcc, bits, 1);
      if (number <= 0xffff) return Tagged(0xcd, bits, 2);
      if (number <= 0xffffffff) return Tagged(0xce, bits, 4);
      return Tagged(0xcf, bits, 8);
    }
    if (number >= INT8_MIN) return Tagged(0xd0, bits, 1);
    if (number >= INT16_MIN) return Tagged(0xd1, bits, 2);
    if (number >= INT32_MIN) return Tagged(0xd2, bits, 4);
    Tagged(0xd3, bits, 8);
  }

  // `small`: the byte for up to 15 items; `large`: the byte before a size of 16 bits.
  void PackCount(unsigned small, unsigned large, std::size_t count) {
    if (count <= 15) return Byte(small | static_cast<unsigned>(count));
    if (count <= 0xffff) return Tagged(large, count, 2);
    Tagged(large + 1, count, 4);
  }

  void PackTable(int depth) {
    std::size_t count = 0;
    if (IsArray(count)) {
      PackCount(0x90, 0xdc, count);
      for (std::size_t i = 1; i <= count; ++i) {
        lua_rawgeti(lua_, -1, static_cast<int>(i));
        Take(depth + 1);
      }
      return;
    }
    PackCount(0x80, 0xde, count);
    lua_pushnil(lua_);
    while (lua_next(lua_, -2)) {
      lua_pushvalue(lua_, -2);
      Take(depth + 1);
      Take(depth + 1);
    }
  }

  // Whether its keys are 1 to `count`, which is how many there are.
  bool IsArray(std::size_t& count) {
    double highest = 0;
    bool only_positions = true;
    lua_pushnil(lua_);
    for (count = 0; lua_next(lua_, -2); ++count) {
      lua_pop(lua_, 1);
      if (!only_positions) continue;
      const double key = lua_type(lua_, -1) == LUA_TNUMBER ? lua_tonumber(lua_, -1) : 0;
      only_positions = key >= 1 && key <= INT_MAX && static_cast<int>(key) == key;
      highest = std::max(highest, key);
    }
    return only_positions && highest == static_cast<double>(count);
  }

  lua_State* const lua_;
  LuaText out_;
};

int PackMessages(lua_State* lua) {
  const int count = lua_gettop(lua);
  if (count == 0) return luaL_argerror(lua, 0, "MessagePack pack needs input.");
  Packer packer(lua);
  for (int i = 1; i <= count; ++i) {
    lua_pushvalue(lua, i);
    packer.Take(0);
  }
  packer.out().Push();
  return 1;
}

class Unpacker {
 public:
  Unpacker(lua_State* lua, std::string_view bytes) : lua_(lua), rest_(bytes) {}

  std::size_t bytes_left() const { return rest_.size(); }

  // Pushes the next value.
  void Push() {
    LuaState::Of(lua_).CheckStop(lua_);
    luaL_checkstack(lua_, 4,
                    "too many return values at once; use unpack_one or unpack_limit instead.");
    const auto tag = static_cast<unsigned char>(Bytes(1)[0]);
    if (tag < 0x80) return lua_pushnumber(lua_, tag);
    if (tag < 0x90) return PushMap(tag & 15);
    if (tag < 0xa0) return PushArray(tag & 15);
    if (tag < 0xc0) return PushString(tag & 31);
    if (tag >= 0xe0) return lua_pushnumber(lua_, static_cast<std::int8_t>(tag));
    PushTagged(tag);
  }

 private:
  std::string_view Bytes(std::size_t count) {
    if (count > rest_.size()) luaL_error(lua_, "Missing bytes in input.");
    const std::string_view bytes = rest_.substr(0, count);
    rest_.remove_prefix(count);
    return bytes;
  }
  std::uint64_t Number(std::size_t size) {
    std::uint64_t number = 0;
    for (const char byte : Bytes(size)) number = number << 8 | static_cast<unsigned char>(byte);
    return number;
  }
  template <typename Integer>
  void PushInteger() {
    lua_pushnumber(lua_, static_cast<lua_Number>(static_cast<Integer>(Number(sizeof(Integer)))));
  }

  void PushTagged(unsigned char tag) {
    switch (tag) {
      case 0xc0:
        return lua_pushnil(lua_);
      case 0xc2:
      case 0xc3:
        return lua_pushboolean(lua_, tag == 0xc3);
      case 0xca:
        return lua_pushnumber(lua_, std::bit_cast<float>(static_cast<std::uint32_t>(Number(4))));
      case 0xcb:
        return lua_pushnumber(lua_, std::bit_cast<double>(Number(8)));
      case 0xcc:
        return PushInteger<std::uint8_t>();
      case 0xcd:
        return PushInteger<std::uint16_t>();
      case 0xce:
        return PushInteger<std::uint32_t>();
      case 0xcf:  // from 2^63 on it is negative, as in Redis
      case 0xd3:
        return PushInteger<std::int64_t>();
      case 0xd0:
        return PushInteger<std::int8_t>();
      case 0xd1:
        return PushInteger<std::int16_t>();
      case 0xd2:
        return PushInteger<std::int32_t>();
      case 0xd9:
        return PushString(Number(1));
      case 0xda:
        return PushString(Number(2));
      case 0xdb:
        return PushString(Number(4));
      case 0xdc:
        return PushArray(Number(2));
      case 0xdd:
        return PushArray(Number(4));
      case 0xde:
        return PushMap(Number(2));
      case 0xdf:
        return PushMap(Number(4));
      default:
        luaL_error(lua_, "Bad data format in input.");
    }
  }

  void PushString(std::size_t size) {
    const std::string_view text = Bytes(size);
    lua_pushlstring(lua_, text.data(), text.size());
  }
  // Counts come from the input: nothing is allocated for them before their items are there.
  void PushArray(std::size_t count) {
    lua_newtable(lua_);
    for (std::size_t i = 1; i <= count; ++i) {
      Push();
      lua_rawseti(lua_, -2, static_cast<int>(i));
    }
  }
  void PushMap(std::size_t count) {
    lua_newtable(lua_);
    for (; count > 0; --count) {
      Push();
      Push();
      lua_rawset(lua_, -3);
    }
  }

  lua_State* const lua_;
  std::string_view rest_;
};

// Without a limit and an offset it gives all values, otherwise the next offset, or -1, and them.
int UnpackSome(lua_State* lua, lua_Integer limit, lua_Integer offset) {
  luaL_checkstring(lua, 1);
  lua_settop(lua, 1);
  const std::string_view bytes = TextAt(lua, 1);
  const auto size = static_cast<lua_Integer>(bytes.size());
  if (offset < 0 || limit < 0) {
    return luaL_error(lua, "Invalid request to unpack with offset of %d and limit of %d.",
                      static_cast<int>(offset), static_cast<int>(size));
  }
  if (offset > size) {
    return luaL_error(lua, "Start offset %d greater than input length %d.",
                      static_cast<int>(offset), static_cast<int>(size));
  }
  const bool all = limit == 0 && offset == 0;
  if (all) limit = INT_MAX;
  Unpacker unpacker(lua, bytes.substr(static_cast<std::size_t>(offset)));
  int count = 0;
  for (; unpacker.bytes_left() > 0 && count < limit; ++count) unpacker.Push();
  if (all) return count;
  luaL_checkstack(lua, 1, "in cmsgpack.unpack");
  const std::size_t next = bytes.size() - unpacker.bytes_left();
  lua_pushnumber(lua, unpacker.bytes_left() == 0 ? -1 : static_cast<lua_Number>(next));
  lua_insert(lua, 2);
  return count + 1;
}

constexpr luaL_Reg kMessagePackFunctions[] = {
    {"pack", PackMessages},
    {"unpack", [](lua_State* lua) { return UnpackSome(lua, 0, 0); }},
    {"unpack_one", [](lua_State* lua) { return UnpackSome(lua, 1, luaL_optinteger(lua, 2, 0)); }},
    {"unpack_limit",
     [](lua_State* lua) {
       const lua_Integer limit = luaL_checkinteger(lua, 2);
       return UnpackSome(lua, limit, luaL_optinteger(lua, 3, 0));
     }},
    {nullptr, nullptr}};

}  // namespace

void PushMessagePackLibrary(lua_State* lua) {
  lua_newtable(lua);
  luaL_register(lua, nullptr, kMessagePackFunctions);
  lua_pushliteral(lua, "cmsgpack");
  lua_setfield(lua, -2, "_NAME");
  lua_pushliteral(lua, "lua-cmsgpack 0.4.0");
  lua_setfield(lua, -2, "_VERSION");
}

}  // namespace seshat
