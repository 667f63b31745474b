// MemoryAccount: the memory that a node holds for its clients, and who may take more.
//
// Below the bound everybody proceeds. At the bound small clients still do, and large ones wait.
// One of them at a time has the turn and may exceed the bound, so that half-received requests
// cannot block each other. Clients that hold memory and make no progress while others wait are
// evicted, the largest first; time for which the node itself did not serve them does not count.
// Everything else that the process allocates lowers the bound (Tick).
#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <unordered_set>
#include <utility>
#include <vector>

#include "seshat/base/mutex.h"

namespace seshat {

class ClientMemory;

enum class MemoryUse {
  kRequests,  // being received or queued; also watched keys and subscriptions
  kWrites,    // on their way through the log: freed without any action of the client
  kReads,     // other commands in flight, with the replies that they have so far
  kOutput,    // replies and messages that the client has not taken
};

// A request is charged this many times: a write is copied for the log, the peers and the applier.
inline constexpr std::size_t kRequestCopies = 4;
// A client that holds no more than this never waits and is never evicted.
inline constexpr std::size_t kSmallClientBytes = 64 << 10;

// Threads: a value type; owned by its user.
class MemoryUsage {
 public:
  std::size_t& operator[](MemoryUse use) { return bytes_[static_cast<std::size_t>(use)]; }
  std::size_t operator[](MemoryUse use) const { return bytes_[static_cast<std::size_t>(use)]; }
  std::size_t total() const { return bytes_[0] + bytes_[1] + bytes_[2] + bytes_[3]; }

 private:
  std::array<std::size_t, 4> bytes_ = {};
};

// Threads: thread-safe.
class MemoryAccount {
 public:
  static constexpr std::chrono::milliseconds kTickInterval{100};

  struct Statistics {
    MemoryUsage usage = {};
    std::size_t bound_bytes = 0;
    std::size_t waiting_clients = 0;
    std::uint64_t evicted_clients = 0;
  };

  // Makes the allocator return free pages if the process is near `node_bytes`.
  using Trim = void (*)(std::uint64_t node_bytes);
  // Each admission calls `trim` first, on the thread that asks.
  explicit MemoryAccount(Trim trim = nullptr) : trim_(trim) {}

  // The node may use `node_bytes`, and `client_bytes` of them for clients. Initially unlimited.
  void SetLimits(std::size_t node_bytes, std::size_t client_bytes) SESHAT_EXCLUDES(mutex_);
  // Call it every kTickInterval with all that the process has allocated. It evicts clients.
  void Tick(std::size_t allocated_bytes) SESHAT_EXCLUDES(mutex_);

  bool IsFull() const { return is_full_.load(std::memory_order_relaxed); }
  // Whether `bytes` fit into the first half of the bound, so that holding them delays nobody.
  bool HasSpare(std::size_t bytes) const { return bytes <= spare_.load(std::memory_order_relaxed); }
  std::size_t client_bytes_max() const { return share_.load(std::memory_order_relaxed); }
  Statistics GetStatistics() const SESHAT_EXCLUDES(mutex_);

 private:
  friend class ClientMemory;
  static constexpr std::size_t kUnlimited = SIZE_MAX / 8;

  void UpdateFull() SESHAT_REQUIRES(mutex_);
  bool IsFarOverBound() const SESHAT_REQUIRES(mutex_);
  void StopWaiting(ClientMemory& client) SESHAT_REQUIRES(mutex_);
  void AssignTurn() SESHAT_REQUIRES(mutex_);
  void AgeHolders(std::vector<std::function<void()>>& probes) SESHAT_REQUIRES(mutex_);
  void ExpireTurn() SESHAT_REQUIRES(mutex_);
  std::vector<ClientMemory*> ChooseVictims() const SESHAT_REQUIRES(mutex_);
  void MarkEvicted(ClientMemory& client) SESHAT_REQUIRES(mutex_);

  const Trim trim_;

  // Written under the mutex.
  std::atomic<std::size_t> node_bytes_{kUnlimited};
  std::atomic<bool> is_full_{false};
  std::atomic<std::size_t> spare_{kUnlimited};
  std::atomic<std::size_t> share_{kUnlimited};

  mutable Mutex mutex_;
  std::size_t bound_ SESHAT_GUARDED_BY(mutex_) = kUnlimited;
  MemoryUsage usage_ SESHAT_GUARDED_BY(mutex_);
  std::size_t medium_bytes_ SESHAT_GUARDED_BY(mutex_) = 0;  // held by medium-sized clients
  std::unordered_set<ClientMemory*> holders_ SESHAT_GUARDED_BY(mutex_);
  std::map<std::uint64_t, ClientMemory*> waiting_ SESHAT_GUARDED_BY(mutex_);  // by ticket
  std::uint64_t last_ticket_ SESHAT_GUARDED_BY(mutex_) = 0;
  ClientMemory* turn_ SESHAT_GUARDED_BY(mutex_) = nullptr;
  std::uint64_t turn_since_ SESHAT_GUARDED_BY(mutex_) = 0;
  std::uint64_t ticks_ SESHAT_GUARDED_BY(mutex_) = 0;
  bool is_evicting_ SESHAT_GUARDED_BY(mutex_) = false;  // since nobody was waiting
  std::uint64_t evicted_ SESHAT_GUARDED_BY(mutex_) = 0;
};

// One client's part of the account.
// Threads: thread-safe.
class ClientMemory {
 public:
  explicit ClientMemory(std::shared_ptr<MemoryAccount> account) : account_(std::move(account)) {}
  ~ClientMemory();
  ClientMemory(const ClientMemory&) = delete;
  ClientMemory& operator=(const ClientMemory&) = delete;

  // `close` disconnects the client, from any thread. Without one it is never evicted.
  // Pre: nothing has been charged yet.
  void OnEviction(std::function<void()> close) { close_ = std::move(close); }
  // `probe` makes the thread that serves the client call NoteServed. Until that call, the client
  // may have taken all its output without the node noticing, so its timeouts stand still.
  // Pre: nothing has been charged yet.
  void OnProbe(std::function<void()> probe) { probe_ = std::move(probe); }
  void NoteServed() { awaits_probe_.store(false, std::memory_order_relaxed); }

  // Whether the client may take `bytes` more now. If not, it keeps its place in the queue as long
  // as it asks again within a few ticks.
  bool Admit(std::size_t bytes) {
    if (account_->trim_ != nullptr) account_->trim_(account_->node_bytes_);
    return (!account_->IsFull() && ticket_.load(std::memory_order_relaxed) == 0) || Queue(bytes);
  }
  // Messages cannot wait for admission. True: there is too much output, this
  // client is among the largest, and the caller must disconnect it now.
  bool EvictIfOutputOverflows();
  // The caller disconnects the client for its use of memory.
  void NoteEviction();

  // The client has sent or taken bytes.
  void NoteProgress() { idle_ticks_.store(0, std::memory_order_relaxed); }
  // The node owes the client a reply, so the client is not to blame for its silence.
  void SetAwaitsReply(bool awaits) { awaits_reply_.store(awaits, std::memory_order_relaxed); }

  // Its output has replies of writes. Evicting it would lose them, so the account does not.
  void SetHoldsRepliesOfWrites(bool holds) {
    holds_replies_of_writes_.store(holds, std::memory_order_relaxed);
  }

  const MemoryAccount& account() const { return *account_; }
  const std::shared_ptr<MemoryAccount>& shared_account() const { return account_; }
  MemoryUsage usage() const;

 private:
  friend class MemoryAccount;
  friend class MemoryCharge;

  bool Queue(std::size_t bytes);
  void Change(MemoryUse use, std::size_t from, std::size_t to);
  bool WaitsForNode() const;

  const std::shared_ptr<MemoryAccount> account_;
  std::function<void()> close_;
  std::function<void()> probe_;
  std::atomic<bool> awaits_probe_{false};
  std::atomic<std::uint64_t> idle_ticks_{0};
  std::atomic<bool> awaits_reply_{false};
  std::atomic<bool> holds_replies_of_writes_{false};
  std::atomic<std::uint64_t> ticket_{0};  // 0: it does not wait

  // Guarded by the account's mutex.
  MemoryUsage usage_;
  std::uint64_t asked_at_ = 0;
  bool is_evicted_ = false;
};

// Bytes that are charged to a client until this is destroyed.
// Threads: owned by its user. Lifetime: must not outlive its client.
class MemoryCharge {
 public:
  // A null `client` is charged nothing.
  MemoryCharge(ClientMemory* client, MemoryUse use) : client_(client), use_(use) {}
  ~MemoryCharge() { Set(0); }
  MemoryCharge(const MemoryCharge&) = delete;
  MemoryCharge& operator=(const MemoryCharge&) = delete;

  // Rounds down, so that ordinary requests touch nothing that threads share.
  void Set(std::size_t bytes) {
    bytes -= bytes % kUnitBytes;
    if (bytes == bytes_ || client_ == nullptr) return;
    client_->Change(use_, std::exchange(bytes_, bytes), bytes);
  }

 private:
  static constexpr std::size_t kUnitBytes = 32 << 10;

  ClientMemory* const client_;
  const MemoryUse use_;
  std::size_t bytes_ = 0;
};

}  // namespace seshat
