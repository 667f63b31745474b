// One Lua state: how much memory it has, how it is stopped, and the script that runs in it.
//
// It links the Lua that is compiled as C++: an error of Lua is an exception, so destructors run.
// Code that Lua calls must let exceptions through.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <lua.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/scripting/script_engine.h"

namespace seshat {

inline constexpr char kScriptKilled[] = "Script killed by user with SCRIPT KILL...";

// FUNCTION LOAD, while the library's text runs. The callbacks are in a table by their names.
struct LibraryLoad {
  std::vector<ScriptFunction> functions;
  int callbacks = LUA_NOREF;  // in the registry
};

// What the functions of `redis` and `math` act on.
struct ScriptRun {
  ScriptHost& host;
  const std::atomic<bool>* stop = nullptr;
  RespVersion resp = RespVersion::kResp2;  // redis.setresp
  std::uint64_t random = 0;                // state of math.random
  LibraryLoad* load = nullptr;             // null unless a library is being loaded
  bool stopped = false;                    // no script may catch that
};

// cjson's settings; a script may change them for itself.
struct JsonSettings {
  // The values of a switch.
  static constexpr int kOff = 0;
  static constexpr int kOn = 1;
  static constexpr int kNull = 2;

  int sparse_convert = kOff;
  int sparse_ratio = 2;
  int sparse_safe = 10;
  int encode_depth_max = 1000;
  int decode_depth_max = 1000;
  int number_precision = 14;
  int encode_invalid_numbers = kOff;
  int decode_invalid_numbers = kOn;
  int keep_buffer = kOn;  // kept for scripts that ask; no buffer is
};

// Thrown when Lua cannot allocate for a coroutine that it is about to resume. Lua has no error
// handler on that coroutine yet and would exit the process. Whoever resumes must catch it.
struct CoroutineOutOfMemory {};

// Threads: owned by its engine.
class LuaState {
 public:
  // Pre: at most 1 GiB.
  explicit LuaState(std::size_t memory_bytes_max);
  ~LuaState();
  LuaState(const LuaState&) = delete;
  LuaState& operator=(const LuaState&) = delete;

  // The state that `lua`, or the coroutine `lua`, belongs to.
  static LuaState& Of(lua_State* lua);
  static void* Allocate(void* self, void* block, std::size_t old_bytes, std::size_t new_bytes);

  lua_State* lua() const { return lua_; }
  std::size_t memory_bytes() const { return memory_bytes_; }
  std::size_t memory_bytes_max() const { return memory_bytes_max_; }
  std::size_t memory_bytes_free() const {
    return memory_bytes_max_ - std::min(memory_bytes_max_, memory_bytes_);
  }

  // Runs `body`, which may use Lua as it likes. False when an error ended it: the error is then the
  // only value on the stack. Outside of this, an error of Lua would end the process.
  template <typename Body>
  bool Protect(Body body) {
    const auto call = [](lua_State* lua) {
      Body& function = *static_cast<Body*>(lua_touserdata(lua, 1));
      lua_settop(lua, 0);
      function();
      return 0;
    };
    lua_settop(lua_, 0);
    return lua_cpcall(lua_, call, &body) == 0;
  }

  void BeginRun(ScriptRun& run);
  void EndRun();
  ScriptRun* run() const { return run_; }

  // Raises an error when the script was told to stop. Loops that no hook of Lua sees call it.
  void CheckStop(lua_State* lua) {
    if (MustStop()) RaiseStop(lua);
  }
  bool MustStop() const {
    return run_ != nullptr && run_->stop != nullptr &&
           (run_->stopped || run_->stop->load(std::memory_order_relaxed));
  }

  JsonSettings json;
  bool collector_changed = false;  // by the script that runs

 private:
  static void OnHook(lua_State* lua, lua_Debug* debug);
  [[noreturn]] void RaiseStop(lua_State* lua);

  const std::size_t memory_bytes_max_;
  std::size_t memory_bytes_ = 0;
  ScriptRun* run_ = nullptr;
  lua_State* lua_ = nullptr;
};

// Counts a container's elements as Lua's memory, and raises a Lua error when that is used up.
template <typename T>
struct LuaAllocator {
  using value_type = T;

  T* allocate(std::size_t count) {
    void* const block = LuaState::Allocate(&LuaState::Of(lua), nullptr, 0, count * sizeof(T));
    if (block == nullptr) luaL_error(lua, "not enough memory");
    return static_cast<T*>(block);
  }
  void deallocate(T* block, std::size_t count) {
    LuaState::Allocate(&LuaState::Of(lua), block, count * sizeof(T), 0);
  }

  lua_State* lua;
};

// A text that grows outside of Lua's memory, by no more than Lua has left. Appending checks
// whether the script must stop.
class LuaText {
 public:
  explicit LuaText(lua_State* lua)
      : lua_(lua), state_(LuaState::Of(lua)), bytes_max_(state_.memory_bytes_free()) {}

  void Append(std::string_view bytes) {
    state_.CheckStop(lua_);
    if (bytes.size() > bytes_max_ - text_.size()) luaL_error(lua_, "not enough memory");
    text_.append(bytes);
  }
  void Append(char byte) { Append(std::string_view(&byte, 1)); }
  void Clear() { text_.clear(); }
  std::string_view view() const { return text_; }
  void Push() const { lua_pushlstring(lua_, text_.data(), text_.size()); }

 private:
  lua_State* const lua_;
  LuaState& state_;
  const std::size_t bytes_max_;
  std::string text_;
};

// The string at `index`, or a number as one; empty for anything else. Lives while it is on the
// stack.
std::string_view TextAt(lua_State* lua, int index);
// TextAt for an argument, which must be a string or a number.
std::string_view CheckText(lua_State* lua, int argument);
inline void PushText(lua_State* lua, std::string_view text) {
  lua_pushlstring(lua, text.data(), text.size());
}

// What decides whether a table is encoded as an array.
struct TableKeys {
  int count = 0;
  bool has_only_positions = true;  // integers from 1 to INT_MAX
  int position_max = 0;
};
// Pre: `index` is positive, and the stack has room for two values.
TableKeys SurveyKeys(lua_State* lua, int index);

// Pushes what redis.pcall gives for an error: {err = "CODE text"}. Without a code, `text` is one
// word or none, it gets "ERR".
void PushErrorReply(lua_State* lua, std::string_view text);
// Raises it with the code ERR.
[[noreturn]] void RaiseError(lua_State* lua, std::string_view text);
// Raises whatever is on top of the stack.
[[noreturn]] void RaiseTop(lua_State* lua);

// Compiles text and never bytecode, which could do anything to the process. Leaves the function or
// the error's text on the stack. Fails when `stop`, which may be null, is set during a long text.
bool CompileText(lua_State* lua, std::string_view text, const char* chunk_name,
                 const std::atomic<bool>* stop);

}  // namespace seshat
