// The libraries that Redis gives to scripts beside Lua's own. Each function pushes a new table.
//
// Redis has them in C: cjson, lua-cmsgpack, struct and Lua BitOp. Those allocate outside of Lua's
// bounds, end the process when memory is short, or cannot be stopped; so they are written anew
// here, with the same results and errors.
#pragma once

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

}  // namespace seshat
