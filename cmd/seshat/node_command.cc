// `seshat node list|add|remove|drain|replace`: may be sent to any node of the cluster.
#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <memory>

#include "member_progress.h"
#include "operator_commands.h"
#include "status_output.h"

namespace seshat {
namespace {

struct NodeFlags {
  std::uint64_t node = 0;        // the one to add, remove or replace
  std::uint64_t by = 0;          // its replacement
  std::string internal_address;  // of the one to add; may be empty
  bool waits = false;
};

// The node to poll during a removal. The one that leaves will stop, so it is avoided.
OperatorClient WatchFrom(const OperatorClient& asked, std::uint64_t leaving) {
  const Result<v1::StatusReport> status = asked.GetStatus();
  if (!status || status->node_id() != leaving) return asked;
  for (const v1::MemberReport& member : status->nodes()) {
    if (member.node_id() != leaving && member.is_connected()) {
      return asked.At(member.internal_address());
    }
  }
  return asked;
}

// A node that lags may not list a member yet, so absence from the list proves nothing.
bool IsGone(const v1::StatusReport& status, std::uint64_t node) {
  return std::ranges::count(status.removed_nodes(), node) > 0;
}

// Polls until `is_done` holds for `node`. Fails if the node is removed instead.
Result<OperatorAnswer> AwaitMember(const OperatorClient& asked, std::uint64_t node,
                                   bool (*is_done)(const v1::StatusReport&, std::uint64_t)) {
  bool has_succeeded = false;
  Result<OperatorAnswer> answer = AwaitChange(asked, [&](const v1::StatusReport& status) {
    has_succeeded = is_done(status, node);
    return has_succeeded || IsGone(status, node) ? std::nullopt
                                                 : std::optional(ProgressOf(asked, status, node));
  });
  if (!answer || has_succeeded) return answer;
  return OperatorAnswer{ControlOutcome::kFailed,
                        fmt::format("node {} was removed before it joined", node)};
}

// The command that starts a node that was added.
std::string HowToJoin(const OperatorClient& asked, std::uint64_t node) {
  std::string member = "HOST:PORT";
  if (const Result<v1::StatusReport> status = asked.GetStatus()) {
    if (const v1::MemberReport* const self = FindMember(*status, status->node_id())) {
      member = self->internal_address();
    }
  }
  return fmt::format("seshat serve --node-id {} --data-dir DIR --join {}{}", node, member,
                     asked.has_secret() ? " --cluster-secret-file FILE" : "");
}

// Empty if the node that was asked does not tell.
std::string WhatANodeAdds(const v1::StatusReport& status, std::uint64_t node) {
  const std::uint64_t replicas = status.fault_tolerance().replicas();
  // A follower may not list the new node yet.
  const auto is_other = [&](const auto& member) { return member.node_id() != node; };
  const auto members =
      static_cast<std::uint64_t>(std::ranges::count_if(status.nodes(), is_other)) + 1;
  if (replicas == 0) return "";
  if (members <= replicas) return fmt::format("It adds a copy: all data will have {}.\n", members);
  return fmt::format(
      "It adds room, and no fault tolerance: a new shard has {} {} (shards.replicas).\n", replicas,
      replicas == 1 ? "copy" : "copies");
}

// Call it before the change, which may stop the asked node.
AnswerAsJson MemberJson(const OperatorClient& asked, bool as_json) {
  if (!as_json) return nullptr;
  const NodeId answering(asked.GetStatus().value_or(v1::StatusReport()).node_id());
  return [answering](const OperatorAnswer& answer) {
    return ToJson(MemberAnswer{.outcome = answer.outcome, .problem = answer.problem}, answering);
  };
}

CommandResult PrintMembers(const Result<v1::ListMembersResponse>& members, bool as_json) {
  if (!members) return NoAnswer(members.error());
  fmt::print("{}", as_json ? ToJson(*members) : ToMemberTable(members->nodes()));
  return 0;
}

CommandResult RunNodeAdd(const OperatorClient& asked, const NodeFlags& flags, bool as_json) {
  const AnswerAsJson to_json = MemberJson(asked, as_json);
  v1::AddMemberRequest request;
  request.set_node_id(flags.node);
  request.set_internal_address(flags.internal_address);
  const auto send = flags.waits ? SendInTurn : SendWithRetries;
  Result<OperatorAnswer> answer = send(Idempotent::kYes, [&] { return asked.Change(request); });
  const Result<v1::StatusReport> status = asked.GetStatus();
  std::string good =
      status && IsVoter(*status, flags.node)
          ? fmt::format("node {} is already a member", flags.node)
          : fmt::format("node {} may join: {}", flags.node, HowToJoin(asked, flags.node));
  if (IsDone(answer) && status && !IsVoter(*status, flags.node) && !as_json) {
    fmt::print(stderr, "{}", WhatANodeAdds(*status, flags.node));
  }
  if (IsDone(answer) && flags.waits) {
    answer = AwaitMember(asked, flags.node, IsVoter);
    good = fmt::format("node {} has joined", flags.node);
  }
  return PrintAnswer(answer, good, to_json);
}

CommandResult RunNodeRemove(const OperatorClient& asked, const NodeFlags& flags, bool as_json) {
  const OperatorClient watched = WatchFrom(asked, flags.node);
  const AnswerAsJson to_json = MemberJson(asked, as_json);
  v1::RemoveMemberRequest request;
  request.set_node_id(flags.node);
  Result<OperatorAnswer> answer =
      SendWithRetries(Idempotent::kYes, [&] { return asked.Change(request); });
  if (IsDone(answer)) answer = AwaitMember(watched, flags.node, IsGone);
  return PrintAnswer(answer, fmt::format("node {} was removed from the cluster", flags.node),
                     to_json);
}

CommandResult RunNodeReplace(const OperatorClient& asked, const NodeFlags& flags, bool as_json) {
  const OperatorClient watched = WatchFrom(asked, flags.node);
  const AnswerAsJson to_json = MemberJson(asked, as_json);
  v1::ReplaceMemberRequest request;
  request.set_node_id(flags.node);
  request.set_by(flags.by);
  Result<OperatorAnswer> answer =
      SendInTurn(Idempotent::kYes, [&] { return asked.Change(request); });
  if (IsDone(answer)) {
    const Result<v1::StatusReport> status = watched.GetStatus();
    const v1::MemberReport* const newcomer = status ? FindMember(*status, flags.by) : nullptr;
    if (newcomer == nullptr || newcomer->admin_address().empty()) {
      fmt::print(stderr, "start node {} now, if it is not running: {}\n", flags.by,
                 HowToJoin(asked, flags.by));
    }
    answer = AwaitMember(watched, flags.by, IsVoter);
    if (IsDone(answer)) answer = AwaitMember(watched, flags.node, IsGone);
  }
  return PrintAnswer(
      answer, fmt::format("node {} has taken the place of node {}", flags.by, flags.node), to_json);
}

}  // namespace

void AddNodeCommands(CLI::App& app) {
  CLI::App& node =
      *app.add_subcommand("node", "Manage the nodes of a cluster")->require_subcommand(1);
  const auto flags = std::make_shared<NodeFlags>();
  const auto with_flags = [flags](auto run) {
    return [flags, run](const OperatorClient& asked, bool as_json) {
      return run(asked, *flags, as_json);
    };
  };
  const auto add_id = [](CLI::App& command, const char* name, std::uint64_t& id, const char* hint,
                         const char* help) {
    AddOption(command, name, id, hint, help)->required()->check(IdOf("node"));
  };
  const auto list = [](const OperatorClient& asked, bool as_json) {
    return PrintMembers(asked.ListMembers(), as_json);
  };
  SetOperatorAction(*node.add_subcommand("list", "List the nodes"), list);

  CLI::App& add = *node.add_subcommand("add", "Allow a new node to join the cluster");
  add_id(add, "node", flags->node, "N", "the id of the new node");
  AddOption(add, "--internal-addr", flags->internal_address, "H:P",
            "its internal address; default: the one that it reports when it joins");
  add.add_flag("--wait", flags->waits, "wait until it has joined");
  SetOperatorAction(add, with_flags(RunNodeAdd));

  for (CLI::App* const remove :
       {node.add_subcommand("remove", "Move all replicas off a node, remove it, and wait"),
        node.add_subcommand("drain", "The same as remove")}) {
    add_id(*remove, "node", flags->node, "N", "the id of the node");
    SetOperatorAction(*remove, with_flags(RunNodeRemove));
  }

  CLI::App& replace =
      *node.add_subcommand("replace", "Add a node, remove an old one, and wait for both");
  add_id(replace, "old", flags->node, "OLD", "the id of the node to remove");
  add_id(replace, "new", flags->by, "NEW", "the id of the new node");
  SetOperatorAction(replace, with_flags(RunNodeReplace));
}

}  // namespace seshat
