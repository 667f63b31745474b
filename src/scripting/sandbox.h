// The globals that scripts see: what Redis lets them have of Lua, its libraries, and `redis`; all
// read-only, so that no script finds traces of another.
//
// Lua 5.1 has no read-only tables. A guard stands for one: an empty table that reads from the real
// one and refuses writes. Functions that pass over metatables (rawset, next, ...) know guards.
#pragma once

#include <lua.hpp>

namespace seshat {

// Tables in the registry of one Lua state.
struct Globals {
  int eval = LUA_NOREF;            // what the text of EVAL sees
  int eval_variables = LUA_NOREF;  // the table behind it; KEYS and ARGV go there
  int functions = LUA_NOREF;       // what libraries see
  int function_variables = LUA_NOREF;
  int load_variables = LUA_NOREF;  // what they see of it while they are loaded
};

// Pre: within LuaState::Protect, on a new state.
Globals MakeGlobals(lua_State* lua);

// While a library's text runs it can register functions and do little else.
void ShowLoadGlobals(lua_State* lua, const Globals& globals, bool loading);

// Replaces the table on top of the stack by a guard of it.
void GuardTop(lua_State* lua);
// Raises an error if a guard is at `index`. For functions that write without asking metatables.
void CheckWritable(lua_State* lua, int index);
// Pushes the table behind the guard at `index`. Pushes nothing and gives false for anything else.
bool PushGuarded(lua_State* lua, int index);

}  // namespace seshat
