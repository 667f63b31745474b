// Story: commands of one client whose replies can be foretold, whatever others do.
//
// The model of histories knows strings. Stories go through everything else: each says what its
// replies must be.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "connection.h"
#include "seshat/base/random.h"
#include "seshat/resp/reply.h"

namespace seshat {

// Threads: owned by the simulation's thread.
class Story {
 public:
  virtual ~Story() = default;

  // What the client sends next, over one connection.
  // Pre: the commands before have been answered or given up.
  virtual std::vector<CommandText> NextCommands(Random& random, std::size_t client) = 0;
  virtual bool IsAwaitingReply() const = 0;
  // What is wrong with the next reply, if anything is.
  virtual std::optional<std::string> OnReply(const Reply& reply) = 0;
  // No more replies come: the outcomes are unknown.
  virtual void GiveUp() = 0;
};

// Replies of the cluster, not of the command.
bool SaysUnknown(const Reply& reply);
bool SaysNotApplied(const Reply& reply);
// Shards that have restarted by wrong wall clocks stay apart until an operator corrects them.
bool NeedsOperator(const Reply& reply);
inline bool IsOfCluster(const Reply& reply) {
  return SaysUnknown(reply) || SaysNotApplied(reply);
}

}  // namespace seshat
