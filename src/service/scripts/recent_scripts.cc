#include "scripts/recent_scripts.h"

#include <algorithm>

#include "seshat/base/ascii_case.h"
#include "seshat/scripting/script_text.h"

namespace seshat {

void RecentScripts::Add(const LuaScript& script) {
  constexpr std::size_t kScriptsMax = 1000;
  const MutexLock lock(mutex_);
  if (by_sha1_.contains(script.sha1)) return;
  by_sha1_.emplace(script.sha1, std::make_shared<const LuaScript>(script));
  oldest_first_.push_back(script.sha1);
  if (oldest_first_.size() <= kScriptsMax) return;
  by_sha1_.erase(oldest_first_.front());
  oldest_first_.pop_front();
}

std::shared_ptr<const LuaScript> RecentScripts::Find(std::string_view sha1) const {
  std::string name(sha1);
  std::ranges::transform(name, name.begin(), ToLower);
  const MutexLock lock(mutex_);
  const auto found = by_sha1_.find(name);
  return found == by_sha1_.end() ? nullptr : found->second;
}

void RecentScripts::Clear() {
  const MutexLock lock(mutex_);
  by_sha1_.clear();
  oldest_first_.clear();
}

std::size_t RecentScripts::size() const {
  const MutexLock lock(mutex_);
  return by_sha1_.size();
}

}  // namespace seshat
