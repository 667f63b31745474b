// KeyPublisher: writes keys into a target that clients are using. Each key appears whole or not at
// all. Small keys share a transaction, and a large one is built under a temporary name. It needs no
// checkpoint, because each of its transactions can be repeated.
// Source: docs/design.md#restore.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "command_list.h"
#include "import_report.h"
#include "import_target.h"

namespace seshat {

// Commands of a KeyWriter for one key, or for the next piece of a large one.
struct KeyPart {
  std::uint64_t database = 0;
  std::string name = {};
  std::vector<CommandWords> commands = {};
};

struct PublishedKeys {
  std::uint64_t written = 0;
  std::uint64_t kept = 0;  // they existed
  std::uint64_t expired = 0;
};

// Every call throws ImportFailure. Pre: the target has SESHAT.ATOMIC.
// Threads: owned by its user. Lifetime: its arguments outlive it.
class KeyPublisher {
 public:
  KeyPublisher(ImportTarget& target, ImportReport& report, bool replaces);

  // A key is any number of calls to Stage, and then one to Publish or Discard.
  void Stage(const KeyPart& part);
  void Publish(KeyPart last);
  void Discard(const KeyPart& last);
  // Sends the keys that Publish has queued.
  void Flush();

  const PublishedKeys& totals() const { return totals_; }

 private:
  std::string StagingName(const KeyPart& part, std::uint64_t step) const;
  void AddTransaction(const KeyPart& part, bool is_last, CommandList& out) const;
  // Leaves only the error of a transaction whose temporary key is missing, or whose key exists.
  std::vector<Reply> Send(std::uint64_t database, const CommandList& commands);
  void PublishTogether(std::span<const KeyPart> keys);
  void PublishStaged(const KeyPart& last);
  bool Exists(std::uint64_t database, const std::string& name);
  void Count(std::uint64_t database, const std::string& name, bool existed);
  void EndKey();

  ImportTarget& target_;
  ServerClient& client_;
  ImportReport& report_;
  const bool replaces_;
  PublishedKeys totals_;
  bool was_resent_ = false;  // by the last Send

  std::uint64_t key_id_ = 0;
  std::uint64_t staged_parts_ = 0;
  bool keeps_key_ = false;

  std::vector<KeyPart> queued_;  // whole keys of one database
  std::size_t queued_words_ = 0;
  std::size_t queued_bytes_ = 0;
  std::size_t group_keys_max_ = SIZE_MAX;  // of one transaction; a refusal halves it
};

}  // namespace seshat
