// ImportTarget: applies each batch to the target exactly once.
//
// A batch is one transaction that watches the checkpoint and changes it. So the checkpoint tells
// whether a transaction without a reply was applied, and of two attempts, or of two importers, only
// one can succeed. Unlike CLIENT IDEMPOTENCY, this also holds for an importer that was restarted.
// With SESHAT.ATOMIC, a transaction that was applied had no error, so its replies may be lost.
// A Seshat that holds expiry recognizes the importer by the watched key, and refuses other writers.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "checkpoint.h"
#include "import_batch.h"
#include "import_failure.h"
#include "import_report.h"
#include "server_client.h"
#include "seshat/base/size_limits.h"

namespace seshat {

// What the target could take when the import began. Threads: immutable.
struct TargetFacts {
  std::uint64_t database_count = 16;
  std::size_t key_bytes_max = kDefaultKeyBytesMax;
  std::size_t value_bytes_max = kDefaultValueBytesMax;
  std::set<std::string> commands = {};  // in lower case; empty if the target does not tell
  std::map<std::string, std::string> libraries = {};

  // What the RDB reader may hold. A compact block has many elements.
  std::size_t BlockBytesMax() const { return value_bytes_max + (std::size_t{64} << 20); }
  bool Has(const std::string& command) const {
    return commands.empty() || commands.contains(command);
  }
};

// Thrown when another importer has changed the checkpoint. Nothing of the batch was applied.
struct TakenOver {};

// Every call throws ImportFailure. Threads: owned by its user.
class ImportTarget {
 public:
  ImportTarget(std::vector<RedisEndpoint> nodes, Duration patience, ImportReport& report);

  ServerClient& client() { return client_; }
  TargetFacts ReadFacts();
  // Those of `names` that exist.
  CommandWords Existing(std::uint64_t database, const CommandWords& names);

  // From now on batches carry their own conditions, for SESHAT.ATOMIC NX, and their new keys are
  // not looked up.
  void EnableConditions() { has_conditions_ = true; }
  // Fails unless this user may send `words`, a command that every import or replay needs.
  void Require(std::initializer_list<std::string_view> words);

  // Reads the checkpoint. The next transaction needs it to be unchanged.
  const std::optional<ImportCheckpoint>& Load();
  // As it was loaded or last committed.
  const std::optional<ImportCheckpoint>& checkpoint() const { return checkpoint_; }

  // These throw TakenOver. Store makes this run the checkpoint's owner; the others need that.
  void Store(ImportCheckpoint checkpoint, const CommandList& commands = {});
  // Takes several transactions for a batch that is too large for one.
  void Commit(const ImportBatch& batch);
  void CheckOwnership();
  void RemoveCheckpoint();

 private:
  // Nothing of the transaction was applied, or will be.
  struct Refusal : ImportFailure {
    bool is_of_size = false;
    bool is_of_condition = false;
    std::optional<std::size_t> failed_command = {};  // see CommandOfBatch
  };

  // As Transact, but skips the commands whose failure the cutover repairs.
  void TransactSkippingJson(ImportBatch batch, const ImportCheckpoint& next);
  // Without `next`, it removes the checkpoint. Throws Refusal.
  void Transact(const ImportBatch& batch, std::optional<ImportCheckpoint> next);
  // The replies of EXEC; none if an earlier attempt was applied.
  std::optional<Reply> Attempt(ServerLink& link, const ImportBatch& batch, const std::string& guard,
                               const std::string& next);
  void Queue(ServerLink& link, const ImportBatch& batch);
  static Refusal RefusalOf(const ServerLink& link, const ImportBatch& batch,
                           std::string_view error);
  Reply QueueAndDiscard(std::initializer_list<std::string_view> words);
  bool HasOnlyCopiedKeys(ServerLink& link, std::uint64_t database);
  void FailIfAnyExists(ServerLink& link, const ImportBatch& batch);
  const std::string& GuardIn(Slot slot);

  ImportReport& report_;
  ServerClient client_;
  const std::uint64_t owner_;
  std::uint64_t sequence_ = 0;
  std::optional<ImportCheckpoint> checkpoint_;
  std::map<std::uint64_t, std::int64_t> copied_;  // new keys, by database
  bool has_other_keys_ = false;
  bool has_conditions_ = false;
  bool is_in_doubt_ = false;  // an EXEC has had no reply, and may yet be applied
  int queuing_breaks_ = 0;    // connections in a row that broke on the batch's commands
  std::string stored_;        // the checkpoint's text in the target; empty: none
  std::string slot_guard_;    // the last result of GuardIn
  std::string left_guard_;    // one of those that is still in the target
};

}  // namespace seshat
