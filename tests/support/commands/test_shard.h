// One shard without a cluster: commands run one after the other over an in-memory store, as a
// leader that is always right would run them. For tests only.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/apply/executor.h"
#include "seshat/base/time.h"
#include "seshat/keyspace/keyspace.h"
#include "seshat/keyspace/replicated_limits.h"
#include "seshat/resp/reply.h"
#include "support/memory_state_store.h"

namespace seshat {

inline constexpr GroupId kTestGroup = kFirstDataGroup;

// Threads: owned by its test.
class TestShard {
 public:
  TestShard();

  // Runs a command as a client's, from look-up to reply: reads when nothing is in flight, and
  // writes in an entry and a batch of their own. Errors between layers fail the test.
  Reply Run(const std::vector<std::string>& arguments);
  // The same, over a line as a person types it: words, or "quoted \x00 text".
  Reply RunLine(std::string_view line);

  // Removes what is due, as the expiry events of a leader do. Returns how many keys went.
  std::int64_t ExpireDue();

  // Removes all garbage, as the steps of a leader do. Returns how many it took.
  int CollectAllGarbage();

  // Runs one command of a log entry (data_command.h).
  Reply Apply(std::string_view command);

  UnixMillis now{1'000'000};
  int database = 0;
  ReplicatedLimits limits;
  FeatureLevel level =
      kFeatureLevelMax;  // of the next entries; it can only rise once one is applied
  std::uint64_t command_bytes_max = std::uint64_t{1} << 30;
  std::vector<ServedClient> served;  // all that were
  std::uint64_t term = 1;            // the leader's

  MemoryStateStore& store() { return store_; }
  const AppliedState& applied() const { return keyspace_.applied(); }
  // The earliest expiry that the last write added.
  std::optional<UnixMillis> earliest_expiry() const { return earliest_expiry_; }

  // Empty, or what is wrong with the stored state: the key count, the expiry index, a revision
  // from the future.
  std::string Inconsistency() const;

 private:
  std::optional<UnixMillis> Flush();

  MemoryStateStore store_;
  const std::unique_ptr<RowSource> source_;
  Keyspace keyspace_;
  ReadHints hints_;
  std::uint64_t index_ = 0;
  std::uint64_t reads_ = 0;
  std::optional<UnixMillis> earliest_expiry_;
};

// Empty, or what is wrong with a group's rows.
std::string InconsistencyOf(const MemoryStateStore::Rows& rows);

std::vector<std::string> SplitLine(std::string_view line);

// A reply as text: one value a line, elements indented below their count.
std::string ToText(const Reply& reply);

}  // namespace seshat
