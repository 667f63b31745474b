// The index of blocked clients from kFeatureLevelBounded on: a queue for each condition on a key,
// and a count for each session that has blocked clients.
//
// Queues are doubly linked lists with a row for each member. Joining, leaving and finding the next
// member are a few point reads, whatever the length; nothing iterates over deleted rows.
// Source: docs/formats.md.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/keyspace/keyspace.h"
#include "waiting/wait_conditions.h"

namespace seshat {

// The numbers of the clients that wait for one condition, in order of arrival.
// Threads: owned by its user. Lifetime: must not outlive its arguments.
class WaitQueue {
 public:
  WaitQueue(Keyspace& rows, const WaitCondition& condition);

  // The conditions on a key whose queues are not empty.
  static std::vector<WaitCondition> ConditionsOn(Keyspace& rows, std::string_view row_key);

  std::optional<std::uint64_t> First() const;
  std::optional<std::uint64_t> After(std::uint64_t number) const;  // Pre: it is in the queue
  void Append(std::uint64_t number);                               // Pre: it is not in the queue
  void Erase(std::uint64_t number);                                // Pre: it is in the queue

  // A client that was skipped for its node's absence, as were all before it. It may have left the
  // queue since. WriteAbsentNodes removes the mark.
  std::optional<std::uint64_t> LastSkipped() const;
  void SetLastSkipped(std::uint64_t number);

 private:
  Keyspace& rows_;
  const WaitCondition& condition_;
};

// A node's session that has blocked clients.
struct WaitingSession {
  std::uint64_t node = 0;
  std::uint64_t session = 0;
  std::uint64_t clients = 0;
  std::uint64_t term = 0;  // in which it was last confirmed to be alive
};

std::vector<WaitingSession> ReadWaitingSessions(Keyspace& rows);
// Leaves out those without clients.
void WriteWaitingSessions(Keyspace& rows, const std::vector<WaitingSession>& sessions);
bool HasWaitingSessions(Keyspace& rows);

// The nodes that the leader of the current term does not hear.
void WriteAbsentNodes(Keyspace& rows, const std::vector<std::uint64_t>& nodes);
bool IsAbsent(Keyspace& rows, std::uint64_t node);

}  // namespace seshat
