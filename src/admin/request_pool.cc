#include "request_pool.h"

#include <pthread.h>

#include <string_view>
#include <utility>

namespace seshat {
namespace {

// All pools together hold fewer requests than there may be connections, so probes always get one.
constexpr std::size_t kQueuedRequestsMax = 48;
constexpr std::string_view kShuttingDown = "the node is shutting down";

}  // namespace

RequestPool::RequestPool(const char* name, std::size_t threads) {
  for (std::size_t i = 0; i < threads; ++i) {
    threads_.emplace_back([this, name] {
      pthread_setname_np(pthread_self(), name);
      Run();
    });
  }
}

void RequestPool::Submit(std::function<HttpResponse()> work, HttpResponder respond) {
  std::string_view refusal;
  {
    const MutexLock lock(mutex_);
    if (!is_stopped_ && queue_.size() < kQueuedRequestsMax) {
      queue_.push_back({std::move(work), std::move(respond)});
      wake_.NotifyOne();
      return;
    }
    refusal = is_stopped_ ? kShuttingDown : "too many requests are waiting; try again";
  }
  respond(ErrorResponse(503, refusal));
}

void RequestPool::Stop() {
  std::deque<Job> dropped;
  {
    const MutexLock lock(mutex_);
    is_stopped_ = true;
    dropped.swap(queue_);
    wake_.NotifyAll();
  }
  for (const Job& job : dropped) job.respond(ErrorResponse(503, kShuttingDown));
  for (std::thread& thread : threads_) thread.join();
  threads_.clear();
}

void RequestPool::Run() {
  while (true) {
    Job job;
    {
      const MutexLock lock(mutex_);
      while (queue_.empty() && !is_stopped_) wake_.Wait(mutex_);
      if (is_stopped_) return;
      job = std::move(queue_.front());
      queue_.pop_front();
    }
    job.respond(job.work());
  }
}

}  // namespace seshat
