#include "seshat/scripting/script_engine.h"

#include <iterator>
#include <list>
#include <unordered_map>
#include <utility>

#include "lua_libraries.h"
#include "lua_state.h"
#include "reply_conversion.h"
#include "sandbox.h"
#include "seshat/base/check.h"

namespace seshat {
namespace {

// The field `name` of the table on top as a text; empty when there is none.
std::string FieldText(lua_State* lua, const char* name) {
  lua_pushstring(lua, name);
  lua_rawget(lua, -2);
  std::string text(TextAt(lua, -1));
  lua_pop(lua, 1);
  return text.substr(0, text.find('\0'));
}

void PushAsText(lua_State* lua, int index) {
  switch (lua_type(lua, index)) {
    case LUA_TSTRING:
    case LUA_TNUMBER:
      return lua_pushvalue(lua, index);
    case LUA_TBOOLEAN:
      return lua_pushstring(lua, lua_toboolean(lua, index) ? "true" : "false");
    case LUA_TNIL:
      return lua_pushliteral(lua, "nil");
    default:
      lua_pushfstring(lua, "%s: %p", luaL_typename(lua, index), lua_topointer(lua, index));
  }
}

// Makes {err = ..., source = ..., line = ...} of an error, where it was raised.
int AddPlace(lua_State* lua) {
  lua_Debug place{};
  bool is_known = lua_getstack(lua, 1, &place) && lua_getinfo(lua, "Sl", &place);
  for (int level = 2; is_known && std::string_view(place.what) == "C"; ++level) {
    is_known = lua_getstack(lua, level, &place) && lua_getinfo(lua, "Sl", &place);
  }
  if (!lua_istable(lua, 1)) {
    lua_newtable(lua);
    lua_pushliteral(lua, "ERR ");
    PushAsText(lua, 1);
    lua_concat(lua, 2);
    lua_setfield(lua, -2, "err");
    lua_replace(lua, 1);
  }
  lua_settop(lua, 1);
  if (!is_known || PushGuarded(lua, 1)) {
    lua_settop(lua, 1);
    return 1;
  }
  lua_pushliteral(lua, "source");
  lua_pushstring(lua, place.source);
  lua_rawset(lua, 1);
  lua_pushliteral(lua, "line");
  lua_pushinteger(lua, place.currentline);
  lua_rawset(lua, 1);
  return 1;
}

// What Redis answers for the error on top of the stack. `name` is the script's SHA1 or the
// function.
Reply ErrorReplyOf(lua_State* lua, std::string_view name) {
  if (!lua_istable(lua, -1)) {
    const std::string_view text = lua_isstring(lua, -1) ? TextAt(lua, -1) : "execution failure";
    return Reply::Error("ERR Error running script " + std::string(name) + ", " +
                        std::string(text.substr(0, 100)));
  }
  std::string text = FieldText(lua, "err");
  if (text.empty()) text = "ERR unknown error";
  const std::string source = FieldText(lua, "source");
  const std::string line = FieldText(lua, "line");
  if (!source.empty() && !line.empty()) {
    text += " script: " + std::string(name) + ", on " + source + ":" + line + ".";
  }
  return Reply::Error(std::move(text));
}

void PushTexts(lua_State* lua, Arguments texts) {
  lua_createtable(lua, static_cast<int>(texts.size()), 0);
  int index = 0;
  for (const std::string_view text : texts) {
    lua_pushlstring(lua, text.data(), text.size());
    lua_rawseti(lua, -2, ++index);
  }
}

std::unexpected<Error> Failed(std::string text) {
  return MakeError(ErrorCode::kInvalidArgument, "ERR " + std::move(text));
}

}  // namespace

class ScriptEngine::Core {
 public:
  explicit Core(ScriptLimits limits) : limits_(limits), state_(limits.memory_bytes) {
    SESHAT_CHECK(limits.cached_texts > 0);
    const bool made = state_.Protect([&] { globals_ = MakeGlobals(lua_); });
    SESHAT_CHECK_MSG(made, TextAt(lua_, -1));
  }

  const LuaState& state() const { return state_; }
  std::size_t cached_texts() const { return places_.size(); }

  Status Compile(const LuaScript& script, const std::atomic<bool>* stop) {
    if (Find(script.sha1) != LUA_NOREF) return {};
    MakeRoom();
    int function = LUA_NOREF;
    const bool compiled = state_.Protect([&] {
      UseGlobals(globals_.eval);
      const std::string_view code = std::string_view(script.body).substr(script.code_begin);
      if (!CompileText(lua_, code, "@user_script", stop)) RaiseTop(lua_);
      function = luaL_ref(lua_, LUA_REGISTRYINDEX);
    });
    if (!compiled) {
      return Failed("Error compiling script (new function): " + std::string(TextAt(lua_, -1)));
    }
    Keep(script.sha1, function);
    return {};
  }

  Reply Run(const LuaScript& script, const ScriptCall& call, ScriptHost& host) {
    if (const Status compiled = Compile(script, call.stop); !compiled) {
      return Reply::Error(compiled.error().message());
    }
    const int function = Find(script.sha1);
    MakeRoom(script.sha1);
    const auto push = [&] {
      lua_rawgeti(lua_, LUA_REGISTRYINDEX, function);
      SetVariable("KEYS", call.keys);
      SetVariable("ARGV", call.arguments);
      return 0;
    };
    return Execute(script.sha1, globals_.eval, call, host, push);
  }

  Result<std::vector<ScriptFunction>> Load(const LuaLibrary& library, ScriptHost& host,
                                           const std::atomic<bool>* stop) {
    Forget(library.sha1);
    MakeRoom();
    LibraryLoad load;
    ScriptRun run{.host = host, .stop = stop, .load = &load};
    state_.BeginRun(run);
    std::string error;
    if (!state_.Protect([&] { error = RunLibrary(library, load); })) error = TextAt(lua_, -1);
    if (state_.MustStop()) error = "Error registering functions: ERR FUNCTION LOAD timeout";
    state_.EndRun();
    state_.Protect([&] { ShowLoadGlobals(lua_, globals_, false); });
    if (error.empty() && load.functions.empty()) error = "No functions registered";
    if (!error.empty()) {
      Release(load.callbacks);
      return Failed(std::move(error));
    }
    Keep(library.sha1, load.callbacks);
    return std::move(load.functions);
  }

  Reply Run(const LuaLibrary& library, std::string_view function, const ScriptCall& call,
            ScriptHost& host) {
    if (Find(library.sha1) == LUA_NOREF) {
      if (const auto loaded = Load(library, host, call.stop); !loaded) {
        return Reply::Error(loaded.error().message());
      }
    }
    const int callbacks = Find(library.sha1);
    MakeRoom(library.sha1);
    const auto push = [&] {
      lua_rawgeti(lua_, LUA_REGISTRYINDEX, callbacks);
      lua_pushlstring(lua_, function.data(), function.size());
      lua_rawget(lua_, -2);
      lua_remove(lua_, -2);
      PushTexts(lua_, call.keys);
      PushTexts(lua_, call.arguments);
      return 2;
    };
    return Execute(function, globals_.functions, call, host, push);
  }

  void Clear() {
    while (!oldest_first_.empty()) Forget(std::string(oldest_first_.front().sha1));
    CollectGarbage();
  }

 private:
  struct Compiled {
    std::string sha1;
    int reference = LUA_NOREF;  // a function, or the table of a library's callbacks
  };

  // `push` leaves the function and its arguments on the stack, and gives their number.
  template <typename Push>
  Reply Execute(std::string_view name, int globals, const ScriptCall& call, ScriptHost& host,
                const Push& push) {
    ScriptRun run{.host = host, .stop = call.stop, .random = RandomState(call.random_seed)};
    state_.BeginRun(run);
    Reply reply;
    const bool ended = state_.Protect([&] {
      UseGlobals(globals);
      lua_pushcfunction(lua_, AddPlace);
      const int arguments = push();
      reply = lua_pcall(lua_, arguments, 1, 1) == 0 ? ReadReply(lua_, run.resp, limits_.reply_depth)
                                                    : ErrorReplyOf(lua_, name);
      ClearVariables();  // they may be large
    });
    if (!ended) {
      reply = state_.MustStop() ? Reply::Error(std::string("ERR ") + kScriptKilled)
                                : ErrorReplyOf(lua_, name);
    }
    lua_settop(lua_, 0);
    state_.EndRun();
    return reply;
  }

  // The error's text, or none.
  std::string RunLibrary(const LuaLibrary& library, LibraryLoad& load) {
    UseGlobals(globals_.functions);
    ShowLoadGlobals(lua_, globals_, true);
    lua_newtable(lua_);
    load.callbacks = luaL_ref(lua_, LUA_REGISTRYINDEX);
    const std::string_view code = std::string_view(library.body).substr(library.code_begin);
    if (!CompileText(lua_, code, "@user_function", state_.run()->stop)) {
      return "Error compiling function: " + std::string(TextAt(lua_, -1));
    }
    if (lua_pcall(lua_, 0, 0, 0) == 0) return {};
    return "Error registering functions: " + (lua_istable(lua_, -1)
                                                  ? FieldText(lua_, "err")
                                                  : "ERR " + std::string(TextAt(lua_, -1)));
  }

  void UseGlobals(int globals) {
    lua_rawgeti(lua_, LUA_REGISTRYINDEX, globals);
    lua_replace(lua_, LUA_GLOBALSINDEX);
  }

  void SetVariable(const char* name, Arguments texts) {
    lua_rawgeti(lua_, LUA_REGISTRYINDEX, globals_.eval_variables);
    PushTexts(lua_, texts);
    lua_setfield(lua_, -2, name);
    lua_pop(lua_, 1);
  }

  void ClearVariables() {
    lua_rawgeti(lua_, LUA_REGISTRYINDEX, globals_.eval_variables);
    for (const char* const name : {"KEYS", "ARGV"}) {
      lua_pushboolean(lua_, 0);
      lua_setfield(lua_, -2, name);
    }
    lua_pop(lua_, 1);
  }

  int Find(const std::string& sha1) {
    const auto place = places_.find(sha1);
    if (place == places_.end()) return LUA_NOREF;
    oldest_first_.splice(oldest_first_.end(), oldest_first_, place->second);
    return place->second->reference;
  }

  void Keep(const std::string& sha1, int reference) {
    oldest_first_.push_back({sha1, reference});
    places_[sha1] = std::prev(oldest_first_.end());
    if (places_.size() > limits_.cached_texts) Forget(std::string(oldest_first_.front().sha1));
  }

  void Forget(const std::string& sha1) {
    const auto place = places_.find(sha1);
    if (place == places_.end()) return;
    Release(place->second->reference);
    oldest_first_.erase(place->second);
    places_.erase(place);
  }

  void Release(int reference) {
    state_.Protect([&] { luaL_unref(lua_, LUA_REGISTRYINDEX, reference); });
  }

  void CollectGarbage() {
    state_.Protect([&] { lua_gc(lua_, LUA_GCCOLLECT, 0); });
  }

  // Every script finds half of the memory free, but for what must not be forgotten.
  void MakeRoom(std::string_view needed = {}) {
    const auto is_full = [&] { return state_.memory_bytes() > limits_.memory_bytes / 2; };
    if (!is_full()) return;
    CollectGarbage();
    while (is_full() && !oldest_first_.empty() && oldest_first_.front().sha1 != needed) {
      const std::size_t some = oldest_first_.size() / 2 + 1;
      for (std::size_t i = 0; i < some && oldest_first_.front().sha1 != needed; ++i) {
        Forget(std::string(oldest_first_.front().sha1));
      }
      CollectGarbage();
    }
  }

  const ScriptLimits limits_;
  LuaState state_;
  lua_State* const lua_ = state_.lua();
  Globals globals_;
  std::list<Compiled> oldest_first_;
  std::unordered_map<std::string, std::list<Compiled>::iterator> places_;
};

ScriptEngine::ScriptEngine(ScriptLimits limits) : core_(std::make_unique<Core>(limits)) {}
ScriptEngine::~ScriptEngine() = default;

Status ScriptEngine::Compile(const LuaScript& script, const std::atomic<bool>* stop) {
  return core_->Compile(script, stop);
}

Reply ScriptEngine::Run(const LuaScript& script, const ScriptCall& call, ScriptHost& host) {
  return core_->Run(script, call, host);
}

Result<std::vector<ScriptFunction>> ScriptEngine::Load(const LuaLibrary& library, ScriptHost& host,
                                                       const std::atomic<bool>* stop) {
  return core_->Load(library, host, stop);
}

Reply ScriptEngine::Run(const LuaLibrary& library, std::string_view function,
                        const ScriptCall& call, ScriptHost& host) {
  return core_->Run(library, function, call, host);
}

void ScriptEngine::Clear() {
  core_->Clear();
}

std::size_t ScriptEngine::memory_bytes() const {
  return core_->state().memory_bytes();
}

std::size_t ScriptEngine::cached_texts() const {
  return core_->cached_texts();
}

}  // namespace seshat
