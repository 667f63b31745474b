// ConsumerGroup: clients that share the entries of a stream: how far they are, who they are, and
// what each of them has got and not acknowledged yet.
//
// A group and a consumer have numbers, so that long names are stored once. What is pending is
// found by the group and by the consumer. Source: docs/formats.md.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/time.h"
#include "seshat/types/stream.h"

namespace seshat {

// Up to where a group has read.
struct GroupPosition {
  StreamId last_id = {};
  std::int64_t entries_read = -1;  // since the stream began, with those that are gone; -1: unknown
};

struct Consumer {
  std::uint64_t number = 0;
  UnixMillis seen_at = {};    // when it last asked for entries
  UnixMillis active_at = {};  // when it last got one, or kNeverActive
};

inline constexpr UnixMillis kNeverActive{-1};

struct PendingEntry {
  std::uint64_t consumer = 0;
  UnixMillis delivered_at = {};
  std::int64_t deliveries = 1;
};

std::vector<std::string> GroupNames(const Stream& stream);

// For a ClockShift: adds `ms` to the times in the n-th element of a stream's groups. Returns the
// size of the element; 0: there is none.
std::size_t ShiftGroupTimes(Keyspace& rows, Row& stream, std::uint64_t n, std::int64_t ms);

// Threads: owned by its user. Lifetime: must not outlive its stream. No other ConsumerGroup changes
// this one meanwhile.
class ConsumerGroup {
 public:
  ConsumerGroup(Stream& stream, std::string_view name);

  // All but Create, and what only reads, need a group that exists.
  bool exists() const { return number_ != 0; }
  void Create(const GroupPosition& position);  // Pre: the stream exists, and !exists()
  void Destroy();

  const GroupPosition& position() const { return position_; }
  void MoveTo(const GroupPosition& position);

  std::uint64_t ConsumerCount() const { return Consumers().Count(); }
  std::optional<Consumer> FindConsumer(std::string_view name) const;
  std::string_view NameOf(std::uint64_t consumer) const;  // Lifetime: until the stream is changed
  // In the order of their names. `visit` changes nothing.
  void VisitConsumers(const std::function<void(std::string_view name, Consumer)>& visit) const;
  // Notes that the consumer is there now, and creates it if it is new. Returns its number.
  // `is_active`: it has got entries.
  std::uint64_t See(std::string_view name, UnixMillis now, bool is_active);
  // The same for one that is new, without an event. By default it was active when it was seen.
  std::uint64_t AddConsumer(std::string_view name, UnixMillis seen_at,
                            std::optional<UnixMillis> active_at = {});
  // With all that is pending for it. Returns how much that was.
  std::uint64_t DeleteConsumer(std::string_view name);

  // What is pending, `of` the whole group or a consumer.
  std::uint64_t number() const { return number_; }
  std::uint64_t PendingCount(std::uint64_t of) const { return Pending(of).Count(); }
  std::optional<PendingEntry> FindPending(StreamId id) const;
  // From one end of the range until `visit` returns false. It changes nothing.
  void VisitPending(std::uint64_t of, const StreamIdRange& range, Direction direction,
                    const std::function<bool(StreamId, const PendingEntry&)>& visit) const;
  // Also takes the entry away from who had it.
  void SetPending(StreamId id, const PendingEntry& entry);
  bool ErasePending(StreamId id);  // true: it was pending

 private:
  StreamElements Consumers() const;
  StreamElements Pending(std::uint64_t of) const;
  std::uint64_t NextNumber();
  void Store(std::string_view name, const Consumer& consumer);

  Stream& stream_;
  const std::string_view name_;
  std::uint64_t number_ = 0;  // 0: there is no such group
  GroupPosition position_;
};

}  // namespace seshat
