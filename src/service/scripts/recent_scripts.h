// RecentScripts: the scripts of EVAL that EVALSHA finds on this node. Those of SCRIPT LOAD are in
// the state. With one shard its leader keeps them. With more, the client's node does and sends the
// text along, because the next call may go to another leader.
#pragma once

#include <cstddef>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "clients/command_text.h"
#include "seshat/base/mutex.h"
#include "seshat/scripting/script_text.h"

namespace seshat {

// Threads: thread-safe.
class RecentScripts {
 public:
  // The oldest goes when there are too many.
  void Add(const LuaScript& script) SESHAT_EXCLUDES(mutex_) {
    constexpr std::size_t kScriptsMax = 1000;
    const MutexLock lock(mutex_);
    if (by_sha1_.contains(script.sha1)) return;
    by_sha1_.emplace(script.sha1, std::make_shared<const LuaScript>(script));
    oldest_first_.push_back(script.sha1);
    if (oldest_first_.size() <= kScriptsMax) return;
    by_sha1_.erase(oldest_first_.front());
    oldest_first_.pop_front();
  }
  // `sha1` in any letter case. Null: there is none.
  std::shared_ptr<const LuaScript> Find(std::string_view sha1) const SESHAT_EXCLUDES(mutex_) {
    const std::string name = InLowerCase(sha1);
    const MutexLock lock(mutex_);
    const auto found = by_sha1_.find(name);
    return found == by_sha1_.end() ? nullptr : found->second;
  }
  void Clear() SESHAT_EXCLUDES(mutex_) {
    const MutexLock lock(mutex_);
    by_sha1_.clear();
    oldest_first_.clear();
  }
  std::size_t size() const SESHAT_EXCLUDES(mutex_) {
    const MutexLock lock(mutex_);
    return by_sha1_.size();
  }

 private:
  mutable Mutex mutex_;
  std::map<std::string, std::shared_ptr<const LuaScript>> by_sha1_ SESHAT_GUARDED_BY(mutex_);
  std::deque<std::string> oldest_first_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
