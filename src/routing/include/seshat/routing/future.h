// Future: the result of a call that ends later, for protocols that are written as coroutines.
//
// A coroutine that returns a Future starts at once, and runs until it awaits a result that is not
// there. It belongs to the callback that will resume it. If that callback is destroyed uncalled, as
// when the node stops, the coroutine is destroyed, and so are all that await it.
#pragma once

#include <coroutine>
#include <exception>
#include <expected>
#include <memory>
#include <optional>
#include <utility>

#include "seshat/base/unique_function.h"

namespace seshat {

// Threads: a future, its promise and its coroutine are owned by one executor (IoLane::Bind).
template <typename T>
class Future {
  struct State {
    std::optional<T> value = {};
    UniqueFunction<void(T&)> consumer = {};
    bool is_broken = false;
  };

 public:
  // The callback that supplies the result. Call it at most once.
  class Promise {
   public:
    explicit Promise(const Future& future) : state_(future.state_) {}
    Promise(Promise&&) noexcept = default;
    ~Promise() {
      if (state_ == nullptr) return;
      state_->is_broken = true;
      state_->consumer = nullptr;
    }

    void operator()(T value) {
      const std::shared_ptr<State> state = std::move(state_);
      state->value = std::move(value);
      if (state->consumer) std::exchange(state->consumer, nullptr)(*state->value);
    }

   private:
    std::shared_ptr<State> state_;
  };

  // Calls `done` with the result, inside this call if it is there. Use this or co_await, once.
  template <typename Done>
  void Then(Done done) const {
    if (state_->value) return done(*std::move(state_->value));
    if (state_->is_broken) return;
    state_->consumer = [done = std::move(done)](T& value) mutable { done(std::move(value)); };
  }

  bool is_ready() const { return state_->value.has_value(); }

  // For the compiler.
  struct promise_type;
  bool await_ready() const { return is_ready(); }
  void await_suspend(std::coroutine_handle<> waiter) const {
    if (state_->is_broken) return waiter.destroy();
    const auto destroy = [](void* frame) {
      std::coroutine_handle<>::from_address(frame).destroy();
    };
    std::unique_ptr<void, void (*)(void*)> frame(waiter.address(), destroy);
    state_->consumer = [frame = std::move(frame)](T&) mutable {
      std::coroutine_handle<>::from_address(frame.release()).resume();
    };
  }
  T await_resume() const { return *std::move(state_->value); }

 private:
  std::shared_ptr<State> state_ = std::make_shared<State>();
};

template <typename T>
struct Future<T>::promise_type {
  promise_type() : promise(future) {}

  Future get_return_object() { return future; }
  std::suspend_never initial_suspend() { return {}; }
  void return_value(T value) { result = std::move(value); }
  // The waiter resumes after the coroutine's variables are destroyed.
  std::suspend_never final_suspend() noexcept {
    promise(*std::move(result));
    return {};
  }
  void unhandled_exception() { std::terminate(); }

  Future future;
  Promise promise;
  std::optional<T> result;
};

template <typename T>
auto PromiseOf(const Future<T>& future) {
  return typename Future<T>::Promise(future);
}

}  // namespace seshat

// In a coroutine that returns a Future<Reply>: returns the given reply if it is an error.
#define SESHAT_CO_TRY(...)                \
  do {                                    \
    Reply tried = (__VA_ARGS__);          \
    if (tried.IsError()) co_return tried; \
  } while (false)

// The same for a coroutine whose result is a std::expected, as SESHAT_TRY.
#define SESHAT_CO_TRY_RESULT(...)                                    \
  do {                                                               \
    auto tried = (__VA_ARGS__);                                      \
    if (!tried) co_return std::unexpected(std::move(tried).error()); \
  } while (false)
