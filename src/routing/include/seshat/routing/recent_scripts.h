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
#include <utility>

#include "seshat/base/mutex.h"
#include "seshat/base/try.h"
#include "seshat/clients/command_text.h"
#include "seshat/scripting/script_text.h"

namespace seshat {

// Threads: thread-safe.
class RecentScripts {
 public:
  using Script = std::shared_ptr<const LuaScript>;

  // ReadScript, which for a recent script neither computes a SHA-1 nor copies the text.
  Result<Script> Read(std::string_view body) const SESHAT_EXCLUDES(mutex_) {
    if (Script known = FindByBody(body)) return known;
    SESHAT_TRY_ASSIGN(LuaScript script, ReadScript(body));
    return std::make_shared<const LuaScript>(std::move(script));
  }
  // The same, and it is recent from now on. The oldest goes when there are too many.
  Result<Script> Add(std::string_view body) SESHAT_EXCLUDES(mutex_) {
    constexpr std::size_t kScriptsMax = 1000;
    SESHAT_TRY_ASSIGN(Script script, Read(body));
    const MutexLock lock(mutex_);
    if (!by_sha1_.try_emplace(script->sha1, script).second) return script;
    by_body_.emplace(script->body, script);
    oldest_first_.push_back(script);
    if (oldest_first_.size() > kScriptsMax) {
      by_sha1_.erase(oldest_first_.front()->sha1);
      by_body_.erase(oldest_first_.front()->body);
      oldest_first_.pop_front();
    }
    return script;
  }
  // `sha1` in any letter case. Null: there is none.
  Script Find(std::string_view sha1) const SESHAT_EXCLUDES(mutex_) {
    const std::string name = InLowerCase(sha1);
    const MutexLock lock(mutex_);
    const auto found = by_sha1_.find(name);
    return found == by_sha1_.end() ? nullptr : found->second;
  }
  void Clear() SESHAT_EXCLUDES(mutex_) {
    const MutexLock lock(mutex_);
    by_sha1_.clear();
    by_body_.clear();
    oldest_first_.clear();
  }
  std::size_t size() const SESHAT_EXCLUDES(mutex_) {
    const MutexLock lock(mutex_);
    return by_sha1_.size();
  }

 private:
  Script FindByBody(std::string_view body) const SESHAT_EXCLUDES(mutex_) {
    const MutexLock lock(mutex_);
    const auto found = by_body_.find(body);
    return found == by_body_.end() ? nullptr : found->second;
  }

  mutable Mutex mutex_;
  // The keys lie in the scripts.
  std::map<std::string_view, Script> by_sha1_ SESHAT_GUARDED_BY(mutex_);
  std::map<std::string_view, Script> by_body_ SESHAT_GUARDED_BY(mutex_);
  std::deque<Script> oldest_first_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
