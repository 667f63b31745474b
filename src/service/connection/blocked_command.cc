#include "connection/blocked_command.h"

#include <utility>

namespace seshat {

void BlockedCommand::WaitInShard(const Stage& stage, const WaitingReply& reply, MonotonicTime now) {
  const auto wait = std::make_shared<InShard>(
      InShard{feeds_.BlockedIn(stage.group()), reply.number, stage.answers().back().spec,
              stage.started_at(), now - stage.started_at(), stage.group()});
  wait_ = wait;
  wait->queue->Wait(reply.number,
                    lane_.Bind([this, weak = std::weak_ptr(wait)](const Reply& result) {
                      const std::shared_ptr<InShard> ended = weak.lock();
                      if (ended == nullptr) return;
                      wait_ = {};
                      on_reply_(*ended, result);
                    }));
  feeds_.OnWaiting(stage.group());
  if (!until) until = EndOfWaiting(now, reply.timeout_ms);
  if (*until != kNever) IfStillInShard(*until, [this] { Stop(WaitingEnd::kTimeout); });
}

bool BlockedCommand::EndWaitInStage() {
  if (!std::holds_alternative<Stage*>(wait_)) return false;
  wait_ = {};
  return true;
}

void BlockedCommand::Stop(WaitingEnd why) {
  const auto wait = why == WaitingEnd::kGone ? std::exchange(wait_, {}) : wait_;
  if (const auto* const in_shard = std::get_if<std::shared_ptr<InShard>>(&wait)) {
    (*in_shard)->queue->End((*in_shard)->number, why);
  } else if (std::holds_alternative<Stage*>(wait) && why != WaitingEnd::kGone) {
    std::get<Stage*>(wait)->shared_from_this()->StopWaiting(
        why == WaitingEnd::kTimeout
            ? Reply::NullArray()
            : Reply::Error("UNBLOCKED client unblocked via CLIENT UNBLOCK"));
  }
}

void BlockedCommand::IfStillInShard(MonotonicTime when, UniqueFunction<void()> task) {
  if (!is_in_shard()) return;
  const std::weak_ptr<InShard> weak = std::get<std::shared_ptr<InShard>>(wait_);
  lane_.PushAt(when, [weak, task = std::move(task)]() mutable {
    if (!weak.expired()) task();
  });
}

}  // namespace seshat
