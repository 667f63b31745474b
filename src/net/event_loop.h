// An Asio event loop on a thread of its own.
#pragma once

#include <pthread.h>

#include <asio/executor_work_guard.hpp>
#include <asio/io_context.hpp>
#include <future>
#include <string>

#include "seshat/base/time.h"

namespace seshat {

// Runs from construction on. Threads: context() is immutable; Stop is not called from the loop.
class EventLoop {
 public:
  explicit EventLoop(const std::string& thread_name)
      : finished_(std::async(std::launch::async, [this, name = thread_name.substr(0, 15)] {
          ::pthread_setname_np(::pthread_self(), name.c_str());
          context_.run();
        })) {}
  ~EventLoop() { Stop(Duration::zero()); }
  EventLoop(const EventLoop&) = delete;
  EventLoop& operator=(const EventLoop&) = delete;

  asio::io_context& context() { return context_; }

  // Waits up to `grace` for the operations in progress, and then abandons them. Idempotent.
  void Stop(Duration grace) {
    work_.reset();
    finished_.wait_for(grace);
    context_.stop();
    finished_.wait();
  }

 private:
  asio::io_context context_{1};
  asio::executor_work_guard<asio::io_context::executor_type> work_{context_.get_executor()};
  std::future<void> finished_;
};

}  // namespace seshat
