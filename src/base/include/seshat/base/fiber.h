// Fiber: a function with a stack of its own, so that it can wait in the middle of code that cannot
// be written as a coroutine, such as a Lua script. It runs only inside Resume.
#pragma once

#include <cstddef>
#include <memory>

#include "seshat/base/unique_function.h"

namespace seshat {

// Threads: owned by its user.
class Fiber {
 public:
  // Null: there is no memory for the stack. `body` must not throw.
  static std::unique_ptr<Fiber> Create(std::size_t stack_bytes, UniqueFunction<void()> body);
  // Pre: it is not suspended.
  ~Fiber();

  // Runs the body until it ends or calls Suspend.
  void Resume();
  // In the body, but not in a catch block: the thread, not the stack, holds the exception.
  void Suspend();
  bool is_suspended() const { return is_suspended_; }

 private:
  struct Contexts;

  Fiber(std::size_t stack_bytes, UniqueFunction<void()> body);

  const std::unique_ptr<Contexts> contexts_;
  UniqueFunction<void()> body_;
  bool is_suspended_ = false;
};

}  // namespace seshat
