// ImportBatch: the commands of one transaction on the target. BatchBuilder decides where one ends.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "checkpoint.h"
#include "command_list.h"
#include "command_spool.h"
#include "seshat/base/slot.h"

namespace seshat {

// A place between two transactions of the source.
struct BatchBoundary {
  std::size_t command_count = 0;  // of the batch before it, without SELECT
  StreamPosition position = {};
};

struct ImportBatch {
  CommandList commands = {};                            // they begin in database 0
  std::map<std::uint64_t, CommandWords> new_keys = {};  // must not exist; by database
  // Set if all commands add to one large key, which an earlier batch has begun.
  std::optional<Slot> only_slot = {};
  std::size_t primary = 0;                      // whose stream it comes from
  std::optional<StreamPosition> position = {};  // of that stream after the commands
  std::vector<BatchBoundary> boundaries = {};   // from its start; none in a snapshot or an AOF
  // Instead of `commands`: one transaction of the source that is too long for one of the target.
  std::shared_ptr<CommandSpool> long_transaction = {};
  std::uint64_t key_count = 0;
  std::uint64_t expired_count = 0;  // keys that were left out
  bool has_groups = false;
  bool may_have_inexact_streams = false;
  bool has_json_commands = false;
};

// Divides a batch into two, between transactions of the source if it has several. Empty if it has
// one command, or one transaction and not `may_cut_transaction`.
std::vector<ImportBatch> HalveBatch(const ImportBatch& batch, bool may_cut_transaction);

// Drains `batch.long_transaction` into batches of the usual size.
void CutLongTransaction(const ImportBatch& batch,
                        const std::function<void(const ImportBatch&)>& take);

// In these, `index` does not count SELECT. Past the last command, the result is empty.
CommandWords CommandOfBatch(const ImportBatch& batch, std::size_t index);
void ReplaceCommandOfBatch(ImportBatch& batch, std::size_t index, const CommandWords& replacement);

// Threads: owned by its user.
class BatchBuilder {
 public:
  using Deliver = std::function<void(ImportBatch)>;

  explicit BatchBuilder(Deliver deliver) : deliver_(std::move(deliver)) {}

  // The batch that the next command goes to.
  ImportBatch& batch() { return batch_; }

  // For the next commands.
  void Select(std::uint64_t database);
  std::uint64_t database() const { return database_; }

  void Add(std::initializer_list<std::string_view> words);
  // A long list of elements becomes several commands.
  void Add(const CommandWords& words);
  // Neighbors share an MSET, which costs the target less than a SET for each.
  // Pre: `if_absent` is always the same, and false after Reach.
  void AddString(std::string key, std::string value, bool if_absent = false);

  // Ends a snapshot or a transaction of the source, and the batch if it is full. After the first
  // call, commands join a batch only at the next one, so no batch has a part of a transaction.
  // Drops the next `position.applied_count` commands.
  void Reach(const StreamPosition& position);
  // Whether the commands come from a replication stream, which ends with a cutover.
  bool is_following() const { return reached_.has_value(); }
  // Forgets the commands since the last Reach.
  void DiscardTransaction() { open_ = {}; }

  bool IsFull() const;
  // Before the first Reach, these end the batch if it is full.
  void AllowCut();
  void AllowCutWithin(std::string_view key);

  // Ends the batch unless it is empty.
  void Flush();

 private:
  struct OpenTransaction {
    CommandSpool commands = {};
    std::uint64_t database = 0;
    std::size_t command_count = 0;  // with those that were dropped
    std::size_t word_count = 0;
    std::size_t bytes = 0;
  };

  void AddWhole(const CommandWords& words);
  void EndTransaction(const StreamPosition& position);
  CommandList& Commands();
  void EndStrings();
  void EnterDatabase(std::uint64_t database);

  const Deliver deliver_;
  ImportBatch batch_;
  std::uint64_t database_ = 0;
  std::uint64_t batch_database_ = 0;
  CommandWords strings_;  // an MSET that is not in the batch yet
  std::size_t string_bytes_ = 0;
  std::optional<StreamPosition> reached_;
  OpenTransaction open_;
  bool began_within_key_ = false;  // and that key has not ended
};

}  // namespace seshat
