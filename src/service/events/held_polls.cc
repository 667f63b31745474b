#include "events/held_polls.h"

#include <chrono>
#include <cstddef>
#include <utility>
#include <vector>

namespace seshat {
namespace {

// An answer without news tells the asker that this node lives, and who leads.
constexpr Duration kPollHoldTime = std::chrono::milliseconds(600);
constexpr std::size_t kEventPageBytes = 1 << 20;

}  // namespace

void HeldPolls::Add(NodeId from, const EventPoll& poll, MonotonicTime now, Send send) {
  const MonotonicTime until = poll.next_interest > poll.interest ? now : now + kPollHoldTime;
  Held earlier;
  {
    MutexLock lock(mutex_);
    earlier = std::exchange(held_[from], Held{poll, until, std::move(send)});
  }
  if (earlier.send) earlier.send("");
}

void HeldPolls::Answer(const GroupReplica& replica, MonotonicTime now) {
  const bool has_replica = replica.info != nullptr;
  std::vector<std::pair<Held, EventPage>> due;
  {
    MutexLock lock(mutex_);
    for (auto next = held_.begin(); next != held_.end();) {
      Held& held = next->second;
      EventPage page;
      if (has_replica) page = replica.info->events.Read(held.poll.after, kEventPageBytes);
      if (has_replica && now < held.until && !HasNews(page, held.poll)) {
        held.poll.after = page.through;
        ++next;
        continue;
      }
      due.emplace_back(std::move(held), std::move(page));
      next = held_.erase(next);
    }
  }
  for (auto& [held, page] : due) {
    held.send(has_replica ? EncodePage(page, held.poll, replica.group->Leader()) : "");
  }
}

bool HeldPolls::empty() const {
  MutexLock lock(mutex_);
  return held_.empty();
}

}  // namespace seshat
