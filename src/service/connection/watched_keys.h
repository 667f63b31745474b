// WatchedKeys: the keys that a connection's next EXEC depends on.
#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/apply/data_command.h"
#include "seshat/base/ids.h"

namespace seshat {

// Threads: owned by its session.
class WatchedKeys {
 public:
  // A shard remembers so many absent keys (absent_keys.cc).
  static constexpr std::size_t kKeysMax = 250'000;

  // A key that is watched already keeps its first revision.
  void Add(int database, std::string_view key, Revision revision) {
    if (has_overflowed()) return;
    if (revisions_.try_emplace({database, std::string(key)}, revision).second) {
      bytes_ += kEntryBytes + key.size();
    }
  }
  void clear() {
    revisions_.clear();
    bytes_ = 0;
  }

  // Lifetime: the keys are views into this.
  std::vector<WatchedKey> List() const {
    std::vector<WatchedKey> keys;
    keys.reserve(size());
    for (const auto& [name, revision] : revisions_) {
      keys.push_back({name.first, name.second, revision});
    }
    return keys;
  }
  // Some keys may be missing, so EXEC must not run.
  bool has_overflowed() const { return size() > kKeysMax; }
  bool empty() const { return revisions_.empty(); }
  std::size_t size() const { return revisions_.size(); }
  std::size_t memory_bytes() const { return bytes_; }

 private:
  static constexpr std::size_t kEntryBytes = 80;

  std::map<std::pair<int, std::string>, Revision> revisions_;
  std::size_t bytes_ = 0;
};

}  // namespace seshat
