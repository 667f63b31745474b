// ScriptRunner: EVAL, FCALL and their like, on the leader of a data group or on a coordinator. What
// they write is for the log (apply/script_round.h). Source: Redis 7.0.15, eval.c, functions.c,
// script.c.
#pragma once

#include <atomic>
#include <cstddef>
#include <expected>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/apply/script_round.h"
#include "seshat/base/random.h"
#include "seshat/clients/local_clients.h"
#include "seshat/ports/time_slice.h"
#include "seshat/replica/command_waiter.h"
#include "seshat/replica/shard_group.h"
#include "seshat/routing/library_cache.h"
#include "seshat/routing/proposal_gate.h"
#include "seshat/routing/recent_scripts.h"
#include "seshat/scripting/script_engine.h"
#include "seshat/v1/forward.pb.h"

namespace seshat {

// A script, for the node's commands that it calls (NodePolicy::in_script).
class ScriptCaller {
 public:
  virtual ~ScriptCaller() = default;

  virtual UnixMillis now() const = 0;
  virtual void SelectDatabase(int database) = 0;
  // The message is sent when the script's writes are applied. Returns the reply.
  virtual Reply Publish(ChannelKind kind, std::string_view channel, std::string_view text) = 0;
};

// Threads: one at a time, which may block.
class ScriptRunner {
 public:
  // Lifetime: `env` and `clients` outlive every call.
  ScriptRunner(const Environment& env, LocalClients& clients, std::shared_ptr<ScriptLease> lease)
      : env_(env),
        clients_(clients),
        lease_(std::move(lease)),
        random_(env.options.first_session) {}

  // Runs encoded commands one after the other. Ends early once the round is large or long: the
  // commands without an outcome are for the next round. Pre: `replica` leads, and has applied all
  // earlier rounds; unless `is_early`, all proposals. Errors: the store's; the node must stop.
  Result<RoundOutcome> Run(const std::vector<RoundCommand>& commands, bool is_early, GroupId group,
                           const ShardGroup& replica, const ReplicatedLimits& limits);
  // For a batch on gathered rows: the round that RunGathered uses, until it is set to null.
  void SetRound(ScriptRound* round);
  // `command` is decoded from `bytes`. `was_stopped`: it was killed, and what it has written must
  // not count.
  Result<CommandOutcome> RunGathered(const DataCommand& command, std::string_view bytes,
                                     bool& was_stopped);

  // Of those that EVAL brought, for INFO. Thread-safe.
  std::size_t script_count() const { return loaded_count_.load() + recent_.size(); }
  // Thread-safe.
  RecentScripts& recent() { return recent_; }
  const std::shared_ptr<ScriptLease>& lease() const { return lease_; }

  // For NodePolicy::before_log, within a round.
  Reply Eval(Arguments arguments);
  Reply EvalSha(Arguments arguments);
  Reply LoadScript(Arguments arguments);
  Reply FindScripts(Arguments arguments);
  Reply FlushScripts(Arguments arguments);
  Reply CallFunction(Arguments arguments);
  Reply LoadLibrary(Arguments arguments);
  Reply DeleteLibrary(Arguments arguments);
  Reply FlushLibraries(Arguments arguments);
  Reply ListLibraries(Arguments arguments);
  Reply CountFunctions(Arguments arguments);
  Reply DumpLibraries(Arguments arguments);
  Reply RestoreLibraries(Arguments arguments);
  Reply SetUser(Arguments arguments);
  Reply DeleteUsers(Arguments arguments);

 private:
  class Host;
  using Replies = std::map<std::size_t, Reply>;  // by the command's place
  using Library = LibraryCache::Library;
  // As long as a script runs.
  class Busy {
   public:
    Busy(ScriptRunner& runner, ScriptKind kind, std::string_view name, Arguments command)
        : script_(runner.clients_.running_script) {
      script_.Begin(kind, name, command, runner.libraries_.counts(), runner.env_.Now());
    }
    ~Busy() { script_.End(); }
    Busy(const Busy&) = delete;
    Busy& operator=(const Busy&) = delete;

   private:
    RunningScript& script_;
  };

  // Set: the script that runs has to end.
  std::atomic<bool>& stop() { return clients_.running_script.stop(); }
  // Nothing: the round has failed or is abandoned, or one of them was stopped after it had written.
  // That one is in `stopped` then, and all has to run anew without it.
  std::optional<std::vector<CommandOutcome>> RunAll(const std::vector<RoundCommand>& commands,
                                                    const TimeSlice& slice, Replies& stopped);
  bool IsLinearizableRead(const ScriptRound& round, GroupId group, const ShardGroup& replica) const;
  CommandOutcome WithCalls(const CommandOrigin& origin, Reply reply);
  Reply RunCommand(const DataCommand& command, std::string_view bytes);
  Reply RunClientCommand(const DataCommand& command, std::string_view bytes);
  // If the command was told to stop, sets `was_stopped_` and makes sure that `reply` is an error.
  void NoteStop(Reply& reply);
  // The result, or anything when the store has failed: then the round has, too.
  template <typename T>
  T Take(Result<T> result);

  Reply RunScript(const LuaScript& script, Arguments arguments);
  // Adds the random seed and the stop flag.
  ScriptCall Seeded(ScriptCall call);
  bool IsOutOfMemory(const ScriptFlags& flags) const;
  // Null: there is none.
  RecentScripts::Script FindScript(std::string_view sha1);
  // When there is no room for one more.
  std::optional<Reply> RefusalOf(TextKind kind, std::string_view text);

  void ReadLibraries();
  std::expected<Library, Reply> Compile(LuaLibrary text);
  // Reads only the function's own library, unless that has changed or the function is unknown.
  LibraryCache::Found FindFunction(std::string_view name);
  bool IsCurrent(const LuaLibrary& library);
  // Whether clients send FUNCTION LOAD and DELETE to several masters, and need each to succeed.
  bool IsRepeatedByClients() const;
  Reply AddLibrary(std::string_view code, bool replaces);

  const Environment& env_;
  LocalClients& clients_;
  const std::shared_ptr<ScriptLease> lease_;
  RecentScripts recent_;
  Random random_;
  std::unique_ptr<ScriptEngine> engine_;  // made when first needed

  LibraryCache libraries_;

  // Of the round that runs.
  ScriptRound* round_ = nullptr;
  std::optional<Error> failure_;
  int database_ = 0;
  bool is_read_only_ = false;  // EVAL_RO, EVALSHA_RO, FCALL_RO
  bool was_stopped_ = false;   // the command's reply is an error, and its writes must not count
  bool was_killed_ = false;    // it was stopped from outside
  bool writes_too_much_ = false;
  // Until then a transaction continues after a killed script that has written nothing.
  MonotonicTime continues_until_;
  std::shared_ptr<const User> user_;  // whose rights its scripts have; null: all rights
  bool libraries_are_read_ = false;
  std::set<std::string> current_libraries_;  // the SHA-1s of those that IsCurrent has checked
  bool is_monitored_ = false;
  bool is_out_of_memory_ = false;  // this node, or that of the client
  // The commands that scripts have called. They travel with the reply, so that MONITOR and the
  // statistics show them once, on the node of the script's client.
  v1::ScriptCalls calls_;
  std::size_t monitor_bytes_ = 0;

  std::atomic<std::size_t> loaded_count_{0};  // by this node
};

template <typename T>
T ScriptRunner::Take(Result<T> result) {
  if (result) return *std::move(result);
  if (!failure_) failure_ = std::move(result).error();
  stop().store(true, std::memory_order_relaxed);
  return T();
}

}  // namespace seshat
