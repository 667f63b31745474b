// RequestPool: threads for the admin requests that block or take long, with a bounded queue.
#pragma once

#include <cstddef>
#include <deque>
#include <functional>
#include <thread>
#include <vector>

#include "http_message.h"
#include "http_server.h"
#include "seshat/base/mutex.h"

namespace seshat {

// Threads: Submit is thread-safe; the rest belongs to the owner.
class RequestPool {
 public:
  // `name`: a literal of at most 15 characters.
  RequestPool(const char* name, std::size_t threads);
  ~RequestPool() { Stop(); }

  // Responds with the result of `work`, or with 503 if the queue is full or the pool has stopped.
  void Submit(std::function<HttpResponse()> work, HttpResponder respond) SESHAT_EXCLUDES(mutex_);
  // Responds to queued requests with 503, and waits for running ones. May be called twice.
  void Stop() SESHAT_EXCLUDES(mutex_);

 private:
  struct Job {
    std::function<HttpResponse()> work = {};
    HttpResponder respond = {};
  };

  void Run() SESHAT_EXCLUDES(mutex_);

  Mutex mutex_;
  CondVar wake_;
  std::deque<Job> queue_ SESHAT_GUARDED_BY(mutex_);
  bool is_stopped_ SESHAT_GUARDED_BY(mutex_) = false;

  std::vector<std::thread> threads_;
};

}  // namespace seshat
