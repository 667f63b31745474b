// LeadersStage: WAIT or CLUSTER FAILOVER in all shards that it concerns, with a LeaderStage each.
//
// WAIT asks every shard with slots and answers the lowest count. CLUSTER FAILOVER takes over every
// shard in which this node votes. An error in one shard is the reply.
#pragma once

#include <cstddef>
#include <optional>

#include "clients/owned_arguments.h"
#include "routing/stage.h"

namespace seshat {

// Threads: as Stage.
class LeadersStage final : public Stage {
 public:
  // Pre: as for LeaderStage; the route is that of shard 1.
  LeadersStage(const StageSetup& setup, const CommandSpec& spec, Arguments arguments);

  bool IsWrite() const override { return false; }
  MonotonicTime deadline() const override { return kNever; }  // each part has its own
  void OnDeadline() override {}
  void Retry() override {}

 private:
  void Start() override;
  void OnPartDone(Reply reply);

  const StageSetup setup_of_parts_;
  const CommandSpec& spec_;
  const OwnedArguments arguments_;
  std::size_t missing_ = 0;
  std::optional<Reply> worst_;
};

}  // namespace seshat
