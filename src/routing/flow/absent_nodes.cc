#include "seshat/routing/absent_nodes.h"

#include <chrono>
#include <string>
#include <string_view>
#include <utility>

#include "seshat/apply/data_command.h"
#include "seshat/apply/reply_delivery.h"
#include "seshat/replica/command_waiter.h"

namespace seshat {
namespace {

constexpr Duration kAbsenceCheckInterval = std::chrono::milliseconds(5);

std::string EncodeAbsentNodes(const std::vector<NodeId>& nodes) {
  std::vector<std::string> words{std::string(kSetAbsentNodes)};
  for (const NodeId node : nodes) {
    words.push_back(std::to_string(static_cast<std::int64_t>(node.value())));
  }
  return EncodeClientCommand(0, std::vector<std::string_view>(words.begin(), words.end()));
}

}  // namespace

std::uint64_t AbsentNodes::Version() {
  const MonotonicTime now = env_.Now();
  if (now < valid_until_.load()) return version_.load();
  const MutexLock lock(mutex_);
  const std::shared_ptr<const ClusterState> cluster = env_.Cluster();
  std::vector<NodeId> nodes = nodes_;
  // The removal of a dead node must not bring its clients back.
  std::erase_if(nodes, [&](NodeId node) { return !cluster->WasRemoved(node); });
  for (const ClusterMember& member : cluster->members) {
    if (cluster->feature_level >= kFeatureLevelKeptReplies && member.id != env_.options.node &&
        !env_.ports.transport->Hears(member.id)) {
      nodes.push_back(member.id);
    }
  }
  if (nodes != nodes_) ++version_;
  nodes_ = std::move(nodes);
  valid_until_ = now + kAbsenceCheckInterval;
  return version_.load();
}

std::vector<NodeId> AbsentNodes::List() const {
  const MutexLock lock(mutex_);
  return nodes_;
}

void AbsenceReport::Update(AbsentNodes& absent, ShardGroup& group) {
  const std::uint64_t version = absent.Version();
  // A list holds only for the term in which it was logged.
  const auto is_void = [&] {
    return *has_failed_ || (names_nodes_ && term_.load() != group.term());
  };
  if ((version == version_ && !is_void()) || !group.IsLeader()) return;
  const MutexLock lock(mutex_);
  const Term term = group.term();
  std::vector<NodeId> nodes = absent.List();
  if (nodes != nodes_ || is_void()) {
    // Until the list is proposed, other threads must not overtake it.
    version_ = UINT64_MAX;
    *has_failed_ = false;
    std::vector<Proposal> proposals;
    proposals.push_back(
        {.command = EncodeAbsentNodes(nodes),
         .waiter = MakeCommandWaiter([has_failed = has_failed_](const CommandOutcome& end) {
           if (end.kind != CommandOutcome::Kind::kApplied || end.reply.IsError())
             *has_failed = true;
         })});
    group.Propose(std::move(proposals));
    term_ = term;
    names_nodes_ = !nodes.empty();
    nodes_ = std::move(nodes);
  }
  version_ = version;
}

}  // namespace seshat
