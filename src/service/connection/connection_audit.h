// ConnectionAudit: pairs the commands that have CommandFlag::kAudited with their replies.
//
// Each request gets one reply, in order, however it is refused, routed or retried. So counting both
// finds the reply, and an ordinary command costs two increments.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <optional>
#include <string>

#include "connection/session.h"
#include "seshat/ports/auditor.h"
#include "seshat/routing/stage.h"

namespace seshat {

// Threads: owned by the connection's I/O executor. Lifetime: `session` outlives it.
class ConnectionAudit {
 public:
  explicit ConnectionAudit(const Session& session) : session_(session) {}

  // Before the next request is admitted.
  void OnCommand(const CommandSpec& spec, Arguments arguments) {
    if (Has(spec.flags, CommandFlag::kAudited)) return ExpectCommand(spec, arguments);
    if (may_have_queued_ && spec.node.runs_queue) ExpectTransaction();
  }
  // The command is admitted, and its stage has not been launched.
  void OnAdmitted() {
    if (!pending_.empty()) RecordStarts();
  }
  // After each request that will get a reply, including one that names no command.
  void OnTaken() { ++requests_; }
  // The next request has to wait, and will come again.
  void OnPostponed();

  void OnReply(const Reply& reply) {
    if (IsAwaited()) Conclude(&reply);
    ++replies_;
  }
  void OnReply(const Stage::Answer& answer) {
    if (IsAwaited()) return OnReply(answer.Decoded());
    ++replies_;
  }
  // Commands in flight get the outcome "unknown". `stage` is null if there is none.
  void OnClosed(const Stage* stage);

 private:
  struct PendingAudit {
    std::uint64_t request = 0;
    AuditEvent event = {};
    std::string object_if_ok = {};
    bool is_queued = false;                 // EXEC reports it, unless it is refused now
    bool is_discarded = false;              // it is queued in a transaction that cannot run
    std::optional<std::size_t> place = {};  // in the reply of EXEC
  };

  bool IsAwaited() const { return !pending_.empty() && pending_.front().request == replies_; }
  PendingAudit& Expect(const CommandSpec& spec, Arguments arguments, int database);
  void ExpectCommand(const CommandSpec& spec, Arguments arguments);
  void ExpectTransaction();
  void RecordStarts() const;
  // `reply` is null if it is unknown.
  void Conclude(const Reply* reply);
  void Record(PendingAudit& pending, const Reply* reply) const;

  const Session& session_;
  std::uint64_t requests_ = 0;
  std::uint64_t replies_ = 0;
  bool may_have_queued_ = false;
  std::list<PendingAudit> pending_;  // unlike a deque, it allocates nothing while it is empty
};

}  // namespace seshat
