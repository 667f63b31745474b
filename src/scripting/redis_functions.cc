// The table `redis`, and math.random as Redis has it.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <cstdio>
#include <limits>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "lua_libraries.h"
#include "lua_state.h"
#include "reply_conversion.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/number_text.h"
#include "seshat/scripting/script_text.h"

namespace seshat {
namespace {

// The run that `name` acts on. While a library is loaded there is none.
ScriptRun& RunOf(lua_State* lua, std::string_view name) {
  ScriptRun* const run = LuaState::Of(lua).run();
  if (run == nullptr || run->load != nullptr) {
    RaiseError(lua, std::string(name) + " can only be called inside a script invocation");
  }
  return *run;
}

// The arguments of redis.call as a command's. Their bytes are on the stack or in here.
class CommandArguments {
 public:
  // Raises nothing; `error` is set when they cannot be sent.
  explicit CommandArguments(lua_State* lua) {
    const int count = lua_gettop(lua);
    if (count == 0) error = "Please specify at least one argument for this redis lib call";
    views_.reserve(static_cast<std::size_t>(count));
    numbers_.reserve(static_cast<std::size_t>(count));
    for (int i = 1; i <= count && error.empty(); ++i) {
      if (lua_type(lua, i) == LUA_TNUMBER) {
        // Lua would write 14 digits. Redis 7.4 drops the sign of zero.
        const double number = lua_tonumber(lua, i);
        views_.emplace_back(numbers_.emplace_back(FormatDouble(number + 0.0)));
      } else if (lua_type(lua, i) == LUA_TSTRING) {
        views_.push_back(TextAt(lua, i));
      } else {
        error = "Lua redis lib command arguments must be strings or integers";
      }
    }
  }

  Arguments views() const { return views_; }
  std::string_view error;

 private:
  std::vector<std::string_view> views_;
  std::vector<std::string> numbers_;
};

// False when the reply, which is on top of the stack then, is an error.
bool CallCommand(lua_State* lua) {
  ScriptRun& run = RunOf(lua, "redis.call/pcall");
  const CommandArguments arguments(lua);
  if (!arguments.error.empty()) {
    PushErrorReply(lua, "ERR " + std::string(arguments.error));
    return false;
  }
  const Reply reply = run.host.Call(arguments.views());
  lua_settop(lua, 0);
  PushReply(lua, reply, run.resp);
  return !reply.IsError();
}

int Call(lua_State* lua) {
  if (!CallCommand(lua)) RaiseTop(lua);
  return 1;
}

int PCall(lua_State* lua) {
  CallCommand(lua);
  return 1;
}

int AclCheckCommand(lua_State* lua) {
  ScriptRun& run = RunOf(lua, "redis.acl_check_cmd");
  const CommandArguments arguments(lua);
  if (!arguments.error.empty()) RaiseError(lua, arguments.error);
  const std::optional<bool> allowed = run.host.MayCall(arguments.views());
  if (!allowed) RaiseError(lua, "Invalid command passed to redis.acl_check_cmd()");
  lua_pushboolean(lua, *allowed);
  return 1;
}

int Log(lua_State* lua) {
  const int count = lua_gettop(lua);
  if (count < 2) RaiseError(lua, "redis.log() requires two arguments or more.");
  if (!lua_isnumber(lua, 1)) RaiseError(lua, "First argument must be a number (log level).");
  const double level = lua_tonumber(lua, 1);
  if (!(level > -1 && level < 4)) {
    RaiseError(lua, "Invalid log level.");
  }
  LuaText text(lua);
  for (int i = 2; i <= count; ++i) {
    if (!lua_isstring(lua, i)) continue;
    if (i > 2) text.Append(' ');
    text.Append(TextAt(lua, i));
  }
  if (ScriptRun* const run = LuaState::Of(lua).run()) {
    run->host.Log(static_cast<ScriptLogLevel>(static_cast<int>(level)), text.view());
  }
  return 0;
}

int SetResp(lua_State* lua) {
  ScriptRun& run = RunOf(lua, "redis.setresp");
  if (lua_gettop(lua) != 1) RaiseError(lua, "redis.setresp() requires one argument.");
  const double version = std::trunc(lua_tonumber(lua, 1));
  if (version != 2 && version != 3) RaiseError(lua, "RESP version must be 2 or 3.");
  run.resp = version == 2 ? RespVersion::kResp2 : RespVersion::kResp3;
  return 0;
}

int Sha1(lua_State* lua) {
  if (lua_gettop(lua) != 1) RaiseError(lua, "wrong number of arguments");
  const std::string digest = Sha1Hex(TextAt(lua, 1));
  lua_pushlstring(lua, digest.data(), digest.size());
  return 1;
}

bool HasOneString(lua_State* lua) {
  if (lua_gettop(lua) == 1 && lua_type(lua, 1) == LUA_TSTRING) return true;
  PushErrorReply(lua, "ERR wrong number or type of arguments");
  return false;
}

int ErrorReply(lua_State* lua) {
  if (!HasOneString(lua)) return 1;
  std::string_view text = TextAt(lua, 1);
  text = text.substr(0, text.find('\0'));
  if (text.starts_with('-')) text.remove_prefix(1);
  PushErrorReply(lua, text);
  return 1;
}

int StatusReply(lua_State* lua) {
  if (!HasOneString(lua)) return 1;
  lua_createtable(lua, 0, 1);
  lua_pushvalue(lua, 1);
  lua_setfield(lua, -2, "ok");
  return 1;
}

// Checks its argument and changes nothing: all nodes get every write.
int SetRepl(lua_State* lua) {
  RunOf(lua, "redis.set_repl");
  if (lua_gettop(lua) != 1) {
    RaiseError(lua, "redis.set_repl() requires one argument.");
  }
  const double flags = lua_tonumber(lua, 1);
  if (!(flags > -1 && flags < 4)) {
    RaiseError(lua,
               "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.");
  }
  return 0;
}

int ReplicateCommands(lua_State* lua) {
  lua_pushboolean(lua, 1);
  return 1;
}

// There is no debugger to stop in or to write to, as in a Redis client that did not ask for one.
int Breakpoint(lua_State* lua) {
  lua_pushboolean(lua, 0);
  return 1;
}
int Debug(lua_State*) {
  return 0;
}

std::string LowerCase(std::string_view text) {
  std::string lower(text);
  std::ranges::transform(lower, lower.begin(), ToLower);
  return lower;
}

// The arguments of redis.register_function. In either form of the call, they end up at these
// positions of the stack.
enum RegistrationSlot { kNameSlot = 1, kCallbackSlot, kDescriptionSlot, kFlagsSlot };

struct NamedArgument {
  std::string_view name = {};
  RegistrationSlot slot = kNameSlot;
  int type = LUA_TSTRING;
  std::string_view requirement = "given to redis.register_function must be a string";
};

constexpr NamedArgument kNamedArguments[] = {
    {"function_name", kNameSlot},
    {"description", kDescriptionSlot},
    {"callback", kCallbackSlot, LUA_TFUNCTION,
     "given to redis.register_function must be a function"},
    {"flags", kFlagsSlot, LUA_TTABLE,
     "to redis.register_function must be a table representing function flags"}};

void Require(lua_State* lua, bool holds, std::string_view error) {
  if (!holds) RaiseError(lua, error);
}

// Replaces the only argument, a table, by its fields.
void SpreadNamedArguments(lua_State* lua) {
  Require(lua, lua_istable(lua, 1),
          "calling redis.register_function with a single argument is only applicable to Lua table "
          "(representing named arguments).");
  lua_settop(lua, kFlagsSlot + 1);
  for (lua_pushnil(lua); lua_next(lua, 1) != 0;) {
    Require(lua, lua_isstring(lua, -2),
            "named argument key given to redis.register_function is not a string");
    const auto* const argument =
        std::ranges::find(kNamedArguments, LowerCase(TextAt(lua, -2)), &NamedArgument::name);
    Require(lua, argument != std::end(kNamedArguments),
            "unknown argument given to redis.register_function");
    if ((lua_isstring(lua, -1) ? LUA_TSTRING : lua_type(lua, -1)) != argument->type) {
      RaiseError(lua, fmt::format("{} argument {}", argument->name, argument->requirement));
    }
    lua_replace(lua, argument->slot + 1);
  }
  lua_remove(lua, 1);
}

// Leaves the callback in its slot.
ScriptFunction ReadRegistration(lua_State* lua) {
  const bool is_named = lua_gettop(lua) == 1;
  Require(lua, is_named || lua_gettop(lua) == 2,
          "wrong number of arguments to redis.register_function");
  is_named ? SpreadNamedArguments(lua) : lua_settop(lua, kFlagsSlot);

  ScriptFunction function;
  for (int i = 1; lua_istable(lua, kFlagsSlot); ++i, lua_settop(lua, kFlagsSlot)) {
    lua_rawgeti(lua, kFlagsSlot, i);
    if (lua_isnil(lua, -1)) break;
    Require(lua, function.flags.Set(LowerCase(TextAt(lua, -1))), "unknown flag given");
  }
  Require(lua, lua_isstring(lua, kNameSlot),
          is_named ? "redis.register_function must get a function name argument"
                   : "first argument to redis.register_function must be a string");
  Require(lua, lua_isfunction(lua, kCallbackSlot),
          is_named ? "redis.register_function must get a callback argument"
                   : "second argument to redis.register_function must be a function");
  function.name = TextAt(lua, kNameSlot);
  if (!lua_isnil(lua, kDescriptionSlot)) function.description = TextAt(lua, kDescriptionSlot);
  return function;
}

int RegisterFunction(lua_State* lua) {
  ScriptRun* const run = LuaState::Of(lua).run();
  if (run == nullptr || run->load == nullptr) {
    RaiseError(lua, "redis.register_function can only be called on FUNCTION LOAD command");
  }
  ScriptFunction function = ReadRegistration(lua);
  if (!IsLibraryName(function.name)) {
    RaiseError(lua,
               "Library names can only contain letters, numbers, or underscores(_) and must be at "
               "least one character long");
  }
  if (std::ranges::find(run->load->functions, function.name, &ScriptFunction::name) !=
      run->load->functions.end()) {
    RaiseError(lua, "Function already exists in the library");
  }
  lua_rawgeti(lua, LUA_REGISTRYINDEX, run->load->callbacks);
  lua_pushvalue(lua, kCallbackSlot);
  lua_setfield(lua, -2, function.name.c_str());
  run->load->functions.push_back(std::move(function));
  return 0;
}

// 31 bits of a generator whose numbers are the same as Redis's for the same seed.
// Source: drand48, POSIX.
std::uint32_t NextRandom(std::uint64_t& state) {
  state = (state * 0x5DEECE66D + 0xB) & ((std::uint64_t{1} << 48) - 1);
  return static_cast<std::uint32_t>(state >> 17);
}

int MathRandom(lua_State* lua) {
  constexpr std::uint32_t kRange = std::numeric_limits<std::int32_t>::max();
  const double random = static_cast<double>(NextRandom(RunOf(lua, "math.random").random) % kRange) /
                        static_cast<double>(kRange);
  const int count = lua_gettop(lua);
  if (count > 2) return luaL_error(lua, "wrong number of arguments");
  if (count == 0) {
    lua_pushnumber(lua, random);
    return 1;
  }
  const double lower = count == 1 ? 1 : luaL_checkint(lua, 1);
  const double upper = luaL_checkint(lua, count);
  luaL_argcheck(lua, lower <= upper, count, "interval is empty");
  lua_pushnumber(lua, std::floor(random * (upper - lower + 1)) + lower);
  return 1;
}

int MathRandomSeed(lua_State* lua) {
  ScriptRun& run = RunOf(lua, "math.randomseed");
  run.random = RandomState(static_cast<std::uint32_t>(luaL_checkint(lua, 1)));
  return 0;
}

struct NamedNumber {
  const char* name;
  int number;
};

void SetNumbers(lua_State* lua, std::span<const NamedNumber> numbers) {
  for (const NamedNumber& entry : numbers) {
    lua_pushnumber(lua, entry.number);
    lua_setfield(lua, -2, entry.name);
  }
}

constexpr luaL_Reg kLoadFunctions[] = {{"register_function", RegisterFunction}, {}};
constexpr luaL_Reg kRunFunctions[] = {{"call", Call},
                                      {"pcall", PCall},
                                      {"setresp", SetResp},
                                      {"sha1hex", Sha1},
                                      {"set_repl", SetRepl},
                                      {"error_reply", ErrorReply},
                                      {"status_reply", StatusReply},
                                      {"acl_check_cmd", AclCheckCommand},
                                      {}};
constexpr luaL_Reg kEvalFunctions[] = {
    {"breakpoint", Breakpoint}, {"debug", Debug}, {"replicate_commands", ReplicateCommands}, {}};
constexpr NamedNumber kNumbers[] = {{"LOG_DEBUG", 0},
                                    {"LOG_VERBOSE", 1},
                                    {"LOG_NOTICE", 2},
                                    {"LOG_WARNING", 3},
                                    {"REDIS_VERSION_NUM", 0x070400}};
constexpr NamedNumber kReplicationFlags[] = {
    {"REPL_NONE", 0}, {"REPL_AOF", 1}, {"REPL_SLAVE", 2}, {"REPL_REPLICA", 2}, {"REPL_ALL", 3}};

}  // namespace

void PushRedisTable(lua_State* lua, RedisTable kind) {
  lua_newtable(lua);
  lua_pushcfunction(lua, Log);
  lua_setfield(lua, -2, "log");
  lua_pushliteral(lua, "7.4.0");
  lua_setfield(lua, -2, "REDIS_VERSION");
  SetNumbers(lua, kNumbers);
  if (kind == RedisTable::kLoad) return luaL_register(lua, nullptr, kLoadFunctions);
  luaL_register(lua, nullptr, kRunFunctions);
  SetNumbers(lua, kReplicationFlags);
  if (kind == RedisTable::kEval) luaL_register(lua, nullptr, kEvalFunctions);
}

void AddRandomFunctions(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {{"random", MathRandom}, {"randomseed", MathRandomSeed}, {}};
  luaL_register(lua, nullptr, kFunctions);
}

std::uint64_t RandomState(std::uint32_t seed) {
  return std::uint64_t{seed} << 16 | 0x330E;
}

}  // namespace seshat
