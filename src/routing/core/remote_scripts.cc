#include "seshat/routing/remote_scripts.h"

#include <chrono>
#include <optional>

#include "seshat/routing/routing.h"

namespace seshat {
namespace {

constexpr Duration kScriptPollInterval = std::chrono::milliseconds(20);

}  // namespace

void RemoteScripts::OnSent(NodeId node, MonotonicTime sent_at) {
  {
    const MutexLock lock(mutex_);
    const auto [leader, is_new] = leaders_.try_emplace(node);
    leader->second.unanswered.insert(sent_at);
    if (!is_new) return;
  }
  SchedulePoll(node);
}

void RemoteScripts::OnAnswered(NodeId node, MonotonicTime sent_at) {
  const MutexLock lock(mutex_);
  Leader& leader = leaders_.at(node);
  leader.unanswered.extract(sent_at);
  if (leader.unanswered.empty()) SetBusy(leader, nullptr);
}

void RemoteScripts::OnRan(NodeId node) {
  const MutexLock lock(mutex_);
  if (const auto found = leaders_.find(node); found != leaders_.end()) {
    SetBusy(found->second, nullptr);
  }
}

std::shared_ptr<const ScriptStatus> RemoteScripts::FindBusy() const {
  if (busy_count_.load(std::memory_order_relaxed) == 0) return nullptr;
  const MutexLock lock(mutex_);
  for (const auto& [node, leader] : leaders_) {
    if (leader.busy != nullptr) return leader.busy;
  }
  return nullptr;
}

void RemoteScripts::SchedulePoll(NodeId node) {
  routing_.env.ports.background->PostAt(routing_.env.Now() + kScriptPollInterval,
                                        [this, weak = routing_.weak_from_this(), node] {
                                          if (const auto alive = weak.lock()) Poll(node);
                                        });
}

void RemoteScripts::Poll(NodeId node) {
  const Duration threshold = routing_.env.settings.BusyThreshold();
  bool is_overdue = false;
  {
    const MutexLock lock(mutex_);
    Leader& leader = leaders_.at(node);
    if (leader.unanswered.empty()) {
      leaders_.erase(node);
      return;
    }
    leader.is_poll_current = true;
    is_overdue = routing_.env.Now() - *leader.unanswered.begin() >= threshold;
  }
  if (!is_overdue) return OnPolled(node, nullptr);
  routing_.Ask(
      node, {.wants_script = true},
      [this, node, threshold](const std::optional<NodeAnswer>& answer) {
        const bool is_busy = answer && answer->script && answer->script->duration >= threshold;
        OnPolled(node, is_busy ? std::make_shared<ScriptStatus>(*answer->script) : nullptr);
      });
}

void RemoteScripts::OnPolled(NodeId node, std::shared_ptr<const ScriptStatus> busy) {
  {
    const MutexLock lock(mutex_);
    Leader& leader = leaders_.at(node);
    if (leader.is_poll_current) SetBusy(leader, std::move(busy));
  }
  SchedulePoll(node);
}

void RemoteScripts::SetBusy(Leader& leader, std::shared_ptr<const ScriptStatus> busy) {
  if (busy != nullptr) ++busy_count_;
  if (leader.busy != nullptr) --busy_count_;
  leader.busy = std::move(busy);
  leader.is_poll_current = false;
}

}  // namespace seshat
