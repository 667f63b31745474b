#include "seshat/base/fiber.h"

#include <boost/context/fiber.hpp>
#include <boost/context/protected_fixedsize_stack.hpp>
#include <new>
#include <utility>

#include "seshat/base/check.h"

// Sanitizers must know which stack is in use, and Debian's build of Boost does not tell them. These
// are null in other builds.
// NOLINTBEGIN(readability-identifier-naming,bugprone-reserved-identifier)
extern "C" {
[[gnu::weak]] void __sanitizer_start_switch_fiber(void**, const void*, std::size_t);
[[gnu::weak]] void __sanitizer_finish_switch_fiber(void*, const void**, std::size_t*);
[[gnu::weak]] void* __tsan_get_current_fiber();
[[gnu::weak]] void* __tsan_create_fiber(unsigned int);
[[gnu::weak]] void __tsan_destroy_fiber(void*);
[[gnu::weak]] void __tsan_switch_to_fiber(void*, unsigned int);
}
// NOLINTEND(readability-identifier-naming,bugprone-reserved-identifier)

namespace seshat {
namespace {

// What the sanitizers know of a stack.
struct SanitizedStack {
  const void* bottom = nullptr;
  std::size_t bytes = 0;
  void* asan_frames = nullptr;
  void* tsan_fiber = nullptr;
};

void AnnounceSwitch(SanitizedStack& from, const SanitizedStack& to, bool returns) {
  if (__sanitizer_start_switch_fiber != nullptr) {
    __sanitizer_start_switch_fiber(returns ? &from.asan_frames : nullptr, to.bottom, to.bytes);
  }
  if (__tsan_switch_to_fiber == nullptr) return;
  from.tsan_fiber = __tsan_get_current_fiber();
  __tsan_switch_to_fiber(to.tsan_fiber, 0);
}

void ConfirmSwitch(SanitizedStack& from, const SanitizedStack& to) {
  if (__sanitizer_finish_switch_fiber == nullptr) return;
  __sanitizer_finish_switch_fiber(to.asan_frames, &from.bottom, &from.bytes);
}

}  // namespace

struct Fiber::Contexts {
  // Returns when the other side switches back.
  void Switch(SanitizedStack& from, SanitizedStack& to) {
    AnnounceSwitch(from, to, /*returns=*/true);
    other_side = std::move(other_side).resume();
    ConfirmSwitch(to, from);
  }

  boost::context::fiber other_side;  // the body, or its caller while the body runs
  SanitizedStack own;
  SanitizedStack caller;
};

std::unique_ptr<Fiber> Fiber::Create(std::size_t stack_bytes, UniqueFunction<void()> body) {
  try {
    return std::unique_ptr<Fiber>(new Fiber(stack_bytes, std::move(body)));
  } catch (const std::bad_alloc&) {
    return nullptr;
  }
}

Fiber::Fiber(std::size_t stack_bytes, UniqueFunction<void()> body)
    : contexts_(std::make_unique<Contexts>()), body_(std::move(body)) {
  boost::context::protected_fixedsize_stack allocator(stack_bytes);
  const boost::context::stack_context stack = allocator.allocate();
  contexts_->own = {
      .bottom = static_cast<char*>(stack.sp) - stack.size,
      .bytes = stack.size,
      .tsan_fiber = __tsan_create_fiber == nullptr ? nullptr : __tsan_create_fiber(0)};
  contexts_->other_side = boost::context::fiber(
      std::allocator_arg, boost::context::preallocated(stack.sp, stack.size, stack), allocator,
      [this](boost::context::fiber&& caller) {
        ConfirmSwitch(contexts_->caller, contexts_->own);
        contexts_->other_side = std::move(caller);
        body_();
        caller = std::move(contexts_->other_side);
        AnnounceSwitch(contexts_->own, contexts_->caller, /*returns=*/false);
        return std::move(caller);
      });
}

Fiber::~Fiber() {
  SESHAT_CHECK(!is_suspended_);
  if (__tsan_destroy_fiber != nullptr) __tsan_destroy_fiber(contexts_->own.tsan_fiber);
}

void Fiber::Resume() {
  is_suspended_ = false;
  contexts_->Switch(contexts_->caller, contexts_->own);
}

void Fiber::Suspend() {
  is_suspended_ = true;
  contexts_->Switch(contexts_->own, contexts_->caller);
}

}  // namespace seshat
