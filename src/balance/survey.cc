#include "survey.h"

#include <algorithm>
#include <chrono>
#include <utility>

namespace seshat {
namespace {

constexpr std::size_t kStepsKept = 8;
constexpr std::size_t kFiguresPerBriefing = 32;
// A hand-over that has not happened by then has failed. Writes wait during each attempt, so the
// next one comes much later.
constexpr Duration kHandOverTime = std::chrono::seconds(3);
constexpr Duration kHandOverPause = std::chrono::seconds(15);
// Figures that come sooner after a change may have been measured before it.
constexpr Duration kFiguresDelay = std::chrono::seconds(2);

}  // namespace

Survey::Survey(const BalanceOptions& options, Term term, std::vector<std::string> steps)
    : options_(options), term_(term), steps_(std::move(steps)) {}

void Survey::Observe(std::shared_ptr<const ClusterState> state, MonotonicTime now) {
  // After a pause of this node, the silence was its own and changes may have gone unseen.
  if (state_ == nullptr || now - now_ >= kSilentAfter) {
    state_ = nullptr;
    nodes_.clear();
    shards_.clear();
    began_at_ = now;
  }
  now_ = now;
  if (state == state_) return;
  state_ = std::move(state);
  ObserveChanges();
}

void Survey::ObserveChanges() {
  std::erase_if(nodes_, [&](const auto& node) { return !state_->FindMember(node.first); });
  std::erase_if(shards_, [&](const auto& shard) { return !state_->FindShard(shard.first); });
  for (const ClusterMember& member : state_->members) {
    if (!nodes_.contains(member.id)) nodes_[member.id].heard_at = now_;
  }
  for (const ShardPlacement& placement : state_->shards) {
    const auto [at, is_new] = shards_.try_emplace(placement.group);
    ShardRecord& shard = at->second;
    if (is_new) shard.heard_at = now_;
    const SlotMove* const move = state_->MoveOf(placement.group);
    if (!is_new && move == nullptr && !shard.is_moving && placement == shard.placement) continue;
    if (move != nullptr) {
      shard.is_changed_by_hand = move->reason == kByOperator;
    } else if (placement.wanted != shard.placement.wanted) {
      shard.is_changed_by_hand = placement.reason == kByOperator;
    } else if (!shard.is_moving && now_ - shard.changed_at >= options_.rest &&
               placement.wanted.empty()) {
      shard.is_changed_by_hand = false;  // shard 1 changes with every node that joins
    }
    shard.placement = placement;
    shard.is_moving = move != nullptr;
    shard.changed_at = now_;
    shard.cool_at = now_;
  }
}

Briefing Survey::OnReport(NodeId from, const NodeReport& report) {
  const auto found = nodes_.find(from);
  if (found == nodes_.end()) return {};
  NodeRecord& node = found->second;
  if (now_ - node.heard_at >= kSilentAfter) node.present_since = now_;
  node.present_since = std::max(node.present_since, now_ - report.uptime);
  node.has_reported = true;
  node.heard_at = now_;
  node.condition = {
      .log_sync = report.log_sync, .is_full = report.is_full, .replicas = report.replicas};

  Briefing briefing{.term = term_};
  for (const ShardFigures& figures : report.led) {
    if (figures.leader == from) Take(figures, briefing);
  }
  briefing.version = version_;
  const std::uint64_t known = report.known_term == term_ ? report.known_version : 0;
  if (known < version_) {
    briefing.steps = steps_;
    for (const auto& [group, shard] : shards_) {
      if (shard.version > known) briefing.shards.push_back(shard.figures);
    }
  }
  const auto repeat = [&](GroupId group) {
    const ShardRecord& shard = shards_.at(group);
    // The node may have found the successor of a leader that has fallen silent.
    if (now_ - shard.heard_at >= kFiguresDelay) return;
    if (shard.version > 0 && shard.version <= known) briefing.shards.push_back(shard.figures);
  };
  for (const SlotMove& move : state_->moves) repeat(move.from);
  for (std::size_t i = 0; i < std::min(kFiguresPerBriefing, shards_.size()); ++i) {
    repeat(state_->shards[node.next_shard++ % shards_.size()].group);
  }
  return briefing;
}

void Survey::Take(const ShardFigures& figures, Briefing& briefing) {
  const auto found = shards_.find(figures.group);
  if (found == shards_.end() || figures.term < found->second.figures.term) return;
  ShardRecord& shard = found->second;
  if (figures.leader != shard.figures.leader) {
    shard.lost_by = figures.leader == shard.successor ? kNoNode : shard.figures.leader;
    shard.successor = kNoNode;
    shard.led_since = now_;
    shard.version = ++version_;
  }
  shard.figures = figures;
  shard.heard_at = now_;
  if (figures.load <= options_.split_load) shard.cool_at = now_;
  if (shard.successor != kNoNode && !std::exchange(shard.is_leader_told, true)) {
    briefing.hand_overs[figures.group] = shard.successor;
  }
}

void Survey::OnStep(const BalanceStep& step) {
  if (steps_.size() >= kStepsKept) steps_.erase(steps_.begin());
  steps_.push_back(step.text);
  ++version_;
  if (step.change) return;
  ShardRecord& shard = shards_.at(step.shard);
  shard.successor = step.leader;
  shard.is_leader_told = false;
  shard.ordered_at = now_;
}

bool Survey::IsComplete() const {
  return now_ - began_at_ >= kSilentAfter ||
         std::ranges::all_of(nodes_, [](const auto& node) { return node.second.has_reported; });
}

ClusterCondition Survey::Condition() const {
  ClusterCondition condition;
  for (const auto& [id, node] : nodes_) {
    condition.nodes.emplace_back(node.condition).silence =
        std::max(now_ - node.heard_at, node.has_reported ? Duration::zero() : kSilentAfter);
  }
  for (const auto& [group, shard] : shards_) condition.shards.push_back(ConditionOf(shard));
  return condition;
}

ShardCondition Survey::ConditionOf(const ShardRecord& shard) const {
  const ShardFigures& figures = shard.figures;
  ShardCondition condition{
      .leader = now_ - shard.heard_at < kSilentAfter ? figures.leader : kNoNode,
      .silence = now_ - shard.heard_at,
      .bytes = figures.bytes,
      .load = figures.load,
      .is_shrinking =
          figures.is_shrinking ||
          shard.heard_at -
              shard.changed_at<kFiguresDelay, .is_hot = shard.heard_at - shard.cool_at> options_
                  .rest,
      .unchanged_for = now_ - shard.changed_at,
      .is_held = shard.is_changed_by_hand && now_ - shard.changed_at < options_.rest,
      .led_for = now_ - shard.led_since};
  // If the former leader has been there all along, it had a reason to hand over.
  const auto former = nodes_.find(shard.lost_by);
  condition.is_leader_held = condition.led_for < options_.rest && former != nodes_.end() &&
                             former->second.present_since < shard.led_since &&
                             now_ - former->second.heard_at < kSilentAfter &&
                             std::ranges::binary_search(shard.placement.replicas, shard.lost_by);
  if (shard.successor != kNoNode) {
    if (now_ - shard.ordered_at < kHandOverTime) condition.leader = shard.successor;
    if (now_ - shard.ordered_at < kHandOverPause) condition.is_leader_held = true;
  }
  return condition;
}

}  // namespace seshat
