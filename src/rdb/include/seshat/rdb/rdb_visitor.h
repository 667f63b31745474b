// RdbVisitor: receives the content of an RDB file or a DUMP payload piece by piece, whatever its
// encoding was.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/time.h"

namespace seshat {

// kOther: OnUnsupported follows.
enum class RdbType { kString, kList, kSet, kSortedSet, kHash, kStream, kJson, kOther };

struct RdbKey {
  std::uint64_t database = 0;
  std::string name = {};
  std::optional<UnixMillis> expires_at = {};
};

struct RdbStreamId {
  std::uint64_t ms = 0;
  std::uint64_t sequence = 0;

  auto operator<=>(const RdbStreamId&) const = default;
};

struct RdbConsumer {
  std::string name = {};
  UnixMillis seen_at = {};
  std::optional<UnixMillis> active_at = {};  // when it last got an entry; -1: never; none: unknown
};

struct RdbPending {
  RdbStreamId id = {};
  std::size_t consumer = 0;  // an index into the group's consumers
  UnixMillis delivered_at = {};
  std::int64_t deliveries = 0;
};

// Entries that XNACK has released belong to a consumer with an empty name, as XPENDING shows them.
struct RdbGroup {
  std::string name = {};
  RdbStreamId last_id = {};
  std::int64_t entries_read = -1;  // -1: unknown
  std::vector<RdbConsumer> consumers = {};
  std::vector<RdbPending> pending = {};  // ascending; their entries may have been deleted
};

// What a stream has besides its entries.
struct RdbStream {
  RdbStreamId last_id = {};
  RdbStreamId highest_deleted = {};
  std::uint64_t added_count = 0;
  std::vector<RdbGroup> groups = {};
};

// A key is OnKey, OnType, the calls of that type, and OnKeyEnd. A payload has no OnKey or OnKeyEnd.
// A collection may be empty, and only a stream is checked for duplicates. What a call throws passes
// through the reader. Lifetime: arguments are valid during the call.
class RdbVisitor {
 public:
  virtual ~RdbVisitor() = default;

  virtual void OnAuxiliary(std::string_view /*name*/, std::string_view /*value*/) {}
  virtual void OnLibrary(std::string_view /*code*/) {}
  virtual void OnKey(const RdbKey& /*key*/) {}
  virtual void OnKeyEnd() {}

  virtual void OnType(RdbType /*type*/) {}
  // A string, or the unchecked text of a JSON document, comes in pieces of less than 1 MiB.
  virtual void OnStringPiece(std::string_view /*piece*/) {}
  // Of a list or a set.
  virtual void OnElement(std::string_view /*element*/) {}
  // The score is not NaN.
  virtual void OnMember(std::string_view /*member*/, double /*score*/) {}
  // `expires_at` is zero for a field without a TTL, and never negative.
  virtual void OnField(std::string_view /*field*/, std::string_view /*value*/,
                       UnixMillis /*expires_at*/) {}
  // In ascending order. `fields`: at least one, each with its value.
  virtual void OnEntry(RdbStreamId /*id*/, std::span<const std::string> /*fields*/) {}
  // After the entries.
  virtual void OnStream(const RdbStream& /*stream*/) {}

  // The key holds what Seshat cannot store, such as "the module type vectorset". It was skipped.
  virtual void OnUnsupported(std::string_view /*what*/) {}
  // Bookkeeping of a feature that Seshat lacks was skipped. No key's content depends on it.
  virtual void OnIgnored(std::string_view /*what*/) {}
  // The reader takes this much memory for what it does not pass on, such as a decompressed block.
  // RESTORE limits the sum, so a change of the amounts needs a feature level.
  virtual void OnMemory(std::uint64_t /*bytes*/) {}
};

}  // namespace seshat
