// StageReplies: the large replies of one stage of a session, in a row of their own.
//
// A session's row is copied by every batch that uses it, so it only refers to this one. The size of
// this row is also the room that the stage has used.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "seshat/keyspace/keyspace.h"

namespace seshat {

// Threads: owned by its user. Lifetime: until the rows' batch is taken.
class StageReplies {
 public:
  // `stage` is the number of the stage's first command.
  StageReplies(Keyspace& rows, std::uint64_t session, std::uint64_t stage);

  // The stage that a reference from Add names. Nothing: `kept` is a reply, or empty.
  static std::optional<std::uint64_t> ReferredToBy(std::string_view kept);
  // The size of these rows in all sessions of clients (CLIENT IDEMPOTENCY).
  static std::uint64_t BytesOfClients(Keyspace& rows);

  std::size_t bytes() const { return row_.bytes.size(); }
  // Returns the reference that the session keeps in the place of `reply`.
  std::string Add(std::uint64_t number, std::string_view reply);
  // Pre: it was added. Lifetime: until the next change.
  std::string_view Find(std::uint64_t number) const;
  void Erase();

 private:
  void CountChange(std::size_t old_bytes);

  Keyspace& rows_;
  const std::uint64_t session_;
  const std::uint64_t stage_;
  Row& row_;
};

}  // namespace seshat
