#include "name_resolver.h"

#include <fmt/format.h>
#include <pthread.h>

#include <asio/ip/tcp.hpp>
#include <asio/post.hpp>
#include <asio/steady_timer.hpp>
#include <chrono>
#include <map>
#include <system_error>
#include <thread>
#include <utility>

#include "seshat/base/mutex.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

// A peer may have moved, so a fresh answer is worth this wait.
constexpr auto kFreshAnswerWait = std::chrono::milliseconds(250);

Result<std::vector<std::string>> AskSystem(const std::string& host) {
  asio::io_context unused;
  asio::error_code error;
  const auto found = asio::ip::tcp::resolver(unused).resolve(host, "0", error);
  if (error) return MakeError(ErrorCode::kUnavailable, error.message());
  std::vector<std::string> addresses;
  for (const auto& entry : found) addresses.push_back(entry.endpoint().address().to_string());
  return addresses;
}

Result<NameResolver::Addresses> LookUpAddresses(const TransportOptions::LookUp& look_up,
                                                const std::string& host) {
  SESHAT_TRY_ASSIGN(const std::vector<std::string> texts, look_up(host));
  NameResolver::Addresses addresses;
  for (const std::string& text : texts) {
    asio::error_code error;
    const asio::ip::address address = asio::ip::make_address(text, error);
    if (!error) addresses.push_back(address);
  }
  if (addresses.empty()) return MakeError(ErrorCode::kUnavailable, "it has no address");
  return addresses;
}

}  // namespace

// Threads: thread-safe.
class NameResolver::Names : public std::enable_shared_from_this<Names> {
 public:
  Names(asio::io_context& io, TransportOptions::LookUp look_up)
      : look_up_(look_up ? std::move(look_up) : AskSystem), io_(&io) {}

  void Resolve(const std::string& host, Done done) SESHAT_EXCLUDES(mutex_) {
    asio::error_code is_name;
    const asio::ip::address numeric = asio::ip::make_address(host, is_name);
    const MutexLock lock(mutex_);
    if (!is_name) return Answer(std::move(done), Addresses{numeric});
    Name& name = names_[host];
    name.waiting.push_back(std::move(done));
    if (name.waiting.size() == 1 && !name.last_good.empty()) ScheduleFallback(host);
    if (std::exchange(name.is_running, true)) return;
    try {
      std::thread([self = shared_from_this(), host] { self->Run(host); }).detach();
    } catch (const std::system_error& error) {
      Finish(host, MakeError(ErrorCode::kUnavailable, error.what()));
    }
  }

  bool IsWaitingFor(const std::string& host) const SESHAT_EXCLUDES(mutex_) {
    const MutexLock lock(mutex_);
    const auto name = names_.find(host);
    return name != names_.end() && name->second.is_running && name->second.last_good.empty();
  }

  // Look-ups that end later tell nobody.
  void Close() SESHAT_EXCLUDES(mutex_) {
    const MutexLock lock(mutex_);
    io_ = nullptr;
    names_.clear();
  }

 private:
  struct Name {
    Addresses last_good;
    bool is_running = false;
    std::vector<Done> waiting;
  };

  void Run(const std::string& host) SESHAT_EXCLUDES(mutex_) {
    pthread_setname_np(pthread_self(), "resolver");
    Result<Addresses> found = LookUpAddresses(look_up_, host);
    const MutexLock lock(mutex_);
    if (io_ != nullptr) Finish(host, std::move(found));
  }

  void Finish(const std::string& host, Result<Addresses> found) SESHAT_REQUIRES(mutex_) {
    Name& name = names_[host];
    name.is_running = false;
    if (found) name.last_good = *found;
    if (!name.last_good.empty()) return AnswerAll(name, name.last_good);
    AnswerAll(name, MakeError(ErrorCode::kUnavailable,
                              fmt::format("cannot look up the name: {}", found.error().message())));
  }

  void ScheduleFallback(const std::string& host) SESHAT_REQUIRES(mutex_) {
    const auto timer = std::make_shared<asio::steady_timer>(*io_, kFreshAnswerWait);
    timer->async_wait([self = shared_from_this(), timer, host](const asio::error_code&) {
      self->FallBack(host);
    });
  }

  void FallBack(const std::string& host) SESHAT_EXCLUDES(mutex_) {
    const MutexLock lock(mutex_);
    const auto name = names_.find(host);
    if (name != names_.end()) AnswerAll(name->second, name->second.last_good);
  }

  void AnswerAll(Name& name, const Result<Addresses>& answer) SESHAT_REQUIRES(mutex_) {
    for (Done& done : std::exchange(name.waiting, {})) Answer(std::move(done), answer);
  }

  void Answer(Done done, Result<Addresses> answer) SESHAT_REQUIRES(mutex_) {
    asio::post(*io_,
               [done = std::move(done), answer = std::move(answer)]() mutable { done(answer); });
  }

  const TransportOptions::LookUp look_up_;

  mutable Mutex mutex_;
  asio::io_context* io_ SESHAT_GUARDED_BY(mutex_);  // null once closed
  std::map<std::string, Name> names_ SESHAT_GUARDED_BY(mutex_);
};

NameResolver::NameResolver(asio::io_context& io, TransportOptions::LookUp look_up)
    : names_(std::make_shared<Names>(io, std::move(look_up))) {}

NameResolver::~NameResolver() {
  names_->Close();
}

void NameResolver::Resolve(const std::string& host, Done done) {
  names_->Resolve(host, std::move(done));
}

bool NameResolver::IsWaitingFor(const std::string& host) const {
  return names_->IsWaitingFor(host);
}

}  // namespace seshat
