// How whoever proposed a command learns what became of it.
#pragma once

#include <memory>
#include <string>
#include <utility>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/unique_function.h"
#include "seshat/raft/state_machine.h"
#include "seshat/resp/reply.h"

namespace seshat {

// The waiter that both state machines answer: every waiter of a proposal to a group of ours is one.
// Exactly one of OnReply, OnNotApplied, OnOutcomeUnknown is called, once.
// Threads: as ProposalWaiter; OnReply on the group's apply executor.
class CommandWaiter : public ProposalWaiter {
 public:
  // The command was applied; `reply` is its result, which may be an error reply.
  virtual void OnReply(Reply reply) = 0;
  // Before OnReply: with this command, its stage has used its share of work.
  virtual void OnShareUsed() {}
};

// What became of one proposed command. Source: docs/design.md#retries.
struct CommandOutcome {
  enum class Kind {
    kPending,
    kApplied,         // `reply` is the result
    kNotApplied,      // it never will be; `leader` may know better. Safe to retry.
    kOutcomeUnknown,  // it may or may not be, now or later. Retried only with deduplication.
  };
  Kind kind = Kind::kPending;
  Reply reply = {};
  Error error{ErrorCode::kCancelled, ""};
  NodeId leader = kNoNode;
  std::string script_calls = {};  // with kApplied: what its scripts have called, encoded
  bool has_used_share = false;    // with kApplied: its stage has, of work or of time

  static CommandOutcome Applied(Reply reply) {
    return {.kind = Kind::kApplied, .reply = std::move(reply)};
  }
  static CommandOutcome NotApplied(Error why, NodeId leader) {
    return {.kind = Kind::kNotApplied, .error = std::move(why), .leader = leader};
  }
  static CommandOutcome Unknown(Error why) {
    return {.kind = Kind::kOutcomeUnknown, .error = std::move(why)};
  }
};

// A waiter that calls `done` with the outcome, on the thread that brings it.
std::unique_ptr<CommandWaiter> MakeCommandWaiter(UniqueFunction<void(CommandOutcome)> done);

}  // namespace seshat
