// Stream: what a key has as a stream: entries in the order of their ids, and its consumer groups.
//
// All of it is in one tree, which begins in the key's row; what it is about is the first byte of
// an element's key (StreamPart). Entries come last, so that a new one is at the end of the tree.
// Groups are for consumer_group.h. Source: docs/formats.md.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/transaction.h"
#include "seshat/keyspace/tree.h"
#include "seshat/resp/reply.h"
#include "seshat/resp/request.h"
#include "seshat/types/stream_id.h"

namespace seshat {

// The first byte of a key in a stream's tree. The numbers are on disk.
enum class StreamPart : char {
  kGroups = 1,         // by name
  kConsumers = 2,      // by the group's number and their name
  kConsumerNames = 3,  // by the consumer's number
  kPending = 4,        // by the number of a group, or of a consumer, and the entry's id
  kEntries = 5,        // by id
};

// The elements whose keys begin with the same bytes, as a map of its own: keys are what follows.
// Threads: owned by its user. Lifetime: must not outlive its transaction, nor the key's row.
class StreamElements {
 public:
  // False ends the visit.
  using Visitor = std::function<bool(std::string_view key, std::string_view value)>;

  // `row` may be null: then there are none.
  StreamElements(Transaction& txn, Row* row, StreamPart part, std::string_view prefix = {});

  std::uint64_t Count() const;
  std::uint64_t CountBelow(std::string_view key) const;
  // Whether the values from rank `begin` to `end` - 1 have at least `bytes` together. Reads no more
  // of them than it must. Pre: begin < end <= Count().
  bool HaveBytes(std::uint64_t begin, std::uint64_t end, std::uint64_t bytes) const;
  // Lifetime: until the stream is changed.
  std::optional<std::string_view> Get(std::string_view key) const;
  // From `key`, or where it would be, towards one end. `visit` changes nothing.
  void Visit(std::string_view key, Direction direction, const Visitor& visit) const;

  // Pre: there is a row. What is passed in must not lie in the stream.
  void Set(std::string_view key, std::string_view value);
  bool Erase(std::string_view key);      // true: it was there
  void EraseFirst(std::uint64_t count);  // Pre: count <= Count()

 private:
  Tree tree() const { return {txn_.rows(), DatabaseOf(row_->key), *row_}; }

  Transaction& txn_;
  Row* const row_;
  const std::string prefix_;
};

// What a stream remembers of its past; in its row, before the tree.
struct StreamState {
  StreamId last_id = {};          // no new entry has a lower one
  StreamId highest_deleted = {};  // by XDEL; 0-0: none
  std::uint64_t added_count = 0;  // entries that it ever had
  std::uint64_t last_number = 0;  // groups and consumers are numbered
};

// The same with what there is now. It tells how many entries came before one, unless XDEL has left
// gaps that it cannot know.
struct StreamSummary {
  StreamState state = {};
  std::uint64_t length = 0;
  StreamId first_id = {};  // 0-0: it is empty
  bool is_redis74 = true;  // false: it counts as Redis 7.0 does, which overlooks some gaps

  // Whether an entry from `id` on may have been deleted.
  bool HasGapFrom(StreamId id) const;
  // How many entries the stream had up to `id`, with those that are gone; -1: nobody knows.
  std::int64_t AddedUpTo(StreamId id) const;
};

// Threads: owned by its user. Lifetime: must not outlive its transaction. No other command, and no
// other Stream, changes the key meanwhile.
class Stream {
 public:
  // Throws WRONGTYPE. A key that does not exist is an empty stream.
  Stream(Transaction& txn, std::string_view key);

  bool exists() const { return row_ != nullptr; }
  bool IsRedis74() const { return txn_.IsRedis74(); }
  bool AtLevel(FeatureLevel level) const { return txn_.rows().AtLevel(level); }
  void Create();  // Pre: !exists(). It exists without entries, too

  // See Transaction::Report.
  void Report(std::string_view event) {
    txn_.Report(*row_, {.kind = 't', .name = std::string(event)});
  }

  StreamState state() const;
  void SetState(const StreamState& state);  // Pre: exists()
  StreamSummary Summary() const;

  StreamElements Elements(StreamPart part, std::string_view prefix = {}) const {
    return {txn_, row_, part, prefix};
  }
  std::uint64_t Count() const { return Elements(StreamPart::kEntries).Count(); }
  // The lowest or the highest id of an entry.
  std::optional<StreamId> FindEnd(Direction from) const;
  bool Has(StreamId id) const {
    return Elements(StreamPart::kEntries).Get(BytesOf(id)).has_value();
  }

  // What commands reply: an id with fields and values.
  std::optional<Reply> FindEntry(StreamId id) const;
  // Such replies, from one end of the range; `count` 0: all. The ids are appended to `ids`, if any.
  std::vector<Reply> FindEntries(const StreamIdRange& range, Direction direction,
                                 std::uint64_t count, std::vector<StreamId>* ids = nullptr) const;

  // All of them. `fields`: each with its value. `visit` changes nothing.
  void VisitEntries(const std::function<void(StreamId, Arguments fields)>& visit) const;

  // Pre: exists(); `id` is above state().last_id. `fields`: each with its value.
  void Add(StreamId id, Arguments fields);
  bool Erase(StreamId id);  // true: it was there

 private:
  Transaction& txn_;
  const std::string_view key_;
  Row* row_ = nullptr;  // null: there is no such key
};

}  // namespace seshat
