// What a blocked client waits for, in a form that can be tested without running its command.
//
// Clients with the same condition on the same key share a queue (wait_queues.h). While the
// condition is not met, none of them can be served, so one test covers the whole queue.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/apply/data_command.h"
#include "seshat/keyspace/keyspace.h"

namespace seshat {

struct WaitCondition {
  std::string row_key = {};  // of the value, with the database as SELECT knows it
  std::string test = {};     // never empty; the bytes are on disk (docs/formats.md)

  // Then only running the command tells whether it has a reply.
  bool IsAlwaysMet() const;
  auto operator<=>(const WaitCondition&) const = default;
};

// Sorted and without duplicates. The command has a reply as soon as one of them is met.
// Pre: `command` is a blocking command in the form in which it waits (MustWait).
std::vector<WaitCondition> WaitConditionsOf(const DataCommand& command);
bool IsMet(Keyspace& rows, const WaitCondition& condition);

// Equal for two commands if, whenever one of them has to wait, the other has to as well. It is
// only compared in memory.
// Pre: as WaitConditionsOf.
std::string WaitSignatureOf(const DataCommand& command);

}  // namespace seshat
