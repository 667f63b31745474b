// NodeConsole: the data of the web console that /status does not have.
#pragma once

#include <atomic>
#include <nlohmann/json_fwd.hpp>
#include <string>

#include "seshat/admin/console_source.h"
#include "seshat/admin/health_source.h"
#include "seshat/base/mutex.h"
#include "seshat/operations/activity_history.h"
#include "seshat/operations/backup_requests.h"
#include "seshat/operations/console_session.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/executor.h"
#include "seshat/rpc/inquiry_source.h"
#include "seshat/runtime/real_ports.h"
#include "seshat/service/service.h"
#include "seshat/storage/storage_engine.h"
#include "seshat/telemetry/timeline.h"
#include "seshat/v1/inquiry.pb.h"

namespace seshat {

// Lifetime: all of it outlives the console.
struct NodeConsolePorts {
  const Clock* clock = nullptr;
  const HealthSource* health = nullptr;
  Service* service = nullptr;
  Executor* commands = nullptr;  // runs until the last call of GetList has returned
  const BackupRequests* backups = nullptr;
  const StorageEngine* engine = nullptr;
  const Timeline* timeline = nullptr;
  InquirySource* inquiry = nullptr;
};

// Threads: thread-safe.
class NodeConsole final : public ConsoleSource {
 public:
  // Starts sampling.
  explicit NodeConsole(const NodeConsolePorts& ports);

  std::string GetActivity() const override SESHAT_EXCLUDES(mutex_);
  std::string GetNodes() override;
  std::string GetEvents() override;
  AdminResponse GetList(ConsoleList list, const ConsoleCaller& caller,
                        const ConsoleQuery& query) override;

  // An InquiryHandler.
  void Answer(const v1::InquiryRequest& request, v1::InquiryAnswer& answer) const
      SESHAT_EXCLUDES(mutex_);

  // Ends the sampling, and the waits of GetList.
  void Stop();

 private:
  void Sample() SESHAT_EXCLUDES(mutex_);
  v1::NodeResources MeasureResources();
  // `topic`: its setter.
  v1::InquiryResponse AskAll(void (v1::ConsoleQuestion::*topic)(bool)) const;
  ConsoleResult<nlohmann::json> ReadList(ConsoleList list, const ConsoleCaller& caller,
                                         const ConsoleQuery& query);

  const NodeConsolePorts ports_;
  std::atomic<bool> is_stopping_{false};

  // Owned by sampler_.
  MonotonicTime measured_at_;
  double cpu_seconds_ = 0;

  mutable Mutex mutex_;
  ActivityHistory history_ SESHAT_GUARDED_BY(mutex_);
  v1::NodeResources resources_ SESHAT_GUARDED_BY(mutex_);

  ThreadExecutor sampler_;
};

}  // namespace seshat
