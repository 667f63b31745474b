// CommandReplay: turns the commands of an AOF or a replication stream into those for the target.
//
// The source has made them deterministic. Here their expiration times are held, conditions that the
// source has already decided are removed, and what the target would refuse is found before any of
// its transaction is applied.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "command_list.h"
#include "import_batch.h"
#include "key_writer.h"

namespace seshat {

// Which part of the source a stream belongs to.
enum class StreamRole {
  kWhole,
  kFirstPrimary,  // of several in a Redis Cluster
  kOtherPrimary,
};

// Threads: owned by its user. Lifetime: its arguments outlive it.
class CommandReplay {
 public:
  // Times are held, whatever `rules` says.
  CommandReplay(WriteRules rules, StreamRole role, BatchBuilder& out, ImportReport& report);

  void Replay(CommandWords words);
  bool is_in_transaction() const { return is_in_transaction_; }

 private:
  // Each returns whether words_ are to be sent.
  bool Translate(const std::string& name);
  bool Filter(std::string& name);
  bool TranslateSet();
  bool TranslateExpire(std::string_view name);
  bool TranslateFieldExpire(std::string_view name);
  bool TranslateOptions(std::size_t first, bool is_of_fields);
  bool TranslateTrimming(bool is_xadd);
  bool TranslateTransfer(bool is_rename);
  bool TranslateJson(const std::string& name);
  bool TranslateRestore();
  bool TranslateForCluster(const std::string& name);
  bool CheckEffects(const std::string& name);
  bool CheckOptions(const std::string& name);
  bool CheckSizes();

  void Select();
  void NoteInexactStreams();
  // Replaces a time in the unit of an option of SET with the held one, in milliseconds.
  bool Hold(std::string& time, std::string_view unit);
  bool Is(std::size_t index, std::string_view word) const;
  std::optional<std::int64_t> NumberAt(std::size_t index) const;
  void Erase(std::size_t index, std::size_t count);
  // Returns false.
  bool Refuse(std::string_view why);

  WriteRules rules_;
  const StreamRole role_;
  BatchBuilder& out_;
  ImportReport& report_;
  KeyWriter writer_;
  CommandWords words_;
  bool is_in_transaction_ = false;
};

}  // namespace seshat
