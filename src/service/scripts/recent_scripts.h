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

#include "seshat/base/mutex.h"

namespace seshat {

struct LuaScript;

// Threads: thread-safe.
class RecentScripts {
 public:
  // The oldest goes when there are too many.
  void Add(const LuaScript& script) SESHAT_EXCLUDES(mutex_);
  // `sha1` in any letter case. Null: there is none.
  std::shared_ptr<const LuaScript> Find(std::string_view sha1) const SESHAT_EXCLUDES(mutex_);
  void Clear() SESHAT_EXCLUDES(mutex_);
  std::size_t size() const SESHAT_EXCLUDES(mutex_);

 private:
  mutable Mutex mutex_;
  std::map<std::string, std::shared_ptr<const LuaScript>> by_sha1_ SESHAT_GUARDED_BY(mutex_);
  std::deque<std::string> oldest_first_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
