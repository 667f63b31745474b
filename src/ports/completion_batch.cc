#include "seshat/ports/completion_batch.h"

#include <utility>

#include "seshat/base/check.h"
#include "seshat/ports/turn.h"

namespace seshat {
namespace {

thread_local CompletionBatch* current_batch = nullptr;

}  // namespace

CompletionBatch::CompletionBatch(const Clock& clock) : clock_(clock) {
  SESHAT_CHECK(current_batch == nullptr);
  current_batch = this;
}

CompletionBatch::~CompletionBatch() {
  Flush();
  current_batch = nullptr;
}

void CompletionBatch::Add(UniqueFunction<void()> completion) {
  CompletionBatch* const batch = current_batch;
  if (batch == nullptr) return completion();
  const MonotonicTime now = batch->clock_.Now();
  if (batch->completions_.empty()) batch->due_at_ = now + kAgeMax;
  batch->completions_.push_back(std::move(completion));
  if (now >= batch->due_at_) Flush();
}

void CompletionBatch::Flush() {
  if (current_batch == nullptr || current_batch->completions_.empty()) return;
  // What completes meanwhile is part of the turn.
  CompletionBatch* const batch = std::exchange(current_batch, nullptr);
  {
    const Turn turn;
    for (auto& completion : batch->completions_) std::exchange(completion, nullptr)();
  }
  batch->completions_.clear();
  current_batch = batch;
}

}  // namespace seshat
