// `bit`: operations on 32-bit integers, as Lua BitOp 1.0.2 defines them.
#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <cstdint>
#include <cstdlib>
#include <string>

#include "lua_libraries.h"
#include "lua_state.h"

namespace seshat {
namespace {

// The lowest 32 bits of the number, rounded to an integer.
std::uint32_t BitsAt(lua_State* lua, int index) {
  // The sum has the integer in its lowest bits. Beyond 2^51 it gives what scripts get in Redis.
  const double shifted = luaL_checknumber(lua, index) + 0x1.8p52;
  return static_cast<std::uint32_t>(std::bit_cast<std::uint64_t>(shifted));
}

int Return(lua_State* lua, std::uint32_t bits) {
  lua_pushnumber(lua, static_cast<std::int32_t>(bits));
  return 1;
}

template <typename Operation>
int Fold(lua_State* lua, Operation operation) {
  std::uint32_t bits = BitsAt(lua, 1);
  for (int i = lua_gettop(lua); i > 1; --i) bits = operation(bits, BitsAt(lua, i));
  return Return(lua, bits);
}

template <typename Operation>
int Shift(lua_State* lua, Operation operation) {
  const std::uint32_t bits = BitsAt(lua, 1);
  return Return(lua, operation(bits, static_cast<int>(BitsAt(lua, 2) & 31)));
}

// The second argument is the number of digits. A negative one asks for capitals.
int FormatBits(lua_State* lua) {
  const std::uint32_t bits = BitsAt(lua, 1);
  const std::int64_t digits = lua_isnone(lua, 2) ? 8 : static_cast<std::int32_t>(BitsAt(lua, 2));
  const std::string all = digits < 0 ? fmt::format("{:08X}", bits) : fmt::format("{:08x}", bits);
  PushText(lua,
           all.substr(8 - std::min<std::size_t>(static_cast<std::size_t>(std::abs(digits)), 8)));
  return 1;
}

constexpr luaL_Reg kBitFunctions[] = {
    {"tobit", [](lua_State* lua) { return Return(lua, BitsAt(lua, 1)); }},
    {"bnot", [](lua_State* lua) { return Return(lua, ~BitsAt(lua, 1)); }},
    {"band", [](lua_State* lua) { return Fold(lua, [](auto a, auto b) { return a & b; }); }},
    {"bor", [](lua_State* lua) { return Fold(lua, [](auto a, auto b) { return a | b; }); }},
    {"bxor", [](lua_State* lua) { return Fold(lua, [](auto a, auto b) { return a ^ b; }); }},
    {"lshift", [](lua_State* lua) { return Shift(lua, [](auto a, int n) { return a << n; }); }},
    {"rshift", [](lua_State* lua) { return Shift(lua, [](auto a, int n) { return a >> n; }); }},
    {"arshift",
     [](lua_State* lua) {
       return Shift(lua, [](auto a, int n) {
         return static_cast<std::uint32_t>(static_cast<std::int32_t>(a) >> n);
       });
     }},
    {"rol", [](lua_State* lua) { return Shift(lua, std::rotl<std::uint32_t>); }},
    {"ror", [](lua_State* lua) { return Shift(lua, std::rotr<std::uint32_t>); }},
    {"bswap", [](lua_State* lua) { return Return(lua, __builtin_bswap32(BitsAt(lua, 1))); }},
    {"tohex", FormatBits},
    {nullptr, nullptr}};

}  // namespace

void PushBitLibrary(lua_State* lua) {
  lua_newtable(lua);
  luaL_register(lua, nullptr, kBitFunctions);
}

}  // namespace seshat
