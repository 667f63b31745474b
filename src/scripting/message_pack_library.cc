// `cmsgpack`: MessagePack without its binary and extension types, with the results and errors of
// lua-cmsgpack 0.4.0.
//
// Every value begins with a header: a type and one number, which is the value itself or a size. One
// table describes the encodings of headers, and serves both directions.
// Source: the MessagePack specification, "Formats".
#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "lua_libraries.h"
#include "lua_state.h"

namespace seshat {
namespace {

enum class PackedType { kNil, kBoolean, kNatural, kSigned, kFloat, kDouble, kString, kArray, kMap };

struct HeaderForm {
  PackedType type = PackedType::kNil;
  unsigned tag = 0;
  // Of the number. Fewer than 8 are the low bits of the tag; more follow it, the highest first.
  unsigned bits = 0;
};

// The forms of each type, the shortest first. The tag 0xe0 is itself a negative number.
constexpr auto kHeaderForms = [] {
  using enum PackedType;
  return std::to_array<HeaderForm>(
      {{kNil, 0xc0, 0},      {kBoolean, 0xc2, 1}, {kFloat, 0xca, 32},   {kDouble, 0xcb, 64},
       {kNatural, 0x00, 7},  {kNatural, 0xcc, 8}, {kNatural, 0xcd, 16}, {kNatural, 0xce, 32},
       {kNatural, 0xcf, 64}, {kSigned, 0xe0, 5},  {kSigned, 0xd0, 8},   {kSigned, 0xd1, 16},
       {kSigned, 0xd2, 32},  {kSigned, 0xd3, 64}, {kString, 0xa0, 5},   {kString, 0xd9, 8},
       {kString, 0xda, 16},  {kString, 0xdb, 32}, {kArray, 0x90, 4},    {kArray, 0xdc, 16},
       {kArray, 0xdd, 32},   {kMap, 0x80, 4},     {kMap, 0xde, 16},     {kMap, 0xdf, 32}});
}();

// Null for the tags that are not supported.
constexpr auto kFormOfTag = [] {
  std::array<const HeaderForm*, 256> forms{};
  for (const HeaderForm& form : kHeaderForms) {
    std::fill_n(&forms[form.tag], form.bits < 8 ? 1U << form.bits : 1, &form);
  }
  return forms;
}();

// Pre: a kSigned number is negative.
void WriteHeader(PackedType type, std::uint64_t number, LuaText& out) {
  const bool is_negative = type == PackedType::kSigned;
  const auto bits = static_cast<unsigned>(std::bit_width(is_negative ? ~number : number));
  const HeaderForm& form = *std::ranges::find_if(kHeaderForms, [&](const HeaderForm& each) {
    const unsigned sign_bits = is_negative && each.bits >= 8 ? 1 : 0;
    return each.type == type && bits + sign_bits <= each.bits;
  });
  std::array<char, 9> header = {static_cast<char>(form.bits < 8 ? form.tag | number : form.tag)};
  const std::size_t size = form.bits / 8;
  for (std::size_t i = size; i > 0; --i, number >>= 8) header[i] = static_cast<char>(number);
  out.Append({header.data(), 1 + size});
}

void WritePackedNumber(double number, LuaText& out) {
  if (number >= -0x1p63 && number < 0x1p63 && std::trunc(number) == number) {
    return WriteHeader(number < 0 ? PackedType::kSigned : PackedType::kNatural,
                       static_cast<std::uint64_t>(static_cast<std::int64_t>(number)), out);
  }
  const auto single = static_cast<float>(number);
  if (static_cast<double>(single) == number) {
    return WriteHeader(PackedType::kFloat, std::bit_cast<std::uint32_t>(single), out);
  }
  WriteHeader(PackedType::kDouble, std::bit_cast<std::uint64_t>(number), out);
}

// `index` is positive. A table that is `tables_left` deep becomes nil, because it may be circular.
void WritePacked(lua_State* lua, int index, int tables_left, LuaText& out) {
  const int type = lua_type(lua, index);
  if (type == LUA_TNUMBER) return WritePackedNumber(lua_tonumber(lua, index), out);
  if (type == LUA_TBOOLEAN) {
    return WriteHeader(PackedType::kBoolean, lua_toboolean(lua, index) ? 1 : 0, out);
  }
  if (type == LUA_TSTRING) {
    const std::string_view text = TextAt(lua, index);
    WriteHeader(PackedType::kString, text.size(), out);
    return out.Append(text);
  }
  if (type != LUA_TTABLE || tables_left == 0) return WriteHeader(PackedType::kNil, 0, out);

  luaL_checkstack(lua, 4, "in cmsgpack.pack");
  const TableKeys keys = SurveyKeys(lua, index);
  const bool is_array = keys.has_only_positions && keys.position_max == keys.count;
  WriteHeader(is_array ? PackedType::kArray : PackedType::kMap,
              static_cast<std::uint64_t>(keys.count), out);
  const int item = lua_gettop(lua) + 1;
  if (is_array) {
    for (int i = 1; i <= keys.count; ++i, lua_pop(lua, 1)) {
      lua_rawgeti(lua, index, i);
      WritePacked(lua, item, tables_left - 1, out);
    }
    return;
  }
  for (lua_pushnil(lua); lua_next(lua, index) != 0; lua_pop(lua, 1)) {
    WritePacked(lua, item, tables_left - 1, out);
    WritePacked(lua, item + 1, tables_left - 1, out);
  }
}

int PackMessages(lua_State* lua) {
  constexpr int kTableDepthMax = 16;
  const int count = lua_gettop(lua);
  luaL_argcheck(lua, count > 0, 0, "MessagePack pack needs input.");
  LuaText out(lua);
  for (int i = 1; i <= count; ++i) WritePacked(lua, i, kTableDepthMax, out);
  out.Push();
  return 1;
}

std::string_view TakePackedBytes(lua_State* lua, std::string_view& rest, std::uint64_t count) {
  if (count > rest.size()) luaL_error(lua, "Missing bytes in input.");
  const std::string_view bytes = rest.substr(0, count);
  rest.remove_prefix(count);
  return bytes;
}

// Pushes the value that `rest` begins with, and removes it from there.
void PushPacked(lua_State* lua, std::string_view& rest) {
  LuaState::Of(lua).CheckStop(lua);
  luaL_checkstack(lua, 4,
                  "too many return values at once; use unpack_one or unpack_limit instead.");
  const auto tag = static_cast<unsigned char>(TakePackedBytes(lua, rest, 1)[0]);
  if (kFormOfTag[tag] == nullptr) luaL_error(lua, "Bad data format in input.");
  const HeaderForm& form = *kFormOfTag[tag];
  std::uint64_t number = tag - form.tag;
  for (const char byte : TakePackedBytes(lua, rest, form.bits / 8)) {
    number = number << 8 | static_cast<unsigned char>(byte);
  }

  switch (form.type) {
    case PackedType::kNil:
      return lua_pushnil(lua);
    case PackedType::kBoolean:
      return lua_pushboolean(lua, number != 0);
    case PackedType::kNatural:  // From 2^63 on it is negative, as in Redis.
      return lua_pushnumber(lua, static_cast<lua_Number>(static_cast<std::int64_t>(number)));
    case PackedType::kSigned: {
      const unsigned unused = 64 - std::max(form.bits, 8U);
      const auto high = static_cast<std::int64_t>((form.bits < 8 ? tag : number) << unused);
      return lua_pushnumber(lua, static_cast<lua_Number>(high >> unused));
    }
    case PackedType::kFloat:
      return lua_pushnumber(lua, std::bit_cast<float>(static_cast<std::uint32_t>(number)));
    case PackedType::kDouble:
      return lua_pushnumber(lua, std::bit_cast<double>(number));
    case PackedType::kString:
      return PushText(lua, TakePackedBytes(lua, rest, number));
    case PackedType::kArray:
    case PackedType::kMap:
      // The count comes from the input, so nothing is allocated for it in advance.
      lua_newtable(lua);
      for (std::uint64_t i = 1; i <= number; ++i) {
        form.type == PackedType::kMap ? PushPacked(lua, rest)
                                      : lua_pushnumber(lua, static_cast<lua_Number>(i));
        PushPacked(lua, rest);
        lua_rawset(lua, -3);
      }
  }
}

int UnpackAll(lua_State* lua) {
  std::string_view rest = CheckText(lua, 1);
  lua_settop(lua, 1);
  while (!rest.empty()) PushPacked(lua, rest);
  return lua_gettop(lua) - 1;
}

// Returns the offset of the next value, or -1 at the end, followed by up to `limit` values.
int UnpackPage(lua_State* lua, lua_Integer limit, lua_Integer offset) {
  if (limit == 0 && offset == 0) return UnpackAll(lua);
  const std::string_view bytes = CheckText(lua, 1);
  const bool is_negative = offset < 0 || limit < 0;
  if (is_negative || offset > std::ssize(bytes)) {
    return luaL_error(lua,
                      is_negative ? "Invalid request to unpack with offset of %d and limit of %d."
                                  : "Start offset %d greater than input length %d.",
                      static_cast<int>(offset), static_cast<int>(bytes.size()));
  }
  std::string_view rest = bytes.substr(static_cast<std::size_t>(offset));
  lua_settop(lua, 2);  // The second slot will hold the offset.
  for (; limit > 0 && !rest.empty(); --limit) PushPacked(lua, rest);
  lua_pushnumber(lua, rest.empty() ? -1 : static_cast<lua_Number>(bytes.size() - rest.size()));
  lua_replace(lua, 2);
  return lua_gettop(lua) - 1;
}

constexpr luaL_Reg kMessagePackFunctions[] = {
    {"pack", PackMessages},
    {"unpack", UnpackAll},
    {"unpack_one", [](lua_State* lua) { return UnpackPage(lua, 1, luaL_optinteger(lua, 2, 0)); }},
    {"unpack_limit",
     [](lua_State* lua) {
       const lua_Integer limit = luaL_checkinteger(lua, 2);
       return UnpackPage(lua, limit, luaL_optinteger(lua, 3, 0));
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
