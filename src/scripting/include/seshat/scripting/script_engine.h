// Runs scripts and functions in Lua 5.1 as Redis 7.4 does. It knows no keys: what scripts ask for
// goes through a ScriptHost. It reads no clock and makes no random numbers of its own.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/resp/reply.h"
#include "seshat/resp/request.h"
#include "seshat/scripting/script_text.h"

namespace seshat {

enum class ScriptLogLevel { kDebug, kVerbose, kNotice, kWarning };

// What a script may ask of the world. Called on the engine's thread, while a script runs.
class ScriptHost {
 public:
  virtual ~ScriptHost() = default;

  // redis.call and redis.pcall. Whatever goes wrong is an error reply, with its code: "ERR ...".
  // `arguments` live until it returns. It must not use the engine.
  virtual Reply Call(Arguments arguments) = 0;
  // redis.acl_check_cmd; nullopt when there is no such command.
  virtual std::optional<bool> MayCall(Arguments arguments) = 0;
  // redis.log
  virtual void Log(ScriptLogLevel level, std::string_view text) = 0;
  // Called at regular numbers of instructions. It may set ScriptCall::stop.
  virtual void OnProgress() {}
};

struct ScriptLimits {
  std::size_t memory_bytes = 256 * 1024 * 1024;  // of Lua; a reply on its way out as much again
  std::size_t cached_texts = 1000;               // compiled scripts and libraries
  // Arrays inside arrays. Peers read 32 (ReplyLimits), and EXEC puts one around.
  std::size_t reply_depth = 31;
};

// One EVAL or FCALL.
struct ScriptCall {
  Arguments keys = {};
  Arguments arguments = {};
  std::uint32_t random_seed = 0;            // of math.random
  const std::atomic<bool>* stop = nullptr;  // any thread may set it: the script ends with an error
};

struct ScriptFunction {
  std::string name;
  std::optional<std::string> description;
  ScriptFlags flags;

  bool operator==(const ScriptFunction&) const = default;
};

// Compiled texts are kept while there is room and compiled anew when needed, so that an engine can
// be made, used and thrown away at any time. No script sees what another left behind; only the
// local variables of a library live on between its functions, as in Redis, for as long as it is
// kept.
//
// Threads: owned by its user, one thread at a time.
class ScriptEngine {
 public:
  explicit ScriptEngine(ScriptLimits limits = {});
  ~ScriptEngine();
  ScriptEngine(const ScriptEngine&) = delete;
  ScriptEngine& operator=(const ScriptEngine&) = delete;

  // SCRIPT LOAD. Errors: kInvalidArgument, "ERR Error compiling script ...".
  Status Compile(const LuaScript& script, const std::atomic<bool>* stop = nullptr);
  // EVAL. Whatever goes wrong, from syntax to memory, is an error reply.
  Reply Run(const LuaScript& script, const ScriptCall& call, ScriptHost& host);

  // FUNCTION LOAD: runs the library's text and gives the functions it registers, in their order.
  // Whether other libraries have such names is the caller's to check.
  // Errors: kInvalidArgument, "ERR ...".
  Result<std::vector<ScriptFunction>> Load(const LuaLibrary& library, ScriptHost& host,
                                           const std::atomic<bool>* stop = nullptr);
  // FCALL. Pre: Load gave `function`, on this or another engine.
  Reply Run(const LuaLibrary& library, std::string_view function, const ScriptCall& call,
            ScriptHost& host);

  // SCRIPT FLUSH, FUNCTION FLUSH: forgets all that is compiled.
  void Clear();

  // What Lua has allocated.
  std::size_t memory_bytes() const;
  std::size_t cached_texts() const;

 private:
  class Core;
  const std::unique_ptr<Core> core_;
};

}  // namespace seshat
