// NodePolicy: the part of a command's row that only the service reads. The service decides by these
// fields, never by a command's name. Most commands need none of them.
#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/time.h"
#include "seshat/resp/reply.h"
#include "seshat/resp/request.h"

namespace seshat {

// Defined in src/service.
struct AsyncCall;
template <typename T>
class Future;
enum class Interest;
struct LeaderCall;
struct Routing;
class ScriptCaller;
class ScriptRunner;
struct Session;

// Which arguments ACL rules check as pub/sub channels.
enum class ChannelArguments { kNone, kFirst, kAll, kPatterns };

// A call of a command with CommandFlag::kAudited.
struct AuditedCall {
  Arguments arguments = {};
  int database = 0;
  const Session* session = nullptr;  // null for a command on keys that a script calls
  bool has_succeeded = false;        // if not, any argument may be a misplaced password
};

// Threads: immutable.
struct NodePolicy {
  // MULTI and WATCH.
  bool runs_in_multi = false;            // it is not queued
  bool ends_multi = false;               // so it runs there even when memory is full
  bool runs_queue = false;               // EXEC
  bool watches_keys = false;             // its reply has their revisions
  bool selects_database = false;         // for the commands that are queued after it
  const char* error_in_multi = nullptr;  // refuses it there, and leaves the transaction intact
  const char* error_in_exec = nullptr;   // its reply if it was queued

  // The state of the connection.
  bool runs_while_subscribed = false;  // also with RESP2
  bool replies_as_message = false;     // CLIENT REPLY does not suppress it
  bool runs_without_users = false;     // before the node has loaded them
  bool logs_out = false;
  bool ignores_pause = false;
  bool keeps_caching = false;  // CLIENT CACHING applies to the command after it
  bool changes_users = false;  // its reply waits until this node has applied it
  ChannelArguments channels = ChannelArguments::kNone;

  // Questions about one call. Null means no, or none.
  bool (*is_secret)(Arguments, std::size_t position) = nullptr;  // hidden from MONITOR and SLOWLOG
  std::vector<std::string_view> (*logs_in_as)(Arguments) = nullptr;
  bool (*declares_no_writes)(Arguments) = nullptr;
  bool (*needs_survey)(Arguments) = nullptr;  // it shows the leaders or key counts of all shards
  Interest (*listens_to)(const Session&, Arguments) = nullptr;
  Duration (*pauses_node)(const Session&, Arguments) = nullptr;   // before it runs
  bool (*is_async_in_exec)(const Session&, Arguments) = nullptr;  // EXEC waits for serve_async

  // Steps before it runs. A reply ends the command.
  std::optional<Reply> (*check)(Arguments) = nullptr;
  std::optional<Reply> (*answer_locally)(Session&, Arguments) = nullptr;
  // The DataCommand that goes to a shard in its place.
  std::string (*encode)(const Session&, int database, Arguments) = nullptr;

  // Afterwards: what the client's node makes of the reply of the shard or of serve_async. It needs
  // CommandFlag::kAlone.
  Reply (*amend)(Session&, Arguments, Reply) = nullptr;

  // Ways to run it, besides CommandSpec::run and CommandSpec::serve.
  Future<Reply> (*serve_async)(const AsyncCall&) = nullptr;  // its connection waits for it
  void (*on_leader)(LeaderCall) = nullptr;                   // without the log
  Reply (*on_each_node)(Routing&, Arguments) = nullptr;
  Reply (*combine)(std::span<const Reply>) = nullptr;  // of on_each_node, this node's reply first
  Reply (ScriptRunner::*before_log)(Arguments) = nullptr;  // CommandFlag::kRunsScripts
  Reply (*in_script)(ScriptCaller&, Arguments) = nullptr;

  // What the audit log shows of the arguments: never a secret, a key or a value. Null: nothing.
  std::string (*audited_object)(const AuditedCall&) = nullptr;
};

}  // namespace seshat
