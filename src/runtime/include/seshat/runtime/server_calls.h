// ServerCalls: the connections that MIGRATE makes to other Redis servers, in plain text.
#pragma once

#include <atomic>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/unique_function.h"
#include "seshat/clients/service_options.h"
#include "seshat/ports/clock.h"
#include "seshat/resp/reply.h"
#include "seshat/runtime/real_ports.h"

namespace seshat {

// Calls run one at a time, as in Redis.
// Threads: thread-safe; it has a thread of its own. Lifetime: `clock` outlives it.
class ServerCalls {
 public:
  explicit ServerCalls(const Clock& clock) : thread_("migrate", clock) {}

  // See ServicePorts::call_server.
  void Call(ServerCall call, UniqueFunction<void(Result<std::vector<Reply>>)> done);
  // From now on calls fail. One that connects or sends may take 10 s to notice.
  void Cancel() { is_stopping_ = true; }
  void Stop() { thread_.Stop(); }

 private:
  Result<std::vector<Reply>> Run(const ServerCall& call) const;

  std::atomic<bool> is_stopping_{false};
  ThreadExecutor thread_;
};

}  // namespace seshat
