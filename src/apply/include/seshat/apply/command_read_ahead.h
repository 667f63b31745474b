// Reading ahead for commands: finds the rows that they will need, and loads them in parallel.
//
// The rows of their keys come first. A command on a value with pages is then rehearsed: it runs on
// a scratch keyspace, which reads the same pages as the real run will.
// Source: docs/design.md#reading-ahead.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/ids.h"
#include "seshat/base/slot_set.h"
#include "seshat/commands/command_table.h"
#include "seshat/keyspace/applied_state.h"
#include "seshat/ports/read_ahead.h"
#include "seshat/ports/state_store.h"

namespace seshat {

// The rows of some commands. What is malformed, or not on this node, is skipped. All calls may
// block.
// Threads: owned by its user. Lifetime: must not outlive the bytes of the commands.
class CommandRows {
 public:
  static constexpr std::size_t kCommandsMax = 256;
  using ShardOf = std::function<GroupId(Slot)>;

  CommandRows(const StateStore& store, const CommandTable& table, ShardOf shard_of);
  CommandRows(const StateStore& store, const CommandTable& table, GroupId group);

  void Add(int database, const CommandSpec& spec, Arguments arguments);
  // An encoded DataCommand of any kind.
  void Add(std::string_view encoded);
  // More rows might be evicted before they are used.
  bool IsFull() const;
  // Returns false if all were in memory. Call it once.
  bool Load();

 private:
  struct Replica {
    GroupId id = {};
    std::unique_ptr<StateView> view = nullptr;  // null: this node has none
    AppliedState applied = {};
  };
  struct KeyRow {
    const Replica* replica = nullptr;
    int place = 0;
    std::string_view key = {};
    bool has_other_rows = false;
  };
  struct Rehearsal {
    int database = 0;
    const CommandSpec* spec = nullptr;
    std::vector<std::string_view> arguments = {};
    std::size_t first_key = 0;  // into keys_
    std::size_t key_count = 0;
  };

  const Replica& ReplicaOf(std::string_view key);
  void AddKey(const Replica& replica, int place, std::string_view key);
  std::vector<Rehearsal> PlanRehearsals();
  // False: it needs a row that `tier` does not reach.
  bool Rehearse(const Rehearsal& rehearsal, ReadTier tier) const;

  const StateStore& store_;
  const CommandTable& table_;
  const ShardOf shard_of_;
  std::map<GroupId, Replica> replicas_;
  std::vector<KeyRow> keys_;
  std::vector<Rehearsal> commands_;
};

// A hook for a loop over `count` commands. When one waits for the disk, it loads the rows of that
// command and of a window of the next ones.
// Threads: as DiskWaitHook.
class CommandReadAhead {
 public:
  using AddCommand = std::function<void(CommandRows&, std::size_t)>;

  // `position` is the loop's variable. `add` gets ascending numbers. Without `shard_of`, all keys
  // are in the group of the lookup that has waited.
  CommandReadAhead(const CommandTable& table, const std::size_t& position, std::size_t count,
                   AddCommand add, CommandRows::ShardOf shard_of = {});

  bool has_waited() const { return loaded_end_ > 0; }

 private:
  void OnWait(const DiskWait& wait);

  const CommandTable& table_;
  const std::size_t& position_;
  const std::size_t count_;
  const AddCommand add_;
  const CommandRows::ShardOf shard_of_;
  std::size_t loaded_end_ = 0;
  std::size_t window_ = CommandRows::kCommandsMax / 2;
  const DiskWaitHook hook_;
};

}  // namespace seshat
