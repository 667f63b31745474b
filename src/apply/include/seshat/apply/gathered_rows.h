// GatheredRows: the rows of all shards as one source, for one run of commands across shards.
//
// Rows come from this node's replicas where it has any, and are otherwise fetched while the command
// waits. It records what was read, so that the caller can lock it or validate it afterwards. Until
// then the run may see a state that never existed, but each key is consistent with its pages.
// Source: docs/design.md#shards.
#pragma once

#include <bitset>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/apply/guards.h"
#include "seshat/apply/shard_messages.h"
#include "seshat/keyspace/change_table.h"
#include "seshat/keyspace/keyspace.h"

namespace seshat {

using FetchRequests = std::map<GroupId, v1::FetchRequest>;

// How GatheredRows reaches the shards.
// Threads: owned by its user.
class ShardAccess {
 public:
  virtual ~ShardAccess() = default;

  virtual GroupId ShardOf(Slot slot) const = 0;
  // Of this node's replica; null: it has none.
  virtual const ChangeTable* ChangesOf(GroupId shard) const = 0;
  // Waits for the reply. False: there is none. Throws NotInMemory where it may not wait.
  virtual bool Fetch(GroupId shard, const v1::FetchRequest& request, v1::FetchReply& reply) = 0;
};

// Why a run on gathered rows was interrupted.
struct GatheringStop {
  enum class Kind {
    kNeedsLocks,   // on what it has read so far
    kAvoidedSlot,  // see GatheredRows::Avoid
    kShardFailed,  // it does not answer, or does not serve a slot
  };
  Kind kind = Kind::kNeedsLocks;
  GroupId shard = {};
  SlotSet slots = {};  // kAvoidedSlot
};

// Functions that read throw Interrupted after they have set stop(), and what a RowSource throws.
// Threads: owned by its user. Lifetime: must not outlive `store` and `access`.
class GatheredRows final : public RowSource {
 public:
  struct Options {
    ReadTier tier = ReadTier::kAnywhere;
    TransactionId holder = {};
    ShardScopes held = {};  // by `holder`
    // It keeps guards(). A run for which they cannot vouch is interrupted with kNeedsLocks.
    bool is_guarded = false;
  };
  // Trees get numbers of their own here, from 1. A keyspace on top numbers new ones after this.
  static constexpr std::uint64_t kLastTree = std::uint64_t{1} << 40;

  GatheredRows(const StateStore& store, ShardAccess& access, Options options)
      : store_(store), access_(access), options_(std::move(options)) {}

  // --- Before commands run.

  // These keys will probably be read, in this order. Those on other nodes are fetched ahead, one
  // reply at a time.
  void Expect(int database, std::span<const std::string_view> keys);
  // Asks each shard for the first of them. Others may add their roots to the same requests.
  void AskAhead(FetchRequests& requests);
  // Takes the reply to that. False: it is malformed.
  bool Add(GroupId shard, const v1::FetchReply& reply);
  // The revision and the key counts of each shard that is read are added to `applied`.
  // Lifetime: `applied` outlives the last read.
  void Attach(AppliedState& applied);
  void AllowDiskReads() { options_.tier = ReadTier::kAnywhere; }
  // The locks of `held` are confirmed, and the reads under them are valid.
  void Hold(ShardScopes held);
  // From now on these slots interrupt the run.
  void Avoid(const SlotSet& slots) { avoided_ = slots; }

  // --- A run.

  // The latest time that the shard's rows can have been written at; 0: it is not known yet.
  UnixMillis ClockOf(GroupId shard);
  // Before each command that may write.
  void Require(const CommandScope& scope);
  RowData Read(std::string_view row_key) override;
  void Scan(std::string_view first, std::string_view end,
            const std::function<bool(std::string_view, std::string_view)>& visit) override;
  bool MayBlock() const override { return options_.tier != ReadTier::kMemory; }
  // Interrupts a run whose reads are known to be invalid by now, and any that is guarded.
  void CheckReads();
  // Of the pages that were fetched ahead, and are not read yet.
  std::size_t page_bytes() const { return page_bytes_; }

  // --- After it.

  const std::optional<GatheringStop>& stop() const { return stop_; }
  // Whether a key that was read has a TTL, or a field with one.
  bool has_ttls() const { return has_ttls_; }
  const Options& options() const { return options_; }
  const Guards& guards() const { return guards_; }
  GroupId ShardOf(Slot slot) const { return access_.ShardOf(slot); }
  // Calls `visit` with the id and the ReadSet of each shard that was read.
  template <typename Visit>
  void ForEachRead(const Visit& visit) const {
    for (const auto& [id, shard] : shards_) {
      if (!shard.reads.slots.empty()) visit(id, shard.reads);
    }
  }

  // Pages are fetched singly, or a block at a time.
  static constexpr std::uint64_t kBlockPages = 1024;
  struct Block {
    std::size_t misses = 0;
    std::bitset<kBlockPages> absent = {};  // pages that a fetch has not found
  };
  // A tree as its shard has it.
  struct Tree {
    std::string root_key = {};
    std::uint64_t number = 0;
    std::uint64_t last_page = 0;
    std::map<std::uint64_t, Block> blocks = {};
  };
  // Pre: `tree` is from a root that was read here.
  const Tree& TreeOf(std::uint64_t tree) const { return trees_.at(tree - 1); }
  std::string RootOf(const Tree& tree) const { return roots_.at(tree.root_key).row; }
  using VisitPage = std::function<bool(std::uint64_t number, std::string_view page)>;
  // In the order of their numbers, until `visit` returns false.
  void ScanPages(std::uint64_t tree, std::uint64_t first_page, const VisitPage& visit);

 private:
  using Visit = std::function<bool(std::string_view, std::string_view)>;
  struct Shard {
    GroupId id = {};
    const ChangeTable* changes = nullptr;  // null: its rows are fetched
    const SlotSet* held = nullptr;
    std::shared_ptr<const AppliedState> applied = nullptr;  // null: nothing was fetched yet
    std::unique_ptr<StateView> view = nullptr;              // for values of several rows
    ReadSet reads = {};
  };
  struct Root {
    std::string row = {};
    LogIndex since = {};
  };

  // The roots of one shard that are fetched ahead.
  struct ReadAhead {
    void Ask(v1::FetchRequest& request);
    void Take(const v1::FetchReply& reply);

    std::deque<std::string> expected = {};                  // row keys that no reply has had yet
    std::map<std::string, Root, std::less<>> fetched = {};  // of the latest reply
    int first = 0;                                          // of its roots in the latest request
    int end = 0;
  };

  [[noreturn]] void Stop(GatheringStop stop);
  // Interrupts a guarded run, which is about to do what only locks make safe.
  void RequireLocks();
  Shard& ShardAt(GroupId id);
  void Join(Shard& shard, std::shared_ptr<const AppliedState> applied);
  void AddCounts(const AppliedState& of_shard);
  // Records that these slots of one shard are read.
  Shard& Use(SlotRange slots);
  // The slots from `first` on, up to `last`, that are in one shard.
  SlotRange RangeFrom(Slot first, Slot last) const;
  static bool IsHeld(const Shard& shard, SlotRange slots);

  void Guard(std::string_view row_key, std::string_view stored_root);
  std::string ReadRoot(std::string_view row_key);
  std::string ReadMembers(std::string_view row_key);
  std::string ReadPage(std::uint64_t tree, std::uint64_t number);
  // Keeps the root, and returns it with the number that its tree has here.
  const std::string& Keep(std::string_view row_key, std::string row, LogIndex since);
  bool ScanShard(Shard& shard, const std::string& first, const std::string& end,
                 const Visit& visit);

  // Local replicas. Row keys have the database as SELECT knows it.
  const StateView& ViewOf(Shard& shard);
  std::string Stored(Shard& shard, const std::string& stored_key, bool from_view);
  void ScanStored(Shard& shard, std::string_view first, std::string_view end, const Visit& visit);
  static std::string StoredKey(const Shard& shard, std::string_view row_key);
  static std::string StoredPageKey(const Shard& shard, const Tree& tree, std::uint64_t number);

  // Other nodes.
  v1::FetchReply Fetch(Shard& shard, const v1::FetchRequest& request);
  Root FetchRoot(Shard& shard, std::string_view row_key);
  // Adds the pages in [first, end) to pages_. False: only the first of them fit into a reply.
  // Pre: they are in one block.
  bool FetchPages(std::uint64_t tree, std::uint64_t first, std::uint64_t end);
  // Fetches `row_key` with its pages in [first_page, end_page), as they were when `root_key` and
  // the tree `number` (0: none) were read. The reply has one root.
  v1::FetchReply FetchPart(std::string_view row_key, const std::string& root_key,
                           std::uint64_t number, std::uint64_t first_page, std::uint64_t end_page);
  bool Note(Shard& shard, const v1::FetchReply& reply);

  const StateStore& store_;
  ShardAccess& access_;
  Options options_;
  SlotSet avoided_;
  AppliedState* applied_ = nullptr;
  std::optional<GatheringStop> stop_;
  bool has_ttls_ = false;
  Guards guards_;

  std::map<GroupId, Shard> shards_;
  std::map<std::string, Root, std::less<>> roots_;  // of values of several rows
  std::map<GroupId, ReadAhead> ahead_;
  std::vector<Tree> trees_;
  std::map<std::pair<std::uint64_t, std::uint64_t>, std::string> pages_;  // fetched ahead
  std::size_t page_bytes_ = 0;
};

}  // namespace seshat
