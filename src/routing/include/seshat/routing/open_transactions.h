// OpenTransactions: the transactions across shards that this node coordinates now. Leaders ask
// whether one is among them before they end it themselves.
#pragma once

#include <cstdint>
#include <set>
#include <string>

#include "seshat/base/check.h"
#include "seshat/base/mutex.h"
#include "seshat/keyspace/shard_state.h"

namespace seshat {

// There is at most one for each client and each move of slots, a batch, and a few bundles.
// Threads: thread-safe.
class OpenTransactions {
 public:
  OpenTransactions(NodeId node, std::uint64_t session) : node_(node), session_(session) {}

  TransactionId Begin(GroupId home, Term term) SESHAT_EXCLUDES(mutex_) {
    const MutexLock lock(mutex_);
    const TransactionId id{node_, session_, ++last_number_, home, term};
    names_.insert(NameOf(id));
    return id;
  }
  // For a bundle, whose id has the session and a number of its lane.
  void Add(const TransactionId& id) SESHAT_EXCLUDES(mutex_) {
    SESHAT_CHECK(id.session != session_);
    const MutexLock lock(mutex_);
    names_.insert(NameOf(id));
  }
  void End(const TransactionId& id) SESHAT_EXCLUDES(mutex_) {
    const MutexLock lock(mutex_);
    names_.erase(NameOf(id));
  }
  bool Has(const std::string& name) const SESHAT_EXCLUDES(mutex_) {
    const MutexLock lock(mutex_);
    return names_.contains(name);
  }
  // As nodes ask each other about it.
  static std::string NameOf(const TransactionId& id) { return DecisionRowKey(id); }

 private:
  const NodeId node_;
  const std::uint64_t session_;

  mutable Mutex mutex_;
  std::uint64_t last_number_ SESHAT_GUARDED_BY(mutex_) = 0;
  std::set<std::string> names_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
