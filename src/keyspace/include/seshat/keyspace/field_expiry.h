// FieldExpiry: the TTLs of a hash's fields. They are in the hash's second tree, by time and by
// field, so the fields themselves are stored as in any other hash.
//
// Any number of fields expire in one short step, which moves ValueHead::fields_expired_at past
// them. They stay stored until later steps remove them. Source: docs/design.md#field-ttls.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

#include "seshat/base/time.h"
#include "seshat/keyspace/keyspace.h"
#include "seshat/keyspace/tree.h"

namespace seshat {

// Threads: as its Keyspace. Lifetime: that of the hash's row.
class FieldExpiry {
 public:
  // Pre: `hash` is the row of a hash.
  FieldExpiry(Keyspace& rows, Row& hash) : rows_(rows), hash_(hash) {}

  // These include stored fields that have expired.
  UnixMillis Of(std::string_view field) const;  // 0: it has no TTL
  std::uint64_t CountUpTo(UnixMillis time) const;
  UnixMillis FirstAfter(UnixMillis time) const;  // 0: none. Pre: the hash has field TTLs.
  // Ascending, of the fields without a TTL or with a later one. Its time grows with their number,
  // not with that of the others. Pre: the hash has field TTLs.
  std::vector<std::uint64_t> RanksOfLiveFields(UnixMillis expired_up_to) const;
  // The fields that are due and have not expired yet.
  std::uint64_t CountDue(UnixMillis now) const;
  // Whether all stored fields have expired or are due.
  bool AreAllDue(UnixMillis now) const;

  // The caller gives the key a new revision.
  // 0 removes the TTL. Pre: any other time is later than ValueHead::fields_expired_at.
  void Set(std::string_view field, UnixMillis expires_at);
  // Marks the fields that are due as expired, and removes about `bytes_max` of expired fields, but
  // at least one. Pre: the hash has field TTLs, and !AreAllDue(now).
  void Expire(UnixMillis now, std::size_t bytes_max);
  // For a ClockShift: adds `ms` to the n-th TTL, in an order that this does not change. The caller
  // updates the head. Returns the size of the element; 0: there is none. Pre: it has field TTLs.
  std::size_t Shift(std::uint64_t n, std::int64_t ms);

 private:
  Row& SecondRoot() const;
  Tree Times() const;
  Tree Fields() const;
  // Makes the hash's head agree with the second tree, and removes that if it is empty.
  void UpdateHead(UnixMillis expired_at);

  Keyspace& rows_;
  Row& hash_;
};

}  // namespace seshat
