// RoundReads: the keys that an early round of scripts has read. Such a round runs while other
// writes are in flight, and takes effect if they have changed none of these keys. Needs
// kFeatureLevelResilient. Source: docs/design.md#early-rounds.
#pragma once

#include <string>
#include <string_view>

#include "seshat/apply/data_command.h"
#include "seshat/commands/command_spec.h"
#include "seshat/keyspace/keyspace.h"

namespace seshat {

// Threads: owned by its round.
class RoundReads {
 public:
  // `applied` is the stored state that the round reads.
  explicit RoundReads(const AppliedState& applied);

  void AddRow(std::string_view row_key, std::string_view row);
  void AddCommand(const CommandSpec& spec);
  // The round depends on something that cannot be validated.
  void Abandon() { is_abandoned_ = true; }
  bool is_abandoned() const { return is_abandoned_; }
  // Message RoundReads.
  const std::string& encoded() const { return encoded_; }

 private:
  std::string encoded_;
  bool is_abandoned_ = false;
};

// Whether the reply of the command depends on the revisions that the shard gives out.
bool ShowsRevisions(const CommandSpec& spec);

// Whether `finished` is an early round that would have the same results on `rows`, at `now`.
// Throws StoreFailure.
bool AreReadsCurrent(const DataCommand& finished, Keyspace& rows, UnixMillis now);

}  // namespace seshat
