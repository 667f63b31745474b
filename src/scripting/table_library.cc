// unpack, table.insert, table.remove and table.sort, with the results and errors of Lua 5.1.5.
//
// Memory does not bound their loops: a table with 30 elements can have a length of 2^29.
#include <algorithm>
#include <cmath>
#include <cstdint>

#include "lua_libraries.h"
#include "lua_state.h"
#include "sandbox.h"

namespace seshat {
namespace {

// Clamped to the integers that a double holds exactly, so that differences cannot overflow.
std::int64_t OptionalIndex(lua_State* lua, int argument, double otherwise) {
  const double number = luaL_optnumber(lua, argument, otherwise);
  return std::isnan(number) ? 0 : static_cast<std::int64_t>(std::clamp(number, -0x1p53, 0x1p53));
}

int WritableLength(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  CheckWritable(lua, 1);
  return static_cast<int>(lua_objlen(lua, 1));
}

// Moves the elements between `gap` and `target` by one, so that the free position is `target`.
void MoveGap(lua_State* lua, int gap, int target) {
  LuaState& state = LuaState::Of(lua);
  for (const int step = gap < target ? 1 : -1; gap != target; gap += step) {
    state.CheckStop(lua);
    lua_rawgeti(lua, 1, gap + step);
    lua_rawseti(lua, 1, gap);
  }
}

int TableInsert(lua_State* lua) {
  const int end = WritableLength(lua) + 1;
  const int arguments = lua_gettop(lua);
  if (arguments != 2 && arguments != 3) {
    return luaL_error(lua, "wrong number of arguments to 'insert'");
  }
  const int position = arguments == 3 ? luaL_checkint(lua, 2) : end;
  if (position < end) MoveGap(lua, end, position);
  lua_rawseti(lua, 1, position);
  return 0;
}

int TableRemove(lua_State* lua) {
  const int last = WritableLength(lua);
  const int position = luaL_optint(lua, 2, last);
  if (position < 1 || position > last) return 0;
  lua_rawgeti(lua, 1, position);
  MoveGap(lua, position, last);
  lua_pushnil(lua);
  lua_rawseti(lua, 1, last);
  return 1;
}

int IsLess(lua_State* lua) {
  lua_pushboolean(lua, lua_lessthan(lua, 1, 2));
  return 1;
}

// Lua's sort, the upvalue, always gets a comparison function: its returns run the hook.
int TableSort(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  if (lua_isnoneornil(lua, 2)) {
    lua_settop(lua, 1);
    lua_pushcfunction(lua, IsLess);
  }
  return lua_tocfunction(lua, lua_upvalueindex(1))(lua);
}

}  // namespace

int UnpackTable(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  const std::int64_t first = OptionalIndex(lua, 2, 1);
  const std::int64_t last = OptionalIndex(lua, 3, static_cast<double>(lua_objlen(lua, 1)));
  const std::int64_t count = std::max<std::int64_t>(last - first + 1, 0);
  if (count > LUAI_MAXCSTACK || !lua_checkstack(lua, static_cast<int>(count))) {
    return luaL_error(lua, "too many results to unpack");
  }
  for (std::int64_t index = first; index <= last; ++index) {
    lua_pushnumber(lua, static_cast<double>(index));
    lua_rawget(lua, 1);
  }
  return static_cast<int>(count);
}

void AddTableFunctions(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {
      {"insert", TableInsert}, {"remove", TableRemove}, {nullptr, nullptr}};
  luaL_register(lua, nullptr, kFunctions);
  lua_getfield(lua, -1, "sort");
  lua_pushcclosure(lua, TableSort, 1);
  lua_setfield(lua, -2, "sort");
}

}  // namespace seshat
