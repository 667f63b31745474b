#include "routing/leaders_stage.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "routing/leader_stage.h"

namespace seshat {

LeadersStage::LeadersStage(const StageSetup& setup, const CommandSpec& spec, Arguments arguments)
    : Stage(setup), setup_of_parts_(setup), spec_(spec), arguments_(arguments) {
  AddOpen(spec);
}

void LeadersStage::Start() {
  const RoutingTable& table = *setup_of_parts_.table;
  std::vector<const ShardRoute*> shards;
  for (const ShardRoute& shard : table.shards()) {
    const bool follows = shard.replica.group != nullptr && !shard.replica.group->IsLeader() &&
                         std::ranges::binary_search(shard.replicas, context().options.node);
    const bool has_slots = !table.state().FindShard(shard.id)->slots.empty();
    if (spec_.full_name == "wait" ? has_slots : follows) shards.push_back(&shard);
  }
  if (shards.empty()) shards.push_back(&route());  // which says why there is nothing to take over
  missing_ = shards.size();
  for (const ShardRoute* shard : shards) {
    StageSetup setup = setup_of_parts_;
    setup.route = shard;
    setup.owner = nullptr;
    std::make_shared<LeaderStage>(std::move(setup), spec_, arguments_.view())
        ->Launch([self = shared_from_this(), this](const std::vector<Answer>& replies) {
          OnPartDone(replies.front().Decoded());
        });
  }
}

void LeadersStage::OnPartDone(Reply reply) {
  if (!worst_ || (!worst_->IsError() && (reply.IsError() || reply.integer < worst_->integer))) {
    worst_ = std::move(reply);
  }
  if (--missing_ == 0) SettleAll(*worst_);
}

}  // namespace seshat
