#include "lua_state.h"

#include <cstdlib>
#include <utility>

#include <climits>
#include "seshat/base/check.h"

namespace seshat {
namespace {

// A script is checked after every function and every few instructions: one of either can process a
// whole string.
constexpr int kHookEvents = LUA_MASKCOUNT | LUA_MASKRET;
constexpr int kInstructionsBetweenChecks = 200;
// A script that must stop gets no blocks this large. That ends the functions of Lua that build long
// strings, such as table.concat.
constexpr std::size_t kLargeBlockBytes = 4096;
// The lexer keeps a long bracket in Lua's memory and counts it twice in an int (CVE-2025-46819).
constexpr std::size_t kLuaMemoryBytesMax = std::size_t{1} << 30;
// What a script that has used up all memory leaves for cleaning up after it.
constexpr std::size_t kReservedBytes = 64 * 1024;

int OnPanic(lua_State* lua) {
  if (lua != LuaState::Of(lua).lua()) throw CoroutineOutOfMemory{};
  SESHAT_CHECK_MSG(false, TextAt(lua, -1));
  return 0;
}

std::string_view TrimLineEnds(std::string_view text) {
  const std::size_t begin = text.find_first_not_of("\r\n");
  if (begin == std::string_view::npos) return {};
  return text.substr(begin, text.find_last_not_of("\r\n") - begin + 1);
}

// Feeds the parser in pieces, because some expressions take quadratic time to compile.
struct SourceReader {
  static constexpr std::size_t kPieceBytes = 1024;

  static const char* Read(lua_State* /*lua*/, void* self, std::size_t* size) {
    auto& reader = *static_cast<SourceReader*>(self);
    const std::string_view piece = reader.text.substr(reader.offset, kPieceBytes);
    reader.was_stopped |= reader.offset > 0 && !piece.empty() && reader.stop != nullptr &&
                          reader.stop->load(std::memory_order_relaxed);
    reader.offset += piece.size();
    *size = reader.was_stopped ? 0 : piece.size();
    return piece.data();
  }

  std::string_view text;
  const std::atomic<bool>* stop = nullptr;
  std::size_t offset = 0;
  bool was_stopped = false;
};

}  // namespace

LuaState::LuaState(std::size_t memory_bytes_max)
    : memory_bytes_max_(memory_bytes_max), lua_(lua_newstate(Allocate, this)) {
  SESHAT_CHECK_MSG(lua_ != nullptr, "too little memory for an empty Lua state");
  SESHAT_CHECK(memory_bytes_max <= kLuaMemoryBytesMax);
  lua_atpanic(lua_, OnPanic);
  lua_sethook(lua_, OnHook, kHookEvents, kInstructionsBetweenChecks);
}

LuaState::~LuaState() {
  lua_close(lua_);
}

LuaState& LuaState::Of(lua_State* lua) {
  void* self = nullptr;
  lua_getallocf(lua, &self);
  return *static_cast<LuaState*>(self);
}

void* LuaState::Allocate(void* self, void* block, std::size_t old_bytes, std::size_t new_bytes) {
  auto& state = *static_cast<LuaState*>(self);
  if (new_bytes == 0) {
    std::free(block);
    state.memory_bytes_ -= old_bytes;
    return nullptr;
  }
  const std::size_t free = state.memory_bytes_free() + (state.run_ == nullptr ? kReservedBytes : 0);
  if (new_bytes > old_bytes && new_bytes - old_bytes > free) return nullptr;
  if (new_bytes >= old_bytes + kLargeBlockBytes && state.MustStop() && !state.run_->stopped) {
    return nullptr;
  }
  // jemalloc has no fast path for realloc.
  void* const moved = block == nullptr ? std::malloc(new_bytes) : std::realloc(block, new_bytes);
  if (moved == nullptr) return nullptr;
  state.memory_bytes_ += new_bytes - old_bytes;
  return moved;
}

void LuaState::BeginRun(ScriptRun& run) {
  SESHAT_CHECK_MSG(run_ == nullptr, "a script was started from within a script");
  run_ = &run;
  json = {};
}

void LuaState::EndRun() {
  run_ = nullptr;
  lua_sethook(lua_, OnHook, kHookEvents, kInstructionsBetweenChecks);
  if (std::exchange(collector_changed, false)) {
    lua_gc(lua_, LUA_GCRESTART, 0);
    lua_gc(lua_, LUA_GCSETPAUSE, 200);
    lua_gc(lua_, LUA_GCSETSTEPMUL, 200);
  }
}

void LuaState::OnHook(lua_State* lua, lua_Debug* debug) {
  LuaState& state = Of(lua);
  if (debug->event == LUA_HOOKCOUNT && state.run_ != nullptr) state.run_->host.OnProgress();
  state.CheckStop(lua);
}

void LuaState::RaiseStop(lua_State* lua) {
  run_->stopped = true;
  // From now on no instruction runs, whatever catches the error.
  lua_sethook(lua, OnHook, LUA_MASKCOUNT, 1);
  lua_sethook(lua_, OnHook, LUA_MASKCOUNT, 1);
  RaiseError(lua, run_->load != nullptr ? "FUNCTION LOAD timeout" : kScriptKilled);
}

std::string_view TextAt(lua_State* lua, int index) {
  std::size_t size = 0;
  const char* const text = lua_tolstring(lua, index, &size);
  return text == nullptr ? std::string_view() : std::string_view(text, size);
}

std::string_view CheckText(lua_State* lua, int argument) {
  std::size_t size = 0;
  const char* const text = luaL_checklstring(lua, argument, &size);
  return {text, size};
}

TableKeys SurveyKeys(lua_State* lua, int index) {
  TableKeys keys;
  for (lua_pushnil(lua); lua_next(lua, index) != 0; lua_pop(lua, 1)) {
    ++keys.count;
    const double key = lua_type(lua, -2) == LUA_TNUMBER ? lua_tonumber(lua, -2) : 0;
    const int position = key >= 1 && key <= INT_MAX ? static_cast<int>(key) : 0;
    keys.has_only_positions &= position > 0 && position == key;
    keys.position_max = std::max(keys.position_max, position);
  }
  return keys;
}

void PushErrorReply(lua_State* lua, std::string_view text) {
  const std::size_t space = text.find(' ');
  const bool has_code = space != std::string_view::npos;
  std::string whole(has_code ? text.substr(0, space) : "ERR");
  whole += ' ';
  whole += TrimLineEnds(has_code ? text.substr(space + 1) : text);
  lua_createtable(lua, 0, 1);
  lua_pushlstring(lua, whole.data(), whole.size());
  lua_setfield(lua, -2, "err");
}

void RaiseError(lua_State* lua, std::string_view text) {
  PushErrorReply(lua, "ERR " + std::string(text));
  RaiseTop(lua);
}

void RaiseTop(lua_State* lua) {
  lua_error(lua);
  std::abort();  // lua_error does not return, which its declaration does not say
}

bool CompileText(lua_State* lua, std::string_view text, const char* chunk_name,
                 const std::atomic<bool>* stop) {
  // Only what begins with this byte is taken for bytecode; behind a space it is a syntax error.
  if (text.starts_with(LUA_SIGNATURE[0])) {
    return CompileText(lua, ' ' + std::string(text), chunk_name, stop);
  }
  // The parser does not protect the name from the collector (CVE-2025-49844); the stack does.
  lua_pushstring(lua, chunk_name);
  SourceReader reader{.text = text, .stop = stop};
  const bool is_compiled = lua_load(lua, SourceReader::Read, &reader, chunk_name) == 0;
  lua_remove(lua, -2);
  if (!reader.was_stopped) return is_compiled;
  lua_pop(lua, 1);
  lua_pushstring(lua, kScriptKilled);
  return false;
}

}  // namespace seshat
