// What stops a command that runs, thrown through it and caught by the executor (executor.cc).
//
// Nearly every line of a command reads rows, and nearly none can do anything about a row that is
// not there to be read. Source: docs/design.md#commands.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/time.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/shard_state.h"
#include "seshat/resp/reply.h"

namespace seshat {

// The command's answer is this error, and nothing has been changed.
struct CommandError {
  Reply reply;
};

[[noreturn]] inline void ThrowError(std::string_view text) {
  throw CommandError{Reply::Error(std::string(text))};
}

// A row is not in memory, or the read is long: run it again where blocking is allowed.
struct NotInMemory {};

// A read found a key whose time has come: it waits until the expiry has been applied.
struct KeyDue {
  int place = 0;  // of its database (applied_state.h)
  std::string key = {};
  UnixMillis expires_at = {};
  Revision revision = {};
};

// A read waits until more has been applied, and runs again.
struct NotYet {};

// A script, or a command on gathered rows, needs what is not here. Its run does not count.
struct Interrupted {
  TurnedAway why = TurnedAway::kElsewhere;
};

// A read that has to change something after all: it goes through the log.
struct NeedsLog {};

// A blocking command found nothing: its client waits, or gets this reply where it cannot. What
// it has changed, such as a consumer's idle time, stays.
struct MustWait {
  Reply if_it_cannot;           // where no client may wait, as in a transaction
  std::int64_t timeout_ms = 0;  // 0: for ever
  // What runs when there may be something; empty: the command as it came.
  std::vector<std::string> arguments = {};
};

// `reply`, unless it says that there was nothing. Then the client waits.
inline Reply OrWait(Reply reply, std::int64_t timeout_ms) {
  if (!reply.IsNull()) return reply;
  throw MustWait{.if_it_cannot = std::move(reply), .timeout_ms = timeout_ms};
}

// The store failed, or has bytes that nobody can have written: the node stops.
struct StoreFailure {
  Error error;
};

[[noreturn]] inline void ThrowCorruption(std::string message) {
  throw StoreFailure{Error(ErrorCode::kCorruption, std::move(message))};
}

// A stored row that is empty or does not decode is damage. It never counts as an absent key.
[[noreturn]] inline void ThrowMalformedRow(std::string_view row_key) {
  ThrowCorruption("row " + PrintableKey(row_key) + " does not decode");
}

}  // namespace seshat
