#include "seshat/resp/memory_account.h"

#include <algorithm>

namespace seshat {
namespace {

// Clients up to this size share a reserve of half the bound, so they do not queue behind the large.
constexpr std::size_t kMediumClientBytes = 1 << 20;
// Output may exceed twice the clients' share by one reply of the largest default size.
constexpr std::size_t kOutputSlackBytes = 64 << 20;

constexpr std::uint64_t kStalledTicks = 20;
// After a first eviction: more stalled clients are probably queued ahead of the healthy ones.
constexpr std::uint64_t kStalledTicksWhileEvicting = 7;
constexpr std::uint64_t kTurnTicks = 10;
// A turn that cannot be passed on, for want of memory, ends with an eviction.
constexpr std::uint64_t kTurnTicksMax = 100;
constexpr std::uint64_t kTicketTicks = 10;

std::size_t MediumBytesOf(const MemoryUsage& usage) {
  return usage.total() <= kRequestCopies * kMediumClientBytes ? usage.total() : 0;
}

std::size_t SaturatingMinus(std::size_t from, std::size_t bytes) {
  return from - std::min(from, bytes);
}

}  // namespace

void MemoryAccount::SetLimits(std::size_t node_bytes, std::size_t client_bytes) {
  const MutexLock lock(mutex_);
  node_bytes_ = node_bytes;
  share_ = client_bytes;
  bound_ = client_bytes;
  UpdateFull();
}

void MemoryAccount::Tick(std::size_t allocated_bytes) {
  std::vector<std::function<void()>> calls;
  {
    const MutexLock lock(mutex_);
    ++ticks_;
    const std::size_t others = SaturatingMinus(allocated_bytes, usage_.total());
    // Half of what is left: the turn and the reserve come on top of the bound.
    bound_ = std::clamp(SaturatingMinus(node_bytes_, others) / 2, share_ / 4, share_.load());
    UpdateFull();
    for (auto next = waiting_.begin(); next != waiting_.end();) {
      ClientMemory& client = *(next++)->second;
      if (ticks_ - client.asked_at_ > kTicketTicks) StopWaiting(client);
    }
    AgeHolders(calls);
    if (waiting_.empty()) {
      is_evicting_ = false;
      if (!IsFull()) turn_ = nullptr;
      turn_since_ = ticks_;
    } else {
      ExpireTurn();
      for (ClientMemory* victim : ChooseVictims()) {
        is_evicting_ = true;
        MarkEvicted(*victim);
        calls.push_back(victim->close_);
      }
    }
  }
  for (const auto& call : calls) call();
}

MemoryAccount::Statistics MemoryAccount::GetStatistics() const {
  const MutexLock lock(mutex_);
  return {.usage = usage_,
          .bound_bytes = bound_,
          .waiting_clients = waiting_.size(),
          .evicted_clients = evicted_};
}

void MemoryAccount::UpdateFull() {
  spare_.store(SaturatingMinus(bound_ / 2, usage_.total()), std::memory_order_relaxed);
  const bool is_full = usage_.total() >= bound_;
  if (is_full != IsFull()) is_full_.store(is_full, std::memory_order_relaxed);
}

// Even after the writes in flight have ended.
bool MemoryAccount::IsFarOverBound() const {
  return usage_.total() - usage_[MemoryUse::kWrites] >= 2 * bound_;
}

void MemoryAccount::StopWaiting(ClientMemory& client) {
  waiting_.erase(client.ticket_.exchange(0));
}

void MemoryAccount::AssignTurn() {
  if (turn_ != nullptr) return;
  auto next = waiting_.begin();
  if (IsFarOverBound()) {
    // The largest frees most when it finishes.
    next = std::ranges::max_element(waiting_, {},
                                    [](const auto& entry) { return entry.second->usage_.total(); });
  } else if (usage_.total() >= 2 * bound_) {
    return;  // writes in flight will make room
  }
  turn_ = next->second;
  turn_since_ = ticks_;
}

void MemoryAccount::AgeHolders(std::vector<std::function<void()>>& probes) {
  for (ClientMemory* client : holders_) {
    if (client->awaits_probe_) {
      if (client == turn_) ++turn_since_;
      continue;
    }
    ++client->idle_ticks_;
    if (client->WaitsForNode()) {
      client->NoteProgress();
    } else if (client->probe_ && IsFull() && client->usage_.total() > kSmallClientBytes) {
      client->awaits_probe_ = true;
      probes.push_back(client->probe_);
    }
  }
}

void MemoryAccount::ExpireTurn() {
  if (turn_ == nullptr || ticks_ - turn_since_ < kTurnTicks) return;
  if (!IsFarOverBound() || turn_->usage_.total() <= kSmallClientBytes) turn_ = nullptr;
}

std::vector<ClientMemory*> MemoryAccount::ChooseVictims() const {
  const std::uint64_t timeout = is_evicting_ ? kStalledTicksWhileEvicting : kStalledTicks;
  std::vector<ClientMemory*> stalled;
  std::size_t stalled_bytes = 0;
  std::vector<ClientMemory*> victims;
  for (ClientMemory* client : holders_) {
    const std::size_t bytes = client->usage_.total();
    if (client->is_evicted_ || !client->close_ || bytes <= kSmallClientBytes) continue;
    if (client->holds_replies_of_writes_) continue;
    const bool is_stalled = client->idle_ticks_ >= timeout;
    if (client == turn_) {
      const bool is_overdue = ticks_ - turn_since_ >= kTurnTicksMax && !client->WaitsForNode();
      if (is_stalled || is_overdue) victims.push_back(client);
    } else if (is_stalled) {
      stalled.push_back(client);
      stalled_bytes += bytes;
    }
  }
  std::ranges::sort(stalled, std::greater(),
                    [](const ClientMemory* client) { return client->usage_.total(); });
  // Idle clients that hold little together are not why the others wait.
  for (auto next = stalled.begin(); stalled_bytes > bound_ / 4; ++next) {
    victims.push_back(*next);
    stalled_bytes -= (*next)->usage_.total();
  }
  return victims;
}

void MemoryAccount::MarkEvicted(ClientMemory& client) {
  if (!std::exchange(client.is_evicted_, true)) ++evicted_;
}

ClientMemory::~ClientMemory() {
  MemoryAccount& account = *account_;
  const MutexLock lock(account.mutex_);
  account.StopWaiting(*this);
  if (account.turn_ == this) account.turn_ = nullptr;
}

bool ClientMemory::Queue(std::size_t bytes) {
  MemoryAccount& account = *account_;
  const MutexLock lock(account.mutex_);
  const bool has_reserve = account.medium_bytes_ < account.bound_ / 2;
  const std::size_t allowed = has_reserve ? kMediumClientBytes : kSmallClientBytes;
  if (account.IsFull() && usage_.total() + bytes > allowed) {
    if (ticket_ == 0) {
      ticket_ = ++account.last_ticket_;
      account.waiting_.emplace(account.last_ticket_, this);
    }
    asked_at_ = account.ticks_;
    account.AssignTurn();
    if (account.turn_ != this) return false;
  }
  account.StopWaiting(*this);
  return true;
}

void ClientMemory::Change(MemoryUse use, std::size_t from, std::size_t to) {
  MemoryAccount& account = *account_;
  const MutexLock lock(account.mutex_);
  if (usage_.total() == 0) {
    account.holders_.insert(this);
    NoteProgress();
  }
  account.medium_bytes_ -= MediumBytesOf(usage_);
  usage_[use] = usage_[use] - from + to;
  account.usage_[use] = account.usage_[use] - from + to;
  account.medium_bytes_ += MediumBytesOf(usage_);
  account.UpdateFull();
  if (usage_.total() == 0) account.holders_.erase(this);
  if (account.turn_ == this && to < from && usage_.total() <= kSmallClientBytes) {
    account.turn_ = nullptr;
  }
}

bool ClientMemory::WaitsForNode() const {
  return (awaits_reply_ || ticket_ != 0) && usage_[MemoryUse::kOutput] <= kSmallClientBytes;
}

bool ClientMemory::EvictIfOutputOverflows() {
  MemoryAccount& account = *account_;
  if (!account.IsFull()) return false;
  const MutexLock lock(account.mutex_);
  const std::size_t own = usage_[MemoryUse::kOutput];
  const std::size_t all = account.usage_[MemoryUse::kOutput];
  const bool was_admitted = account.turn_ == this || 2 * usage_[MemoryUse::kReads] >= own;
  const bool is_large = own > kSmallClientBytes && 2 * own * account.holders_.size() >= all;
  if (was_admitted || !is_large || all - own < 2 * account.share_ + kOutputSlackBytes) return false;
  account.MarkEvicted(*this);
  return true;
}

void ClientMemory::NoteEviction() {
  MemoryAccount& account = *account_;
  const MutexLock lock(account.mutex_);
  account.MarkEvicted(*this);
}

MemoryUsage ClientMemory::usage() const {
  const MutexLock lock(account_->mutex_);
  return usage_;
}

}  // namespace seshat
