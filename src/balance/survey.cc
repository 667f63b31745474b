#include "survey.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "seshat/v1/balance.pb.h"

namespace seshat {
namespace {

constexpr std::chrono::milliseconds kMillisecond{1};
constexpr std::uint64_t kUptimeMsMax = std::uint64_t{1} << 40;  // fits a Duration

void WriteFigures(const ShardFigures& figures, v1::ShardFigures& message) {
  message.set_group_id(figures.group.value());
  message.set_leader(figures.leader.value());
  message.set_term(figures.term.value());
  message.set_keys(figures.keys);
  message.set_bytes(figures.bytes);
  message.set_load(figures.load);
  message.set_keys_moved(figures.keys_moved);
  message.set_is_shrinking(figures.is_shrinking);
}

ShardFigures ReadFigures(const v1::ShardFigures& message) {
  return {.group = GroupId(message.group_id()),
          .leader = NodeId(message.leader()),
          .term = Term(message.term()),
          .keys = message.keys(),
          .bytes = message.bytes(),
          .load = message.load(),
          .keys_moved = message.keys_moved(),
          .is_shrinking = message.is_shrinking()};
}

constexpr std::size_t kStepsKept = 8;
constexpr std::size_t kFiguresPerBriefing = 32;
// A hand-over that has not happened by then has failed. Writes wait during each attempt, so the
// next one comes much later.
constexpr Duration kHandOverTime = std::chrono::seconds(3);
constexpr Duration kHandOverPause = std::chrono::seconds(15);
// Figures that come sooner after a change may have been measured before it.
constexpr Duration kFiguresDelay = std::chrono::seconds(2);

}  // namespace

std::string EncodeNodeReport(const NodeReport& report) {
  v1::NodeReport message;
  for (const ShardFigures& figures : report.led) WriteFigures(figures, *message.add_led());
  message.set_uptime_ms(static_cast<std::uint64_t>(report.uptime / kMillisecond));
  message.set_log_sync_ms(static_cast<std::uint32_t>(report.log_sync / kMillisecond));
  message.set_is_full(report.is_full);
  message.set_known_term(report.known_term.value());
  message.set_known_version(report.known_version);
  message.set_replicas(report.replicas);
  message.set_count_min(report.count_min);
  std::string bytes(1, kReportMark);
  message.AppendToString(&bytes);
  return bytes;
}

std::optional<NodeReport> DecodeNodeReport(std::string_view bytes) {
  v1::NodeReport message;
  if (!bytes.starts_with(kReportMark) ||
      !message.ParseFromArray(bytes.data() + 1, static_cast<int>(bytes.size() - 1))) {
    return std::nullopt;
  }
  NodeReport report{
      .uptime = std::chrono::milliseconds(std::min(message.uptime_ms(), kUptimeMsMax)),
      .log_sync = std::chrono::milliseconds(message.log_sync_ms()),
      .is_full = message.is_full(),
      .known_term = Term(message.known_term()),
      .known_version = message.known_version(),
      .replicas = message.replicas(),
      .count_min = message.count_min()};
  for (const v1::ShardFigures& each : message.led()) report.led.push_back(ReadFigures(each));
  return report;
}

std::string EncodeBriefing(const Briefing& briefing) {
  v1::Briefing message;
  message.set_term(briefing.term.value());
  message.set_version(briefing.version);
  for (const ShardFigures& figures : briefing.shards) WriteFigures(figures, *message.add_shards());
  for (const auto& [group, to] : briefing.hand_overs) {
    WriteFigures({.group = group, .leader = to}, *message.add_hand_overs());
  }
  for (const std::string& step : briefing.steps) message.add_steps(step);
  return message.SerializeAsString();
}

std::optional<Briefing> DecodeBriefing(const std::string& bytes) {
  v1::Briefing message;
  if (!message.ParseFromString(bytes) || message.term() == 0) return std::nullopt;
  Briefing briefing{.term = Term(message.term()), .version = message.version()};
  for (const v1::ShardFigures& each : message.shards()) {
    briefing.shards.push_back(ReadFigures(each));
  }
  for (const v1::ShardFigures& each : message.hand_overs()) {
    briefing.hand_overs[GroupId(each.group_id())] = NodeId(each.leader());
  }
  briefing.steps.assign(message.steps().begin(), message.steps().end());
  return briefing;
}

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
    if (!is_new && placement.canceled_move != shard.placement.canceled_move) {
      shard.is_changed_by_hand = true;
    } else if (move != nullptr) {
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
    shard.warm_at = now_;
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
      .is_full = report.is_full, .replicas = report.replicas, .count_min = report.count_min};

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
  if (figures.load > ColdLoadMax(options_)) shard.warm_at = now_;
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
  const bool are_figures_fresh = shard.heard_at - shard.changed_at >= kFiguresDelay;
  ShardCondition condition{
      .leader = now_ - shard.heard_at < kSilentAfter ? figures.leader : kNoNode,
      .silence = now_ - shard.heard_at,
      .bytes = figures.bytes,
      .load = figures.load,
      .is_shrinking = figures.is_shrinking || !are_figures_fresh,
      .is_hot = shard.heard_at - shard.cool_at > options_.rest,
      .cold_for = shard.heard_at - shard.warm_at,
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
