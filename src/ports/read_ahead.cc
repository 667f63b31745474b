#include "seshat/ports/read_ahead.h"

#include <algorithm>
#include <new>
#include <utility>
#include <vector>

namespace seshat {
namespace {

constexpr std::size_t kWindowRows = 256;
constexpr std::size_t kSampledMisses = 4;

// Not inlined: a fiber may end on another thread, so the variable's address must not be kept.
[[gnu::noinline]] const DiskWaitHook* ExchangeInnermost(const DiskWaitHook* hook) {
  thread_local const DiskWaitHook* innermost = nullptr;
  return std::exchange(innermost, hook);
}

}  // namespace

bool LoadInParallel(const StateStore& store, std::size_t count,
                    const std::function<bool(std::size_t, ReadTier)>& load) {
  ParallelReader* const reader = store.ReaderIfDiskBound();
  if (reader == nullptr) return false;
  const auto try_load = [&](std::size_t i, ReadTier tier) {
    try {
      return load(i, tier);
    } catch (const std::bad_alloc&) {
      return true;
    }
  };
  if (count == 1) {  // no thread is woken, so a first attempt would save nothing
    bool has_waited = false;
    const DiskWaitHook hook([&](const DiskWait& /*wait*/) { has_waited = true; });
    try_load(0, ReadTier::kSmallRows);
    return has_waited;
  }
  std::vector<std::size_t> missing;
  for (std::size_t i = 0; i < count; ++i) {
    // If most rows are missing, looking for the others first costs more than it saves.
    const bool is_cold = missing.size() >= kSampledMisses && 2 * missing.size() > i;
    if (is_cold || !try_load(i, ReadTier::kSmallRowsInMemory)) missing.push_back(i);
  }
  reader->RunAll(missing.size(),
                 [&](std::size_t i) { try_load(missing[i], ReadTier::kSmallRows); });
  return !missing.empty();
}

DiskWaitHook::DiskWaitHook(std::function<void(const DiskWait&)> on_wait)
    : on_wait_(std::move(on_wait)), outer_(ExchangeInnermost(this)) {}

DiskWaitHook::~DiskWaitHook() {
  ExchangeInnermost(outer_);
}

void DiskWaitHook::Notify(const DiskWait& wait) {
  const DiskWaitHook mask;  // the hooks' own lookups must not call them again
  for (const auto* hook = mask.outer_; hook != nullptr && hook->on_wait_; hook = hook->outer_) {
    hook->on_wait_(wait);
  }
}

RowReadAhead::RowReadAhead(std::size_t count, KeyAt key_at)
    : count_(count),
      key_at_(std::move(key_at)),
      hook_([this](const DiskWait& wait) { OnWait(wait); }) {}

void RowReadAhead::OnWait(const DiskWait& wait) {
  if (position_ < loaded_end_) return;
  loaded_end_ = std::min(count_, position_ + kWindowRows);
  std::vector<std::string> keys;
  for (std::size_t i = position_ + 1; i < loaded_end_; ++i) keys.push_back(key_at_(wait, i));
  LoadInParallel(wait.store, keys.size(), [&](std::size_t i, ReadTier tier) {
    const Result<Lookup> row = wait.store.Get(wait.group, keys[i], tier);
    return !row || row->outcome != Lookup::Outcome::kWouldBlock;
  });
}

}  // namespace seshat
