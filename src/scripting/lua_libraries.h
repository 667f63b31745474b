// The libraries that Redis gives to scripts beside Lua's own. Each Push function pushes a new
// table.
//
// Redis has these in C: cjson, lua-cmsgpack, struct and Lua BitOp. Those allocate outside of Lua's
// bounds, end the process when memory is short, or cannot be stopped; so they are written anew
// here, with the same results and errors.
#pragma once

#include <cstdint>

#include <lua.hpp>

namespace seshat {

void PushBitLibrary(lua_State* lua);
void PushJsonLibrary(lua_State* lua);
void PushMessagePackLibrary(lua_State* lua);
void PushStructLibrary(lua_State* lua);

// Replaces find, match, gmatch, gfind, gsub and rep in the table on top of the stack. Lua 5.1's own
// overflow the stack of the process on long patterns, and nothing can stop them.
void AddStringFunctions(lua_State* lua);

// Replaces insert, remove and sort in the table on top of the stack by ones that can be stopped.
void AddTableFunctions(lua_State* lua);
// `unpack`. Lua 5.1's own overflows an int when it counts the results (CVE-2025-46817).
int UnpackTable(lua_State* lua);

// Who sees the table `redis`: the text of EVAL, a function, or a library while it is loaded.
enum class RedisTable { kEval, kFunction, kLoad };
void PushRedisTable(lua_State* lua, RedisTable kind);

// Sets random and randomseed, as Redis has them, in the table on top of the stack.
void AddRandomFunctions(lua_State* lua);

// The state of math.random after math.randomseed(seed).
std::uint64_t RandomState(std::uint32_t seed);

}  // namespace seshat
