// What a connection has queued since MULTI, and the keys that it watches.
#pragma once

#include <atomic>
#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/apply/data_command.h"
#include "seshat/base/ids.h"
#include "seshat/clients/owned_arguments.h"
#include "seshat/commands/command_spec.h"

namespace seshat {

// Threads: owned by its session.
class WatchedKeys {
 public:
  // A shard remembers so many absent keys (absent_keys.cc).
  static constexpr std::size_t kKeysMax = 250'000;

  // `shown_count`: for CLIENT LIST. Lifetime: it outlives this.
  explicit WatchedKeys(std::atomic<std::size_t>& shown_count) : shown_count_(shown_count) {}

  // A key that is watched already keeps its first revision.
  void Add(int database, std::string_view key, Revision revision) {
    if (has_overflowed()) return;
    if (revisions_.try_emplace({database, std::string(key)}, revision).second) {
      bytes_ += kEntryBytes + key.size();
      shown_count_.store(size(), std::memory_order_relaxed);
    }
  }
  void clear() {
    revisions_.clear();
    bytes_ = 0;
    shown_count_.store(0, std::memory_order_relaxed);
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

  std::atomic<std::size_t>& shown_count_;
  std::map<std::pair<int, std::string>, Revision> revisions_;
  std::size_t bytes_ = 0;
};

// A command with its own copy of the arguments.
struct QueuedCommand {
  const CommandSpec* spec = nullptr;
  OwnedArguments arguments;
};

// Threads: owned by the connection's I/O executor.
class MultiState {
 public:
  // The counts are for CLIENT LIST. Lifetime: they outlive this.
  MultiState(std::atomic<int>& shown_count, std::atomic<std::size_t>& watched_count)
      : watched(watched_count), shown_count_(shown_count) {}

  void Begin() {
    is_open_ = true;
    shown_count_.store(0, std::memory_order_relaxed);
  }
  // Returns the reply: QUEUED, or an error that breaks the transaction.
  Reply Queue(const CommandSpec& spec, Arguments arguments, std::size_t bytes_max);
  // A command was refused. If a transaction is open, its EXEC will be refused too.
  void Break() { is_broken_ = is_open_; }
  // Also forgets what was watched.
  void End();

  bool is_open() const { return is_open_; }
  bool is_broken() const { return is_broken_ || watched.has_overflowed(); }
  bool drops_commands() const { return is_broken_; }
  const std::vector<QueuedCommand>& commands() const { return commands_; }
  // Of the arguments of commands(), and of all else that this keeps in memory.
  std::size_t argument_bytes() const { return commands_.empty() ? 0 : bytes_; }
  std::size_t overhead_bytes() const { return overhead_bytes_ + watched.memory_bytes(); }

  WatchedKeys watched;

 private:
  std::atomic<int>& shown_count_;
  bool is_open_ = false;
  bool is_broken_ = false;
  std::vector<QueuedCommand> commands_;
  std::size_t bytes_ = 0;
  std::size_t overhead_bytes_ = 0;
};

}  // namespace seshat
