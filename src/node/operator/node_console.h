// NodeConsole: the data of the web console that /status does not have.
#pragma once

#include <atomic>
#include <string>

#include "operator/activity_history.h"
#include "operator/backup_requests.h"
#include "seshat/admin/console_source.h"
#include "seshat/admin/health_source.h"
#include "seshat/base/mutex.h"
#include "seshat/node/real_ports.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/executor.h"
#include "seshat/resp/command_client.h"
#include "seshat/service/service.h"

namespace seshat {

// Lifetime: all of it outlives the console.
struct NodeConsolePorts {
  const Clock* clock = nullptr;
  const HealthSource* health = nullptr;
  Service* service = nullptr;
  Executor* commands = nullptr;  // runs until the last call of GetList has returned
  const BackupRequests* backups = nullptr;
};

// Threads: thread-safe.
class NodeConsole final : public ConsoleSource {
 public:
  // Starts sampling.
  explicit NodeConsole(const NodeConsolePorts& ports);

  std::string GetActivity() const override SESHAT_EXCLUDES(mutex_);
  AdminResponse GetList(ConsoleList list, const ConsoleCaller& caller) override;

  // Ends the sampling, and the waits of GetList.
  void Stop();

 private:
  void Sample() SESHAT_EXCLUDES(mutex_);
  Reply Run(CommandClient& client, CommandClient::Command command) const;

  const NodeConsolePorts ports_;
  std::atomic<bool> is_stopping_{false};

  mutable Mutex mutex_;
  ActivityHistory history_ SESHAT_GUARDED_BY(mutex_);

  ThreadExecutor sampler_;
};

}  // namespace seshat
