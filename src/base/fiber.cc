#include "seshat/base/fiber.h"

#include <sys/mman.h>
#include <ucontext.h>

#include <bit>
#include <cstdint>
#include <utility>

#include "seshat/base/check.h"

// Sanitizers must know which stack is in use. These are null in other builds.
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

constexpr std::size_t kGuardBytes = 64 << 10;  // a whole number of pages on every platform

struct StackContext {
  ucontext_t registers = {};
  const void* stack = nullptr;
  std::size_t stack_bytes = 0;
  void* asan_frames = nullptr;
  void* tsan_fiber = nullptr;
};

void FinishSwitch(StackContext& from, const StackContext& to) {
  if (__sanitizer_finish_switch_fiber == nullptr) return;
  __sanitizer_finish_switch_fiber(to.asan_frames, &from.stack, &from.stack_bytes);
}

// Returns when `to` switches back.
void Switch(StackContext& from, StackContext& to, bool returns) {
  if (__sanitizer_start_switch_fiber != nullptr) {
    __sanitizer_start_switch_fiber(returns ? &from.asan_frames : nullptr, to.stack, to.stack_bytes);
  }
  if (__tsan_switch_to_fiber != nullptr) {
    from.tsan_fiber = __tsan_get_current_fiber();
    __tsan_switch_to_fiber(to.tsan_fiber, 0);
  }
  SESHAT_CHECK(::swapcontext(&from.registers, &to.registers) == 0);
  FinishSwitch(to, from);
}

}  // namespace

struct Fiber::Contexts {
  void* mapping = nullptr;
  std::size_t mapping_bytes = 0;
  StackContext own;
  StackContext caller;
};

std::unique_ptr<Fiber> Fiber::Create(std::size_t stack_bytes, UniqueFunction<void()> body) {
  auto contexts = std::make_unique<Contexts>();
  contexts->mapping_bytes = kGuardBytes + stack_bytes;
  contexts->mapping = ::mmap(nullptr, contexts->mapping_bytes, PROT_READ | PROT_WRITE,
                             MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK, -1, 0);
  if (contexts->mapping == MAP_FAILED) return nullptr;
  std::unique_ptr<Fiber> fiber(new Fiber(std::move(contexts), std::move(body)));
  if (::mprotect(fiber->contexts_->mapping, kGuardBytes, PROT_NONE) != 0) return nullptr;
  return fiber;
}

Fiber::Fiber(std::unique_ptr<Contexts> contexts, UniqueFunction<void()> body)
    : contexts_(std::move(contexts)), body_(std::move(body)) {
  StackContext& own = contexts_->own;
  SESHAT_CHECK(::getcontext(&own.registers) == 0);
  own.stack = own.registers.uc_stack.ss_sp = static_cast<char*>(contexts_->mapping) + kGuardBytes;
  own.stack_bytes = own.registers.uc_stack.ss_size = contexts_->mapping_bytes - kGuardBytes;
  if (__tsan_create_fiber != nullptr) own.tsan_fiber = __tsan_create_fiber(0);
  const auto address = std::bit_cast<std::uint64_t>(this);  // makecontext passes only integers
  ::makecontext(&own.registers, reinterpret_cast<void (*)()>(&Fiber::Enter), 2,
                static_cast<unsigned int>(address >> 32), static_cast<unsigned int>(address));
}

Fiber::~Fiber() {
  SESHAT_CHECK(!is_suspended_);
  if (__tsan_destroy_fiber != nullptr) __tsan_destroy_fiber(contexts_->own.tsan_fiber);
  ::munmap(contexts_->mapping, contexts_->mapping_bytes);
}

void Fiber::Enter(unsigned int high, unsigned int low) {
  Fiber& fiber = *std::bit_cast<Fiber*>(std::uint64_t{high} << 32 | low);
  FinishSwitch(fiber.contexts_->caller, fiber.contexts_->own);
  fiber.body_();
  fiber.Leave();
}

void Fiber::Resume() {
  is_suspended_ = false;
  Switch(contexts_->caller, contexts_->own, /*returns=*/true);
}

void Fiber::Suspend() {
  is_suspended_ = true;
  Leave();
}

void Fiber::Leave() {
  Switch(contexts_->own, contexts_->caller, /*returns=*/is_suspended_);
}

}  // namespace seshat
