#include "sandbox.h"

#include <array>
#include <ctime>

#include "lua_libraries.h"
#include "lua_state.h"

namespace seshat {
namespace {

constexpr const char* kReadOnly = "Attempt to modify a readonly table";

// Its address is the key under which a guard's metatable has the real table.
char guarded_key = 0;

int OnWriteToGuard(lua_State* lua) {
  return luaL_error(lua, kReadOnly);
}

int OnUnknownGlobal(lua_State* lua) {
  if (!lua_isstring(lua, 2)) {
    return luaL_error(lua, "Second argument to luaProtectedTableError must be a string or number");
  }
  return luaL_error(lua, "Script attempted to access nonexistent global variable '%s'",
                    lua_tostring(lua, 2));
}

// In a wrapper (see Wrap): runs the function of Lua that it replaces, in this call's frame.
int CallOriginal(lua_State* lua) {
  return lua_tocfunction(lua, lua_upvalueindex(1))(lua);
}

// For functions that read a table without its metatable. Of a guard they see the real table.
int ReadBehindGuard(lua_State* lua) {
  if (PushGuarded(lua, 1)) lua_replace(lua, 1);
  return CallOriginal(lua);
}

int WriteUnlessGuarded(lua_State* lua) {
  CheckWritable(lua, 1);
  return CallOriginal(lua);
}

// A guard's own metatable is never shown.
int GetMetatable(lua_State* lua) {
  if (!PushGuarded(lua, 1)) return CallOriginal(lua);
  if (!luaL_getmetafield(lua, 1, "__metatable")) lua_pushnil(lua);
  return 1;
}

// As in Redis, an error reply is caught as its text.
int ProtectedCall(lua_State* lua) {
  const int results = CallOriginal(lua);
  if (lua_toboolean(lua, 1)) return results;
  LuaState::Of(lua).CheckStop(lua);
  if (!lua_istable(lua, 2)) return results;
  lua_getfield(lua, 2, "err");
  lua_remove(lua, lua_isstring(lua, 3) ? 2 : 3);
  return results;
}

// The handler runs after the call, not within the error: there nothing could stop it. Scripts have
// no `debug` that would tell the difference.
int CallWithHandler(lua_State* lua) {
  luaL_checkany(lua, 2);
  lua_settop(lua, 2);
  lua_insert(lua, 1);
  const bool succeeded = lua_pcall(lua, 0, LUA_MULTRET, 0) == 0;
  LuaState::Of(lua).CheckStop(lua);
  if (!succeeded) {
    lua_insert(lua, 1);
    lua_pushvalue(lua, 2);
    lua_insert(lua, 1);
    lua_settop(lua, 2);
    if (lua_pcall(lua, 1, 1, 0) != 0) {
      LuaState::Of(lua).CheckStop(lua);
      lua_settop(lua, 0);
      lua_pushliteral(lua, "error in error handling");
    }
    lua_pushnil(lua);
    lua_insert(lua, 1);
  }
  lua_pushboolean(lua, succeeded);
  lua_replace(lua, 1);
  return lua_gettop(lua);
}

// Runs the function of Lua in upvalue `kOriginal`, which resumes a coroutine, in this call's frame.
template <int kOriginal>
int Resume(lua_State* lua) {
  try {
    return lua_tocfunction(lua, lua_upvalueindex(kOriginal))(lua);
  } catch (const CoroutineOutOfMemory&) {
    return luaL_error(lua, "not enough memory");
  }
}

// coroutine.wrap. The function that Lua returns expects its coroutine as the first upvalue.
int WrapCoroutine(lua_State* lua) {
  CallOriginal(lua);
  lua_getupvalue(lua, -1, 1);
  lua_insert(lua, -2);
  lua_pushcclosure(lua, Resume<2>, 2);
  return 1;
}

// What a script does to the collector ends with it.
int CollectGarbage(lua_State* lua) {
  LuaState::Of(lua).collector_changed = true;
  return CallOriginal(lua);
}

// Returns the function, or nil and the error.
int CompileOrExplain(lua_State* lua, std::string_view text, const char* chunk_name) {
  lua_pushnil(lua);
  return CompileText(lua, text, chunk_name, LuaState::Of(lua).run()->stop) ? 1 : 2;
}

int LoadString(lua_State* lua) {
  const std::string_view text = CheckText(lua, 1);
  return CompileOrExplain(lua, text, luaL_optstring(lua, 2, text.data()));
}

// Collects the text first, so that no script runs inside the parser.
int Load(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TFUNCTION);
  const char* const chunk_name = luaL_optstring(lua, 2, "=(load)");
  LuaText text(lua);
  for (;;) {
    lua_pushvalue(lua, 1);
    lua_call(lua, 0, 1);
    if (lua_isnil(lua, -1)) break;
    if (!lua_isstring(lua, -1)) return luaL_error(lua, "reader function must return a string");
    const std::string_view piece = TextAt(lua, -1);
    if (piece.empty()) break;
    text.Append(piece);
    lua_pop(lua, 1);
  }
  return CompileOrExplain(lua, text.view(), chunk_name);
}

void SetFunction(lua_State* lua, const char* name, lua_CFunction function) {
  lua_pushcfunction(lua, function);
  lua_setfield(lua, -2, name);
}

// Replaces the function `name` of the table on top; the wrapper has it as its upvalue.
void Wrap(lua_State* lua, const char* name, lua_CFunction wrapper) {
  lua_getfield(lua, -1, name);
  lua_pushcclosure(lua, wrapper, 1);
  lua_setfield(lua, -2, name);
}

void ChangeBaseFunctions(lua_State* lua) {
  lua_pushvalue(lua, LUA_GLOBALSINDEX);
  Wrap(lua, "getmetatable", GetMetatable);
  Wrap(lua, "setmetatable", WriteUnlessGuarded);
  Wrap(lua, "rawset", WriteUnlessGuarded);
  Wrap(lua, "rawget", ReadBehindGuard);
  Wrap(lua, "next", ReadBehindGuard);
  Wrap(lua, "pcall", ProtectedCall);
  Wrap(lua, "collectgarbage", CollectGarbage);
  // `pairs` returns its upvalue as the iterator.
  lua_getglobal(lua, "pairs");
  lua_getglobal(lua, "next");
  lua_setupvalue(lua, -2, 1);
  lua_pop(lua, 1);
  SetFunction(lua, "unpack", UnpackTable);
  SetFunction(lua, "xpcall", CallWithHandler);
  SetFunction(lua, "load", Load);
  SetFunction(lua, "loadstring", LoadString);
  lua_getfield(lua, -1, "coroutine");
  Wrap(lua, "resume", Resume<1>);
  Wrap(lua, "wrap", WrapCoroutine);
  lua_getfield(lua, -2, "table");
  AddTableFunctions(lua);
  lua_getfield(lua, -3, "string");
  AddStringFunctions(lua);
  lua_getfield(lua, -4, "math");
  AddRandomFunctions(lua);
  lua_pop(lua, 5);
  // The last three could change what other scripts see; Redis's security releases have dropped
  // them.
  for (const char* name : {"_G", "dofile", "loadfile", "print", "getfenv", "setfenv", "newproxy"}) {
    lua_pushnil(lua);
    lua_setglobal(lua, name);
  }
}

// `os.clock`. It need not be deterministic, because the log has a script's writes, not its text.
int CpuSeconds(lua_State* lua) {
  lua_pushnumber(lua, static_cast<lua_Number>(std::clock()) / CLOCKS_PER_SEC);
  return 1;
}

void OpenLibraries(lua_State* lua) {
  struct Library {
    const char* name;
    lua_CFunction open;
  };
  constexpr std::array<Library, 4> kLuaLibraries = {{{"", luaopen_base},
                                                     {LUA_TABLIBNAME, luaopen_table},
                                                     {LUA_STRLIBNAME, luaopen_string},
                                                     {LUA_MATHLIBNAME, luaopen_math}}};
  for (const Library& library : kLuaLibraries) {
    lua_pushcfunction(lua, library.open);
    lua_pushstring(lua, library.name);
    lua_call(lua, 1, 0);
  }
  PushJsonLibrary(lua);
  lua_setglobal(lua, "cjson");
  PushMessagePackLibrary(lua);
  lua_setglobal(lua, "cmsgpack");
  PushStructLibrary(lua);
  lua_setglobal(lua, "struct");
  PushBitLibrary(lua);
  lua_setglobal(lua, "bit");
  lua_newtable(lua);
  SetFunction(lua, "clock", CpuSeconds);
  lua_setglobal(lua, "os");
}

// Each table that the one on top has becomes a guard.
void GuardFields(lua_State* lua) {
  lua_pushnil(lua);
  while (lua_next(lua, -2)) {
    if (!lua_istable(lua, -1)) {
      lua_pop(lua, 1);
      continue;
    }
    GuardTop(lua);
    lua_pushvalue(lua, -2);
    lua_insert(lua, -2);
    lua_rawset(lua, -4);
  }
}

// Strings share one metatable: scripts get a guard of a copy to look at.
void GuardStringMetatable(lua_State* lua) {
  lua_pushliteral(lua, "");
  lua_getmetatable(lua, -1);
  lua_newtable(lua);
  lua_getglobal(lua, "string");
  lua_setfield(lua, -2, "__index");
  GuardTop(lua);
  lua_setfield(lua, -2, "__metatable");
  lua_pop(lua, 2);
}

void ComplainOfUnknownFields(lua_State* lua) {
  lua_newtable(lua);
  SetFunction(lua, "__index", OnUnknownGlobal);
  lua_setmetatable(lua, -2);
}

// Pushes a copy of all globals, with the `redis` that is on top of the stack, which it takes.
void PushVariables(lua_State* lua) {
  lua_newtable(lua);
  lua_insert(lua, -2);
  GuardTop(lua);
  lua_setfield(lua, -2, "redis");
  lua_pushnil(lua);
  while (lua_next(lua, LUA_GLOBALSINDEX)) {
    lua_pushvalue(lua, -2);
    lua_insert(lua, -2);
    lua_rawset(lua, -4);
  }
  ComplainOfUnknownFields(lua);
}

// Takes the variables on top and gives references to them and to their guard, which is their _G.
void Refer(lua_State* lua, int& variables, int& guard) {
  lua_pushvalue(lua, -1);
  variables = luaL_ref(lua, LUA_REGISTRYINDEX);
  lua_pushvalue(lua, -1);
  GuardTop(lua);
  lua_pushvalue(lua, -1);
  lua_setfield(lua, -3, "_G");
  lua_getmetatable(lua, -1);
  lua_newtable(lua);
  SetFunction(lua, "__index", OnUnknownGlobal);
  GuardTop(lua);
  lua_setfield(lua, -2, "__metatable");  // what getmetatable shows of it
  lua_pop(lua, 1);
  guard = luaL_ref(lua, LUA_REGISTRYINDEX);
  lua_pop(lua, 1);
}

}  // namespace

void GuardTop(lua_State* lua) {
  lua_newtable(lua);
  lua_createtable(lua, 0, 4);
  lua_pushvalue(lua, -3);
  lua_setfield(lua, -2, "__index");
  SetFunction(lua, "__newindex", OnWriteToGuard);
  lua_pushlightuserdata(lua, &guarded_key);
  lua_pushvalue(lua, -4);
  lua_rawset(lua, -3);
  lua_setmetatable(lua, -2);
  lua_remove(lua, -2);
}

void CheckWritable(lua_State* lua, int index) {
  if (!PushGuarded(lua, index)) return;
  lua_pushstring(lua, kReadOnly);
  RaiseTop(lua);
}

bool PushGuarded(lua_State* lua, int index) {
  if (!lua_getmetatable(lua, index)) return false;
  lua_pushlightuserdata(lua, &guarded_key);
  lua_rawget(lua, -2);
  lua_remove(lua, -2);
  if (lua_istable(lua, -1)) return true;
  lua_pop(lua, 1);
  return false;
}

Globals MakeGlobals(lua_State* lua) {
  OpenLibraries(lua);
  ChangeBaseFunctions(lua);
  lua_pushvalue(lua, LUA_GLOBALSINDEX);
  GuardFields(lua);
  lua_pop(lua, 1);
  GuardStringMetatable(lua);

  Globals globals;
  PushRedisTable(lua, RedisTable::kEval);
  PushVariables(lua);
  Refer(lua, globals.eval_variables, globals.eval);
  PushRedisTable(lua, RedisTable::kFunction);
  PushVariables(lua);
  Refer(lua, globals.function_variables, globals.functions);

  lua_newtable(lua);
  PushRedisTable(lua, RedisTable::kLoad);
  ComplainOfUnknownFields(lua);
  GuardTop(lua);
  lua_setfield(lua, -2, "redis");
  ComplainOfUnknownFields(lua);
  globals.load_variables = luaL_ref(lua, LUA_REGISTRYINDEX);
  return globals;
}

void ShowLoadGlobals(lua_State* lua, const Globals& globals, bool loading) {
  lua_rawgeti(lua, LUA_REGISTRYINDEX, globals.functions);
  lua_getmetatable(lua, -1);
  lua_rawgeti(lua, LUA_REGISTRYINDEX,
              loading ? globals.load_variables : globals.function_variables);
  lua_pushvalue(lua, -1);
  lua_setfield(lua, -3, "__index");
  lua_pushlightuserdata(lua, &guarded_key);
  lua_insert(lua, -2);
  lua_rawset(lua, -3);
  lua_pop(lua, 2);
}

}  // namespace seshat
