// The two ends of a join: what the node that wants to become a member does, and what the one that
// it asks does.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/base/time.h"
#include "seshat/base/unique_function.h"
#include "seshat/cluster/cluster_records.h"
#include "seshat/cluster/cluster_state.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/executor.h"
#include "seshat/resp/reply.h"
#include "seshat/transport/handshake_policy.h"

namespace seshat {

// How a node without a cluster gets into the one it is told of: it asks one of its members, until
// it is let in or refused for good. Threads: owned by its executor.
class JoinAttempts {
 public:
  // As TcpTransport::AskToJoin, to the member.
  using Ask = std::function<void(std::string request, MonotonicTime deadline,
                                 UniqueFunction<void(Result<std::string>)> done)>;

  // Lifetime: executor and clock outlive it.
  JoinAttempts(std::string address, Ask ask, Executor& executor, const Clock& clock)
      : address_(std::move(address)), ask_(std::move(ask)), executor_(executor), clock_(clock) {}

  // Asks, when it is time to. Nothing until there is an answer; then what a member said.
  // Errors: kFailedPrecondition: refused for good. To be called many times a second.
  Result<std::optional<JoinReply>> Round(const ClusterMember& own);
  // Why it has not worked yet; empty at first.
  const std::string& problem() const { return problem_; }

 private:
  void OnAnswer(const Result<std::string>& answer);

  const std::string address_;
  const Ask ask_;
  Executor& executor_;
  const Clock& clock_;
  MonotonicTime not_before_;        // kNever while a request is in flight
  std::optional<JoinReply> reply_;  // that lets this node in
  std::optional<Error> refusal_;    // for good
  std::string problem_;
  // An answer that arrives after destruction is ignored.
  const std::shared_ptr<JoinAttempts*> self_ = std::make_shared<JoinAttempts*>(this);
};

// What this node answers a stranger that wants to become a member.
//
// Whoever has proven the cluster secret may add itself. Where there is no secret to prove, an
// operator must have added it before. The system group decides, so that any node may be asked.
// Threads: thread-safe; never blocks.
class JoinRequests {
 public:
  using Answer = UniqueFunction<void(std::string)>;
  using Propose =
      std::function<void(std::string command, UniqueFunction<void(Result<Reply>)> done)>;

  // `has_secret`: strangers have proven it. `propose`: to the system group; it may be told to drop
  // `done`, which breaks the call. Lifetime: `cluster` outlives every answer.
  JoinRequests(NodeId self, bool has_secret, const ClusterStateSource& cluster, Propose propose)
      : self_(self), has_secret_(has_secret), cluster_(cluster), propose_(std::move(propose)) {}

  // As TransportOptions::on_join.
  void OnJoin(const PeerHello& from, const std::string& request, Answer answer) const;

 private:
  JoinReply Outcome(const ClusterMember& node, const Result<Reply>& reply) const;

  const NodeId self_;
  const bool has_secret_;
  const ClusterStateSource& cluster_;
  const Propose propose_;
};

}  // namespace seshat
