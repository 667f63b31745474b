#include "survey.h"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <utility>

#include "limit_finder.h"
#include "load_rules.h"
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

// Figures from a peer must not upset the arithmetic.
double SaneFigure(double figure) {
  return std::isfinite(figure) ? std::clamp(figure, 0.0, 1e12) : 0;
}

void WriteCpu(const CpuUse& cpu, v1::NodeCpu& message) {
  message.set_of_quota(cpu.of_quota);
  message.set_of_thread(cpu.of_thread);
  message.set_thread(cpu.thread);
}

CpuUse ReadCpu(const v1::NodeCpu& message) {
  return {.of_quota = std::min(1.0, SaneFigure(message.of_quota())),
          .of_thread = std::min(1.0, SaneFigure(message.of_thread())),
          .thread = message.thread()};
}

Slot ReadSlot(std::uint32_t number) {
  return Slot(static_cast<Slot::Value>(number % kSlotCount));
}

void WriteLoad(const NodeLoad& load, v1::NodeLoad& message) {
  WriteCpu(load.cpu, *message.mutable_cpu());
  message.set_disk_bytes(load.disk_bytes);
  for (const auto& [group, traffic] : load.traffic) {
    v1::ShardRates& rates = *message.add_traffic();
    rates.set_group_id(group.value());
    rates.set_commands(traffic.commands);
    rates.set_bundled(traffic.bundled);
    rates.set_pipelined(traffic.pipelined);
    rates.set_spanning(traffic.spanning);
    rates.set_keyless(traffic.keyless);
    for (const auto& [slot, rate] : traffic.by_slot) {
      rates.add_slots(slot.value());
      rates.add_slot_commands(rate);
    }
  }
}

NodeLoad ReadLoad(const v1::NodeLoad& message) {
  NodeLoad load{.cpu = ReadCpu(message.cpu()), .disk_bytes = message.disk_bytes()};
  for (const v1::ShardRates& rates : message.traffic()) {
    ShardTraffic& traffic = load.traffic[GroupId(rates.group_id())];
    traffic = {.commands = SaneFigure(rates.commands()),
               .bundled = SaneFigure(rates.bundled()),
               .pipelined = SaneFigure(rates.pipelined()),
               .spanning = SaneFigure(rates.spanning()),
               .keyless = SaneFigure(rates.keyless())};
    for (int i = 0; i < std::min(rates.slots_size(), rates.slot_commands_size()); ++i) {
      traffic.by_slot[ReadSlot(rates.slots(i))] = SaneFigure(rates.slot_commands(i));
    }
  }
  return load;
}

void WriteSummary(const LoadSummary& load, v1::LoadSummary& message) {
  for (const auto& [node, cpu] : load.cpu) {
    v1::NodeCpu& row = *message.add_nodes();
    row.set_node_id(node.value());
    WriteCpu(cpu, row);
  }
  const ClusterLimit& limit = load.limit;
  message.set_kind(limit.kind);
  message.set_summary(limit.summary);
  message.set_advice(limit.advice);
  message.set_more_nodes_help(limit.more_nodes_help);
  message.set_cluster_mode_helps(limit.cluster_mode_helps);
  if (limit.busy_slot) message.set_busy_slot(limit.busy_slot->value());
  message.set_spanning_percent(limit.spanning_percent);
}

LoadSummary ReadSummary(const v1::LoadSummary& message) {
  LoadSummary load{.limit = {.kind = message.kind(),
                             .summary = message.summary(),
                             .advice = message.advice(),
                             .more_nodes_help = message.more_nodes_help(),
                             .cluster_mode_helps = message.cluster_mode_helps(),
                             .spanning_percent = message.spanning_percent()}};
  if (message.has_busy_slot()) load.limit.busy_slot = ReadSlot(message.busy_slot());
  for (const v1::NodeCpu& row : message.nodes()) load.cpu[NodeId(row.node_id())] = ReadCpu(row);
  return load;
}

bool IsForAllNodes(const std::string& reason) {
  return reason.starts_with(kForAllNodes);
}

constexpr Duration kAddUpInterval = std::chrono::seconds(1);
// Between two moves of a spreading, a new shard may have to elect its leader.
constexpr Duration kSpreadingPauseMax = std::chrono::seconds(30);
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
  message.set_is_behind(report.is_behind);
  message.set_known_term(report.known_term.value());
  message.set_known_version(report.known_version);
  message.set_replicas(report.replicas);
  message.set_count_min(report.count_min);
  if (report.load) WriteLoad(*report.load, *message.mutable_load());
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
      .is_behind = message.is_behind(),
      .known_term = Term(message.known_term()),
      .known_version = message.known_version(),
      .replicas = message.replicas(),
      .count_min = message.count_min()};
  for (const v1::ShardFigures& each : message.led()) report.led.push_back(ReadFigures(each));
  if (message.has_load()) report.load = ReadLoad(message.load());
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
  if (briefing.load) WriteSummary(*briefing.load, *message.mutable_load());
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
  if (message.has_load()) briefing.load = ReadSummary(message.load());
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
  if (std::ranges::any_of(state->moves, IsForAllNodes, &SlotMove::reason)) spread_at_ = now;
  if (state != state_) {
    state_ = std::move(state);
    ObserveChanges();
  }
  if (now - added_up_at_ >= kAddUpInterval) AddUpLoad();
}

void Survey::AddUpLoad() {
  added_up_at_ = now_;
  for (auto& [group, shard] : shards_) {
    shard.traffic = {};
    shard.forwarded = 0;
  }
  summary_ = {};
  for (auto& [id, node] : nodes_) {
    node.condition.commands_taken = 0;
    if (!node.has_reported || now_ - node.heard_at >= kSilentAfter) continue;
    summary_.cpu[id] = node.condition.cpu;
    for (const auto& [group, traffic] : node.traffic) {
      const auto shard = shards_.find(group);
      if (shard == shards_.end()) continue;
      node.condition.commands_taken += traffic.commands;
      shard->second.traffic.Add(traffic);
      if (shard->second.figures.leader != id) shard->second.forwarded += traffic.commands;
    }
  }
  for (auto& [group, shard] : shards_) {
    ShardTraffic& traffic = shard.traffic;
    KeepBusiestSlots(traffic);
    // Below this level there are no bundles.
    if (state_->feature_level < kFeatureLevelKeptReplies) {
      traffic.pipelined += std::exchange(traffic.bundled, 0);
    }
    shard.figures.load = static_cast<std::uint64_t>(std::llround(traffic.commands));
    if (options_.split_load == 0 || shard.figures.load <= options_.split_load) shard.cool_at = now_;
    if (!IsCold(shard)) shard.warm_at = now_;
  }
  if (IsComplete()) summary_.limit = FindLimit(*state_, Condition(), options_);
}

// A few expensive commands can keep a small node busy.
bool Survey::IsCold(const ShardRecord& shard) const {
  if (shard.figures.load > ColdLoadMax(options_)) return false;
  return shard.figures.load == 0 || std::ranges::none_of(shard.placement.replicas, [&](NodeId id) {
           const auto node = nodes_.find(id);
           return node != nodes_.end() && node->second.condition.cpu.Highest() >= kColdCpu;
         });
}

void Survey::ObserveChanges() {
  if (std::erase_if(nodes_, [&](const auto& node) { return !state_->FindMember(node.first); })) {
    members_changed_at_ = now_;
  }
  std::erase_if(shards_, [&](const auto& shard) { return !state_->FindShard(shard.first); });
  for (const ClusterMember& member : state_->members) {
    if (nodes_.contains(member.id)) continue;
    NodeRecord& node = nodes_[member.id];
    node.heard_at = node.calm_at = members_changed_at_ = now_;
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
  node.condition.is_behind = report.is_behind;
  node.condition.is_full = report.is_full;
  node.condition.replicas = report.replicas;
  node.condition.count_min = report.count_min;
  node.condition.log_sync = report.log_sync;

  Briefing briefing{.term = term_};
  if (report.load) {
    node.condition.cpu = report.load->cpu;
    node.condition.disk_bytes = report.load->disk_bytes;
    node.traffic = report.load->traffic;
    briefing.load = summary_;
  }
  if (node.condition.cpu.Highest() < kBusyCpu) node.calm_at = now_;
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
  const std::uint64_t load = shard.figures.load;
  shard.figures = figures;
  shard.figures.load = load;
  shard.heard_at = now_;
  if (shard.successor != kNoNode && !std::exchange(shard.is_leader_told, true)) {
    briefing.hand_overs[figures.group] = shard.successor;
  }
}

void Survey::OnStep(const BalanceStep& step) {
  if (steps_.size() >= kStepsKept) steps_.erase(steps_.begin());
  steps_.push_back(step.text);
  ++version_;
  if (step.change && IsForAllNodes(step.change->reason)) spread_at_ = now_;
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
  ClusterCondition condition{.members_unchanged_for = now_ - members_changed_at_,
                             .is_spreading = spread_at_ && now_ - *spread_at_ < kSpreadingPauseMax};
  for (const auto& [id, node] : nodes_) {
    NodeCondition& row = condition.nodes.emplace_back(node.condition);
    row.silence =
        std::max(now_ - node.heard_at, node.has_reported ? Duration::zero() : kSilentAfter);
    row.busy_for = node.heard_at - node.calm_at;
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
      .traffic = shard.traffic,
      .forwarded = shard.forwarded,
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
