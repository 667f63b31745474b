// Unit: the commands of one stage, cut into pieces that each run in one shard.
//
// Once a unit is ordered, no shard may refuse it or roll it back. So it has only commands whose
// outcome in one shard does not depend on another, and whose replies can be bounded beforehand.
// Source: docs/design.md#bundles.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/apply/data_command.h"
#include "seshat/commands/command_spec.h"
#include "seshat/keyspace/replicated_limits.h"

namespace seshat {

namespace v1 {
class GuardedWrite;
}  // namespace v1

// Whether a unit may have this command, wherever its keys are.
bool MayBeBundled(const CommandSpec& spec, Arguments arguments);

using ShardOfSlot = std::function<GroupId(Slot)>;

// The first byte of a piece. The numbers are on disk.
enum class PieceKind : char {
  kWhole = 0,  // a whole command or transaction
  // Of one that is split between shards, or blind. A write then has no budget: it must not fail.
  kFirst = 1,
  kFurther = 2,
  kGuarded = 3,  // not a command, but a GuardedWrite
};

// Threads: owned by its user.
class Unit {
 public:
  // What one shard runs.
  struct Share {
    GroupId shard = {};
    std::string pieces = {};  // each a PieceKind, and a DataCommand with its length
    std::size_t piece_count = 0;
    std::size_t last_command = SIZE_MAX;  // that has a piece in it
    bool grows = false;                   // it needs disk space
  };

  // Appends a DataCommand without an origin. False: it needs the coordinator, and the unit must be
  // discarded.
  bool Add(std::string_view command, const ShardOfSlot& shard_of, const ReplicatedLimits& limits);
  // Makes it a unit that its node has run already. It is blind, because the node has the replies.
  // `weight`: of its Guards. Pre: it is empty.
  void SetGuarded(const std::map<GroupId, v1::GuardedWrite>& writes, std::size_t weight,
                  bool grows);

  // It has run scripts, with the texts that shard 1 had at this ShardState::text_changes.
  void SetTextChanges(std::uint64_t count) { text_changes_ = count; }

  std::optional<std::uint64_t> text_changes() const { return text_changes_; }
  // What parking it costs, counted in small commands.
  std::size_t weight() const { return share_of_piece_.size() + guard_weight_; }
  const std::vector<Share>& shares() const { return shares_; }
  // Whether all its commands reply OK whatever the keys hold, as a plain SET does.
  bool is_blind() const { return is_blind_; }
  // Gives the reply of each command. `replies` has, for each share, the kept replies of its pieces
  // with their lengths; a blind unit needs none. Nothing: they are malformed.
  std::optional<std::vector<Reply>> Merge(std::span<const std::string> replies) const;

 private:
  // How one reply is made.
  struct Recipe {
    Split split = Split::kNone;  // without `is_transaction`: it has one piece
    bool is_transaction = false;
    std::size_t count = 1;  // of its pieces, or of the recipes of a transaction, which follow
  };
  class Merger;

  bool AddTransaction(std::string_view bytes, const ShardOfSlot& shard_of,
                      const ReplicatedLimits& limits);
  // `is_inner`: it is in a transaction that is split.
  bool AddCommand(std::string_view bytes, const DataCommand& command, bool is_inner,
                  const ShardOfSlot& shard_of, const ReplicatedLimits& limits);
  void AddPiece(GroupId shard, std::string_view bytes, bool is_whole, bool grows);

  std::vector<Share> shares_;
  std::vector<Recipe> recipes_;
  std::vector<std::uint16_t> share_of_piece_;
  std::size_t command_count_ = 0;
  std::size_t guard_weight_ = 0;
  std::optional<std::uint64_t> text_changes_;
  bool is_blind_ = true;
  DataCommand decoded_;  // kept for its buffers
};

}  // namespace seshat
