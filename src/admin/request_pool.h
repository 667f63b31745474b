// RequestPool: threads for the admin requests that block or take long, with a bounded queue.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>

#include "http_message.h"
#include "http_server.h"
#include "seshat/base/mutex.h"

namespace asio {
class thread_pool;
}  // namespace asio

namespace seshat {

// Threads: Submit is thread-safe; the rest belongs to the owner.
class RequestPool {
 public:
  // `name`: a literal of at most 15 characters.
  RequestPool(const char* name, std::size_t threads);
  ~RequestPool();

  // Responds with the result of `work`, or with 503 if the queue is full or the pool has stopped.
  void Submit(std::function<HttpResponse()> work, HttpResponder respond) SESHAT_EXCLUDES(mutex_);
  // Responds to queued requests with 503, and waits for running ones. May be called twice.
  void Stop() SESHAT_EXCLUDES(mutex_);

 private:
  // False: the request must not run any more.
  bool Dequeue() SESHAT_EXCLUDES(mutex_);

  const char* const name_;
  Mutex mutex_;
  std::size_t queued_ SESHAT_GUARDED_BY(mutex_) = 0;
  bool is_stopped_ SESHAT_GUARDED_BY(mutex_) = false;
  const std::unique_ptr<asio::thread_pool> threads_;
};

}  // namespace seshat
