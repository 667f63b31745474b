#include "member_progress.h"

#include <fmt/format.h>

#include <algorithm>

#include "seshat/admin/operator_output.h"
#include "status_output.h"

namespace seshat {
namespace {

bool Has(const google::protobuf::RepeatedField<std::uint64_t>& nodes, std::uint64_t node) {
  return std::ranges::count(nodes, node) > 0;
}

bool IsOnEveryNode(const v1::GroupReport& group) {
  return group.group_id() <= kFirstDataGroup.value();
}

const v1::GroupReport* FindGroup(const v1::StatusReport& status, std::uint64_t group) {
  const auto found = std::ranges::find(status.groups(), group, &v1::GroupReport::group_id);
  return found == status.groups().end() ? nullptr : &*found;
}

// Whom to ask about a member's progress, and what the node that was asked first says.
struct Sources {
  const OperatorClient& asked;
  const v1::StatusReport& status;

  // As that member itself sees it; nothing where it cannot be asked.
  std::optional<v1::StatusReport> StatusOf(std::uint64_t node) const {
    if (node == status.node_id()) return status;
    const v1::MemberReport* const member = FindMember(status, node);
    if (member == nullptr || member->admin_address().empty()) return std::nullopt;
    Result<v1::StatusReport> report = asked.At(member->internal_address()).GetStatus();
    if (!report || report->node_id() != node) return std::nullopt;
    return *std::move(report);
  }
};

double Share(std::uint64_t part, std::uint64_t whole) {
  return whole == 0 ? 1 : std::min(1.0, static_cast<double>(part) / static_cast<double>(whole));
}

std::optional<ChangeProgress> FetchProgress(const Sources& sources, std::uint64_t node,
                                            const v1::GroupReport& group) {
  const std::optional<v1::StatusReport> own = sources.StatusOf(node);
  const v1::GroupReport* const replica = own ? FindGroup(*own, group.group_id()) : nullptr;
  if (replica == nullptr || replica->fetching_snapshot() == 0) return std::nullopt;
  return ChangeProgress{
      .text = fmt::format("node {} is fetching a snapshot of group {}: {} of {} keys, {}", node,
                          group.name(), replica->keys_fetched(), replica->fetching_keys(),
                          SizeText(replica->bytes_fetched())),
      .done = Share(replica->keys_fetched(), replica->fetching_keys())};
}

// A learner that every entry has still to reach, or that votes before the cluster has noted it.
ChangeProgress LearnerProgress(const Sources& sources, std::uint64_t node,
                               const v1::GroupReport& group) {
  if (auto fetch = FetchProgress(sources, node, group)) return *std::move(fetch);
  ChangeProgress progress;
  progress.text = fmt::format("node {} is a learner of group {}", node, group.name());
  const std::optional<v1::StatusReport> leader = sources.StatusOf(group.leader());
  const v1::GroupReport* const led = leader ? FindGroup(*leader, group.group_id()) : nullptr;
  if (led == nullptr) return progress;
  for (const v1::FollowerReport& follower : led->followers()) {
    if (follower.node_id() != node) continue;
    progress.text += follower.is_active()
                         ? fmt::format(": {} of {} entries", follower.match(), led->last())
                         : std::string(": it does not answer");
    progress.done = Share(follower.match(), led->last());
  }
  return progress;
}

}  // namespace

const v1::MemberReport* FindMember(const v1::StatusReport& status, std::uint64_t node) {
  const auto found = std::ranges::find(status.nodes(), node, &v1::MemberReport::node_id);
  return found == status.nodes().end() ? nullptr : &*found;
}

bool IsVoter(const v1::StatusReport& status, std::uint64_t node) {
  const v1::MemberReport* const member = FindMember(status, node);
  if (member != nullptr && member->state() == "learner") return true;
  return member != nullptr && member->state() == "voter" && !status.groups().empty() &&
         std::ranges::all_of(status.groups(), [&](const v1::GroupReport& group) {
           return !IsOnEveryNode(group) ||
                  (Has(group.voters(), node) && !Has(group.learners(), node));
         });
}

ChangeProgress ProgressOf(const OperatorClient& asked, const v1::StatusReport& status,
                          std::uint64_t node) {
  const v1::MemberReport* const member = FindMember(status, node);
  if (member == nullptr) {
    return {fmt::format("node {} is not a member", node)};
  }
  const bool is_leaving = member->state() == "leaving";
  if (!is_leaving && member->admin_address().empty()) {
    return {fmt::format("waiting for node {} to join", node)};
  }
  const auto left = std::ranges::count_if(status.shards(), [&](const v1::ShardReport& shard) {
    return shard.shard_id() != kFirstDataGroup.value() && Has(shard.replicas(), node);
  });
  if (is_leaving && left > 0) {
    return {fmt::format("node {}: replicas left to move: {}", node, left)};
  }
  for (const v1::GroupReport& group : status.groups()) {
    if (!IsOnEveryNode(group)) continue;
    const bool is_voter = Has(group.voters(), node);
    if (is_leaving && (is_voter || Has(group.learners(), node))) {
      return {fmt::format("node {} is leaving group {}", node, group.name())};
    }
    if (!is_leaving && !is_voter) return LearnerProgress({asked, status}, node, group);
  }
  return {fmt::format("node {}: updating the membership", node)};
}

ChangeProgress ReplicaProgress(const OperatorClient& asked, const v1::StatusReport& status,
                               const v1::ShardReport& shard) {
  v1::GroupReport group;
  group.set_group_id(shard.shard_id());
  group.set_name(GroupName(GroupId(shard.shard_id())));
  for (const std::uint64_t node : shard.wanted()) {
    if (Has(shard.replicas(), node)) continue;
    if (auto fetch = FetchProgress({asked, status}, node, group)) return *std::move(fetch);
  }
  return {ReplicaMoveText(shard)};
}

}  // namespace seshat
