// GatherMemory: charges a client for what a read gathers from several shards. The size is not known
// beforehand, but a read can be repeated. So an attempt that finds no room is dropped, and the next
// one begins when the client is admitted, with room for twice what that one had gathered.
#pragma once

#include <cstddef>
#include <memory>
#include <utility>

#include "seshat/base/mutex.h"
#include "seshat/resp/memory_account.h"
#include "seshat/routing/stage.h"

namespace seshat {

// Threads: thread-safe, because a call can end while its read runs on the pool.
class GatherMemory {
 public:
  explicit GatherMemory(std::shared_ptr<const ClientRecord> client)
      : client_(std::move(client)), charge_(&client_->memory, MemoryUse::kReads) {}

  // False: the last attempt was refused, and there is no room yet. Pre: that attempt is dropped.
  bool BeginAttempt() SESHAT_EXCLUDES(mutex_);
  // The attempt has gathered `bytes` more. False: it is refused.
  bool Add(std::size_t bytes) SESHAT_EXCLUDES(mutex_);
  // It holds `bytes` in all. As Add, but what it has held at most stays charged.
  bool Set(std::size_t bytes) SESHAT_EXCLUDES(mutex_);
  // Replies of this size outlive the attempt.
  void Keep(std::size_t bytes) SESHAT_EXCLUDES(mutex_);
  // Prepares for another read: only what was kept stays charged, and a refusal is void.
  void EndRead() SESHAT_EXCLUDES(mutex_);
  // What a refused attempt had gathered; 0: it is not refused.
  std::size_t refused_bytes() const SESHAT_EXCLUDES(mutex_);

 private:
  bool AdmitGathered() SESHAT_REQUIRES(mutex_);

  const std::shared_ptr<const ClientRecord> client_;

  mutable Mutex mutex_;
  MemoryCharge charge_ SESHAT_GUARDED_BY(mutex_);  // kept and admitted bytes
  std::size_t kept_bytes_ SESHAT_GUARDED_BY(mutex_) = 0;
  std::size_t admitted_bytes_ SESHAT_GUARDED_BY(mutex_) = 0;
  std::size_t gathered_bytes_ SESHAT_GUARDED_BY(mutex_) = 0;  // by this attempt
  bool is_refused_ SESHAT_GUARDED_BY(mutex_) = false;
};

}  // namespace seshat
