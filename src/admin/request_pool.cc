#include "request_pool.h"

#include <pthread.h>

#include <asio/post.hpp>
#include <asio/thread_pool.hpp>
#include <string_view>
#include <utility>

namespace seshat {
namespace {

// All pools together hold fewer requests than there may be connections, so probes always get one.
constexpr std::size_t kQueuedRequestsMax = 48;
constexpr std::string_view kShuttingDown = "the node is shutting down";

}  // namespace

RequestPool::RequestPool(const char* name, std::size_t threads)
    : name_(name), threads_(std::make_unique<asio::thread_pool>(threads)) {}

RequestPool::~RequestPool() {
  Stop();
}

void RequestPool::Submit(std::function<HttpResponse()> work, HttpResponder respond) {
  std::string_view refusal;
  {
    const MutexLock lock(mutex_);
    if (!is_stopped_ && queued_ < kQueuedRequestsMax) {
      ++queued_;
      return asio::post(*threads_, [this, work = std::move(work), respond = std::move(respond)] {
        pthread_setname_np(pthread_self(), name_);
        respond(Dequeue() ? work() : ErrorResponse(503, kShuttingDown));
      });
    }
    refusal = is_stopped_ ? kShuttingDown : "too many requests are waiting; try again";
  }
  respond(ErrorResponse(503, refusal));
}

bool RequestPool::Dequeue() {
  const MutexLock lock(mutex_);
  --queued_;
  return !is_stopped_;
}

void RequestPool::Stop() {
  {
    const MutexLock lock(mutex_);
    is_stopped_ = true;
  }
  threads_->join();
}

}  // namespace seshat
