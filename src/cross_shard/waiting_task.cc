#include "seshat/cross_shard/waiting_task.h"

#include <utility>

#include "seshat/base/check.h"
#include "seshat/ports/read_ahead.h"

namespace seshat {
namespace {

constexpr std::size_t kScriptStackBytes = 8 << 20;  // as a thread has
constexpr std::size_t kCommandStackBytes = 512 << 10;

// Fibers end in any order, so none may leave its hooks on the thread, or reach those of another.
void ResumeWithOwnHooks(Fiber& fiber) {
  const DiskWaitHook restores_thread_hooks;
  fiber.Resume();
}

}  // namespace

Future<CallStatus> WaitingTask::Run(const ShardCalls& calls, const Options& options, Body body) {
  Future<CallStatus> result;
  const auto task = std::make_shared<WaitingTask>(calls, options, std::move(body),
                                                  calls.lane().Bind(PromiseOf(result)));
  task->executor_.Post([task] { task->Begin(); });
  return result;
}

WaitingTask::WaitingTask(ShardCalls calls, const Options& options, Body body,
                         UniqueFunction<void(CallStatus)> done)
    : calls_(std::move(calls)),
      options_(options),
      executor_(options.runs_scripts ? calls_.env().scripts : calls_.env().NextReader()),
      body_(std::move(body)),
      done_(std::move(done)) {}

WaitingTask::~WaitingTask() {
  is_cancelled_ = true;
  if (fiber_ != nullptr && fiber_->is_suspended()) ResumeWithOwnHooks(*fiber_);
}

void WaitingTask::Begin() {
  if (!options_.may_wait) return done_(body_(*this));
  fiber_ = Fiber::Create(options_.runs_scripts ? kScriptStackBytes : kCommandStackBytes, [this] {
    const DiskWaitHook outermost;
    result_ = body_(*this);
  });
  if (fiber_ != nullptr) return Continue();
  done_(CallUnavailable(Error(ErrorCode::kResourceExhausted, "no memory for a stack")));
}

void WaitingTask::Continue() {
  ResumeWithOwnHooks(*fiber_);
  if (!fiber_->is_suspended()) return done_(std::move(result_));
  if (options_.runs_scripts) calls_.env().scripts.Hold();
  calls_.lane().Push([self = shared_from_this()] {
    std::exchange(self->call_, nullptr)([self] {
      const auto go_on = [self] { self->Continue(); };
      self->options_.runs_scripts ? self->calls_.env().scripts.Release(go_on)
                                  : self->executor_.Post(go_on);
    });
  });
}

void WaitingTask::Suspend(UniqueFunction<void(Resume)> call) {
  SESHAT_CHECK(options_.may_wait);
  call_ = std::move(call);
  const DiskWaitHook restores_body_hooks;
  if (!is_cancelled_) fiber_->Suspend();
}

}  // namespace seshat
