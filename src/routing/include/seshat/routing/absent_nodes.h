// The nodes that this one does not hear, and how a shard's leader tells its shard about them.
//
// An element that is given to a blocked client of a dead node is lost. So before a leader proposes
// a write, it logs which nodes are absent if that has changed, and the shard skips their clients.
// A mistake only delays those clients. Source: docs/design.md#blocked-clients.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <vector>

#include "seshat/base/mutex.h"
#include "seshat/clients/environment.h"
#include "seshat/replica/shard_group.h"

namespace seshat {

// Threads: thread-safe.
class AbsentNodes {
 public:
  explicit AbsentNodes(const Environment& env) : env_(env) {}

  // Changes whenever the list does. It is as of a few milliseconds ago at most, and usually takes
  // no lock. 0: the list has always been empty.
  std::uint64_t Version() SESHAT_EXCLUDES(mutex_);
  // Of that version or a later one. Empty below kFeatureLevelKeptReplies.
  std::vector<NodeId> List() const SESHAT_EXCLUDES(mutex_);

 private:
  const Environment& env_;
  std::atomic<MonotonicTime> valid_until_ = MonotonicTime();
  std::atomic<std::uint64_t> version_ = 0;

  mutable Mutex mutex_;
  std::vector<NodeId> nodes_ SESHAT_GUARDED_BY(mutex_);
};

// What one shard has been told. Threads: thread-safe.
class AbsenceReport {
 public:
  // Proposes the list, if this node leads and the shard has another one. On return it precedes
  // whatever is proposed next.
  void Update(AbsentNodes& absent, ShardGroup& group) SESHAT_EXCLUDES(mutex_);
  // Whether the shard may be skipping clients.
  bool names_nodes() const { return names_nodes_ || *has_failed_; }

 private:
  std::atomic<std::uint64_t> version_ = 0;
  std::atomic<Term> term_ = Term();
  std::atomic<bool> names_nodes_ = false;
  const std::shared_ptr<std::atomic<bool>> has_failed_ = std::make_shared<std::atomic<bool>>();

  Mutex mutex_;  // lists must enter the log in their order
  std::vector<NodeId> nodes_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
