#include "follow/source_pause.h"

#include <fmt/chrono.h>

#include <algorithm>
#include <ctime>
#include <utility>

#include "import_failure.h"
#include "server_link.h"

namespace seshat {

SourcePause::SourcePause(std::vector<RedisEndpoint> primaries, ImportReport& report)
    : primaries_(std::move(primaries)), report_(report) {
  // Or a notice to a pipe without a reader would end the process, and leave the source paused.
  std::signal(SIGPIPE, SIG_IGN);
  ::sigemptyset(&signals_);
  for (const int number : {SIGINT, SIGTERM, SIGHUP}) {
    struct sigaction action{};
    ::sigaction(number, nullptr, &action);
    if (action.sa_handler != SIG_IGN) ::sigaddset(&signals_, number);
  }
  ::pthread_sigmask(SIG_BLOCK, &signals_, nullptr);
  signal_thread_ = std::jthread([this](const std::stop_token& stop) { AwaitSignal(stop); });
}

SourcePause::~SourcePause() {
  signal_thread_ = {};
  Lift();
  ::pthread_sigmask(SIG_UNBLOCK, &signals_, nullptr);
}

void SourcePause::AwaitSignal(const std::stop_token& stop) {
  constexpr timespec kWait{.tv_sec = 0, .tv_nsec = 20'000'000};
  while (!stop.stop_requested()) {
    const int number = ::sigtimedwait(&signals_, nullptr, &kWait);
    if (number < 0) continue;
    is_interrupted_ = true;
    ::pthread_sigmask(SIG_UNBLOCK, &signals_, nullptr);
    Lift();
    std::raise(number);
  }
}

void SourcePause::Begin(std::chrono::seconds duration) {
  // A pause blocks a Sentinel's PUBLISH, and the PINGs behind it on the same connection.
  for (const RedisEndpoint& primary : primaries_) {
    const Reply count = ServerLink(primary).Call({"PUBSUB", "NUMSUB", "__sentinel__:hello"});
    if (ItemOf(count, 1).integer == 0) continue;
    FailImport(
        ErrorCode::kFailedPrecondition,
        "a Sentinel monitors {}, and would take the pause for a failure; run SENTINEL REMOVE "
        "on each Sentinel, or stop the writers and omit --pause-source",
        primary.Name());
  }
  end_ = std::chrono::steady_clock::now() + duration;
  end_text_ = fmt::format("{:%F %T} UTC", fmt::gmtime(std::time(nullptr) + duration.count()));
  Renew();
  report_.Notice("paused the source's writes until " + end_text_);
}

void SourcePause::Check() const {
  if (is_interrupted_) FailImport(ErrorCode::kIo, "interrupted");
  if (std::chrono::steady_clock::now() < end_) return;
  FailImport(ErrorCode::kIo, "the pause of the source ran out at {}; raise --pause-seconds",
             end_text_);
}

void SourcePause::Renew() {
  for (std::size_t i = 0; i < primaries_.size(); ++i) {
    ServerLink link(primaries_[i]);
    const auto left =
        std::chrono::ceil<std::chrono::milliseconds>(end_ - std::chrono::steady_clock::now());
    Check();
    const std::size_t before = paused_count_;
    paused_count_ = std::max(before, i + 1);
    try {
      link.Call({"CLIENT", "PAUSE", std::to_string(left.count()), "WRITE"});
    } catch (const ImportFailure& failure) {
      if (!failure.IsTemporary()) paused_count_ = before;
      throw;
    }
  }
}

void SourcePause::Lift() {
  for (std::size_t i = 0; i < paused_count_; ++i) {
    try {
      ServerLink(primaries_[i]).Call({"CLIENT", "UNPAUSE"});
      report_.Notice("lifted the pause of " + primaries_[i].Name());
    } catch (const ImportFailure& failure) {
      report_.Notice(fmt::format("could not lift the pause, which ends at {}: {}", end_text_,
                                 failure.error.message()));
    }
  }
}

}  // namespace seshat
