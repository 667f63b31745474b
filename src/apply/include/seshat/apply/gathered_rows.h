// GatheredRows: the rows that the coordinator of a transaction has fetched from its shards.
//
// A command runs on them as on one shard. What it asks for and is not here yet is noted; the
// coordinator locks and fetches that, and runs the command again. A missing key counts as absent
// for the rest of such a run, so that one run finds many of them. Source: docs/design.md#shards.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/apply/data_command.h"
#include "seshat/base/error.h"
#include "seshat/commands/command_table.h"
#include "seshat/keyspace/keyspace.h"
#include "seshat/keyspace/shard_state.h"

namespace seshat {

namespace v1 {
class FetchReply;
class FetchRequest;
class Root;
class ShardWrite;
}  // namespace v1

// Of the rows that a transaction across shards reads, and of those that it writes. They have to
// fit into one message.
inline constexpr std::size_t kTransactionBytesMax = 48 << 20;
Reply TooLargeAcrossShards();

// Whether a root from another node can be stored.
bool IsSoundRoot(const v1::Root& root);
void AddPage(v1::Root& root, std::string_view page_row_key, std::string_view bytes);

// Threads: owned by its user.
class GatheredRows final : public RowSource {
 public:
  using ShardOf = std::function<GroupId(Slot)>;

  // All runs have the same random numbers and the same time: keys may be made up from them.
  explicit GatheredRows(std::uint64_t seed) : seed_(seed) {}
  std::uint64_t seed() const { return seed_; }

  // --- Between runs.

  // What a command names.
  void Want(const DataCommand& command, const CommandTable& table);
  // What has to be locked. It only grows.
  const CommandScope& scope() const { return scope_; }
  // Whether the last run had everything, so that its result counts.
  bool IsComplete() const { return is_complete_; }
  // Adds what is missing to `requests`, which has an element for each shard of scope().
  void AskForMissing(const ShardOf& shard_of, std::map<GroupId, v1::FetchRequest>& requests);
  // Errors: kCorruption; kResourceExhausted past kTransactionBytesMax.
  Status Add(GroupId shard, const v1::FetchReply& reply);
  // The locks were given up: all that is here is missing again.
  void Forget();

  // --- A run.

  // As if one shard had all of it. Its clock is the latest of the first shards' clocks.
  AppliedState Applied() const;
  // Before each command. Like Read and Scan it throws when the run cannot go on.
  void Require(const CommandScope& scope);
  std::string Read(std::string_view row_key) override;
  void Scan(std::string_view first, std::string_view end,
            const std::function<bool(std::string_view, std::string_view)>& visit) override;

  // --- After a complete run.

  // Adds what it has changed in `rows` to `writes`, which has an element for each shard of scope().
  void TakeWrites(Keyspace& rows, const ShardOf& shard_of,
                  std::map<GroupId, v1::ShardWrite>& writes);
  // Of the keys that were fetched, by row key; 0 for those that are absent.
  std::map<std::string, Revision> Revisions() const;

 private:
  struct PageRange {
    std::uint64_t first = 1;
    std::uint64_t end = 1;  // exclusive
  };
  // What was asked for of one root.
  struct Asked {
    std::vector<PageRange> pages = {};  // one for each request, maybe empty
    std::size_t sent = 0;               // so many of them
  };
  using Counts = std::array<std::uint64_t, kDatabaseCount>;

  void Ask(std::string_view root_key, PageRange pages);
  void RequirePages(std::uint64_t tree, PageRange pages);

  const std::uint64_t seed_;
  CommandScope scope_;
  CommandScope locked_;  // scope_, when it was asked for last
  std::map<std::string, Asked, std::less<>> asked_;
  std::map<int, bool> databases_;  // whose values are all needed; true: they were asked for
  bool is_complete_ = false;
  std::size_t guesses_ = 0;  // commands since the run became incomplete

  // Trees are numbered from 1 in the order in which they came.
  std::map<std::string, std::string, std::less<>> rows_;
  std::vector<std::string> root_of_tree_;
  std::size_t bytes_ = 0;
  std::map<GroupId, Counts> key_counts_;
  Revision revision_;
  UnixMillis time_;
  std::size_t fetches_ = 0;
};

}  // namespace seshat
