// SourcePause: stops the writes of the source's clients with CLIENT PAUSE.
#pragma once

#include <atomic>
#include <chrono>
#include <csignal>
#include <cstddef>
#include <stop_token>
#include <string>
#include <thread>
#include <vector>

#include "import_report.h"
#include "seshat/import/redis_endpoint.h"

namespace seshat {

// Unless Keep was called, the destructor lifts the pause. So do SIGINT, SIGTERM and SIGHUP, before
// they end the process. Threads: owned by its user.
class SourcePause {
 public:
  // Pauses nothing yet. Pre: the process has no other thread.
  SourcePause(std::vector<RedisEndpoint> primaries, ImportReport& report);
  ~SourcePause();

  // These throw ImportFailure.
  void Begin(std::chrono::seconds duration);
  // Fails if the time is over.
  void Check() const;
  // Pauses for the rest of the time, in case someone has lifted the pause.
  void Renew();

  void Keep() { paused_count_ = 0; }
  // For messages.
  const std::string& end_text() const { return end_text_; }

 private:
  void Lift();
  void AwaitSignal(const std::stop_token& stop);

  const std::vector<RedisEndpoint> primaries_;
  ImportReport& report_;
  std::atomic<std::size_t> paused_count_ = 0;  // the first so many may be paused
  std::atomic<bool> is_interrupted_ = false;
  std::chrono::steady_clock::time_point end_;
  std::string end_text_;
  sigset_t signals_{};
  std::jthread signal_thread_;
};

}  // namespace seshat
