#include "routing/forward_receiver.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "handlers/node_commands.h"
#include "routing/leader_commands.h"
#include "routing/nodes_stage.h"
#include "routing/read_stage.h"
#include "seshat/apply/command_scope.h"
#include "seshat/apply/data_command_table.h"
#include "seshat/cluster/cluster_records.h"
#include "seshat/replica/outcome_replies.h"
#include "seshat/replica/proposal_batch.h"
#include "seshat/resp/reply_encoder.h"

namespace seshat {
namespace {

std::string Encoded(const Reply& reply, RespVersion version) {
  std::string bytes;
  EncodeReply(reply, version, bytes);
  return bytes;
}

std::string Refusal(Reply why) {
  return EncodeForwardReply({.status = ForwardReply::Status::kRefused,
                             .leader = kNoNode,
                             .replies = {},
                             .message = std::move(why.text)});
}

std::string Busy(std::string what) {
  return EncodeForwardReply({.status = ForwardReply::Status::kBusy,
                             .leader = kNoNode,
                             .replies = {},
                             .message = std::move(what)});
}

std::string NotLeader(NodeId leader) {
  return EncodeForwardReply(
      {.status = ForwardReply::Status::kNotLeader, .leader = leader, .replies = {}, .message = {}});
}

bool OnlyReads(std::string_view bytes) {
  DataCommand command;
  if (!DecodeDataCommand(bytes, command)) return false;
  std::size_t reads = 0;
  ForEachCommand(command, DataCommandTable(), [&](const CommandSpec& spec, const DataCommand&) {
    if (spec.run != nullptr && !spec.IsWrite()) ++reads;
  });
  return reads == (command.kind == DataCommand::Kind::kTransaction ? command.commands.size() : 1);
}

std::string AnswerToReads(const std::vector<Stage::Answer>& answers, RespVersion version,
                          NodeId leader) {
  constexpr std::size_t kBytesMax = 64 << 20;  // what a transport takes at once
  ForwardReply reply{
      .status = ForwardReply::Status::kDone, .leader = leader, .replies = {}, .message = {}};
  std::size_t bytes = 0;
  for (const Stage::Answer& answer : answers) {
    reply.replies.push_back(answer.needs_log ? "" : Encoded(answer.reply, version));
    bytes += reply.replies.back().size();
  }
  if (bytes <= kBytesMax) return EncodeForwardReply(reply);
  return Refusal(
      Reply::Error("ERR replies from another node may have 64 MiB together; ask a node "
                   "that has the shard (CLUSTER SHARDS)"));
}

}  // namespace

void ForwardReceiver::OnCall(NodeId from, std::string request, SendReply reply) {
  Result<ForwardRequest> decoded = DecodeForwardRequest(request);
  if (!decoded) return reply(Refusal(NotApplied(decoded.error().message())));
  if (decoded->kind == ForwardKind::kIsOpen) {
    const bool is_open = context_.transactions.Has(decoded->commands.front());
    return reply(is_open ? AnswerToReads({}, decoded->version, kNoNode) : Refusal({}));
  }
  if (!TakeBytes(from, request.size())) {
    return reply(Busy(fmt::format(
        "{} bytes of commands forwarded by node {} are in flight on node {}, its limit",
        context_.options.forward_bytes_max, from.value(), context_.options.node.value())));
  }
  Receive(from, request.size(), *std::move(decoded), std::move(reply));
}

void ForwardReceiver::Receive(NodeId from, std::size_t size_bytes, ForwardRequest request,
                              SendReply reply) {
  const auto refuse = [&](std::string answer) {
    ReleaseBytes(from, size_bytes);
    reply(std::move(answer));
  };
  if (request.kind == ForwardKind::kReads) {
    SendReply release = [self = shared_from_this(), from, size_bytes,
                         reply = std::move(reply)](std::string answer) mutable {
      self->ReleaseBytes(from, size_bytes);
      reply(std::move(answer));
    };
    return lane_->Push(
        [self = shared_from_this(), request = std::move(request),
         release = std::move(release)]() mutable { self->Read(request, std::move(release)); });
  }
  if (std::optional<std::string> answer = AnswerAsNode(request)) {
    return refuse(*std::move(answer));
  }
  const GroupReplica replica = FindReplica(request.group);
  const std::shared_ptr<ShardGroup>& group = replica.group;
  if (group == nullptr || context_.stopping.load(std::memory_order_acquire)) {
    return refuse(NotLeader(kNoNode));
  }
  if (!group->IsLeader()) return refuse(NotLeader(group->Leader()));
  const bool is_system = request.group == kSystemGroup;
  if (ExecuteAsLeader(from, size_bytes, request, group, reply)) return;
  const TraceContext trace = context_.ports.tracer == nullptr ? TraceContext() : request.trace;
  const bool needs_room = !is_system && request.kind == ForwardKind::kWrites;
  const MonotonicTime deadline = context_.ports.clock->Now() + request.time_left;
  Work work = Prepare(std::move(request));
  if (const auto& refusal = context_.ports.write_refusal; refusal && needs_room) {
    if (const std::optional<std::string> why = refusal())
      return refuse(Refusal(WritesRefused(*why)));
  }
  if (work.commands.empty()) {
    return refuse(EncodeForwardReply(Conclude(std::move(work), {})));
  }
  std::vector<std::string> commands = std::exchange(work.commands, {});
  auto done = [self = shared_from_this(), from, size_bytes, work = std::move(work),
               info = replica.info,
               reply = std::move(reply)](std::vector<CommandOutcome> outcomes) mutable {
    self->ReleaseBytes(from, size_bytes);
    ForwardReply answer = Conclude(std::move(work), std::move(outcomes));
    if (info != nullptr) answer.last_change = info->events.last_change();
    reply(EncodeForwardReply(answer));
  };
  if (is_system) return ProposeBatch(*group, std::move(commands), trace, std::move(done));
  replica.gate->Propose(std::move(commands), trace, deadline, std::move(done));
}

void ForwardReceiver::Read(const ForwardRequest& request, SendReply reply) {
  if (!std::ranges::all_of(request.commands, OnlyReads))
    return reply(Refusal(Unreadable("what was forwarded is no read")));
  const std::shared_ptr<const RoutingTable> table = lane_->Table(context_.router);
  const ShardRoute* const route = table->FindGroup(request.group);
  const NodeId leader = route == nullptr || route->replica.group == nullptr
                            ? kNoNode
                            : route->replica.group->Leader();
  if (leader == kNoNode || context_.stopping.load(std::memory_order_acquire))
    return reply(NotLeader(kNoNode));
  const auto stage =
      std::make_shared<ReadStage>(StageSetup{.context = shared_context_.lock(),
                                             .lane = lane_,
                                             .table = table,
                                             .route = route,
                                             .version = request.version,
                                             .started_at = context_.ports.clock->Now(),
                                             .is_for_peer = true});
  for (const std::string& command : request.commands) stage->AddEncoded(command);
  stage->Launch([version = request.version, leader,
                 reply = std::move(reply)](const std::vector<Stage::Answer>& answers) mutable {
    reply(AnswerToReads(answers, version, leader));
  });
}

std::optional<std::string> ForwardReceiver::AnswerAsNode(const ForwardRequest& request) {
  DataCommand command;
  if (request.group == kSystemGroup || request.commands.size() != 1 ||
      !DecodeDataCommand(request.commands.front(), command) || command.arguments.empty()) {
    return std::nullopt;
  }
  const auto spec = AllCommands().Resolve(command.arguments);
  if (!spec || !Has((*spec)->flags, CommandFlag::kAsksNodes)) return std::nullopt;
  const Reply reply = AnswerForThisNode(context_, **spec, command.arguments);
  return EncodeForwardReply({.status = ForwardReply::Status::kDone,
                             .leader = kNoNode,
                             .replies = {Encoded(reply, request.version)},
                             .message = {}});
}

bool ForwardReceiver::ExecuteAsLeader(NodeId from, std::size_t size_bytes,
                                      const ForwardRequest& request,
                                      const std::shared_ptr<ShardGroup>& group, SendReply& reply) {
  DataCommand command;
  if (request.group == kSystemGroup || request.commands.size() != 1 ||
      !DecodeDataCommand(request.commands.front(), command) || command.arguments.empty()) {
    return false;
  }
  const auto found = AllCommands().Resolve(command.arguments);
  if (!found || !Has((*found)->flags, CommandFlag::kAsksLeader)) return false;
  const CommandSpec& spec = **found;
  if (std::optional<Reply> error = CheckLeaderCommand(spec, command.arguments)) {
    ReleaseBytes(from, size_bytes);
    reply(Refusal(*std::move(error)));
    return true;
  }
  const Duration time_left = std::min(request.time_left, context_.options.request_timeout);
  ExecuteLeaderCommand(
      spec, command.arguments, from, context_.ports.clock->Now() + time_left, group,
      [self = shared_from_this(), from, size_bytes, group, version = request.version,
       reply = std::move(reply)](Result<Reply> result) mutable {
        self->ReleaseBytes(from, size_bytes);
        if (!result && result.error().code() == ErrorCode::kUnavailable) {
          return reply(NotLeader(group->Leader()));
        }
        if (!result) return reply(Refusal(UnreadableBecause(result.error())));
        reply(EncodeForwardReply({.status = ForwardReply::Status::kDone,
                                  .leader = kNoNode,
                                  .replies = {Encoded(*result, version)},
                                  .message = {}}));
      });
  return true;
}

GroupReplica ForwardReceiver::FindReplica(GroupId group) {
  if (group == kSystemGroup) {
    std::shared_ptr<GroupDriver> driver = context_.ports.groups->Find(kSystemGroup);
    return {.group = driver == nullptr ? nullptr : MakeShardGroup(std::move(driver))};
  }
  return context_.router.FindReplica(group);
}

ForwardReceiver::Work ForwardReceiver::Prepare(ForwardRequest request) {
  Work work{.version = request.version, .replies = {}, .commands = {}};
  for (std::string& command : request.commands) {
    const Status checked = Check(request.group, command);
    work.replies.push_back(
        checked ? "" : Encoded(NotApplied(checked.error().message()), request.version));
    if (checked) work.commands.push_back(std::move(command));
  }
  return work;
}

// What does not decode, or no node knows, must not enter the log: it would stop all that apply it.
Status ForwardReceiver::Check(GroupId group, std::string_view bytes) {
  if (group == kSystemGroup) {
    const Result<SystemCommand> decoded = DecodeSystemCommand(bytes);
    return decoded ? Status() : std::unexpected(decoded.error());
  }
  DataCommand command;
  if (Status decoded = DecodeDataCommand(bytes, command); !decoded) return decoded;
  if (command.kind != DataCommand::Kind::kTransaction) return CheckClientCommand(command);
  DataCommand part;
  for (std::string_view part_bytes : command.commands) {
    if (Status decoded = DecodeDataCommand(part_bytes, part); !decoded) return decoded;
    if (Status checked = CheckClientCommand(part); !checked) return checked;
  }
  return {};
}

Status ForwardReceiver::CheckClientCommand(const DataCommand& command) {
  if (command.kind != DataCommand::Kind::kClient) {
    return MakeError(ErrorCode::kInvalidArgument, "a node forwards only what clients asked for");
  }
  std::expected<const CommandSpec*, Reply> spec = DataCommandTable().Resolve(command.arguments);
  if (!spec) {
    const auto other = AllCommands().Resolve(command.arguments);
    if (other && Has((*other)->flags, CommandFlag::kRunsScripts)) spec = other;
  }
  if (!spec) return MakeError(ErrorCode::kInvalidArgument, spec.error().text);
  return {};
}

ForwardReply ForwardReceiver::Conclude(Work work, std::vector<CommandOutcome> outcomes) {
  ForwardReply answer{.status = ForwardReply::Status::kDone,
                      .leader = kNoNode,
                      .replies = std::move(work.replies),
                      .message = {}};
  // When nothing was proposed the whole call may go elsewhere, or come again.
  if (outcomes.size() == answer.replies.size() &&
      std::ranges::all_of(outcomes, [](const CommandOutcome& outcome) {
        return outcome.kind == CommandOutcome::Kind::kNotApplied;
      })) {
    const auto full =
        std::ranges::find(outcomes, ErrorCode::kResourceExhausted,
                          [](const CommandOutcome& each) { return each.error.code(); });
    const bool is_busy = full != outcomes.end();
    answer.status = is_busy ? ForwardReply::Status::kBusy : ForwardReply::Status::kNotLeader;
    if (is_busy) answer.message = full->error.message();
    if (!is_busy) answer.leader = outcomes.front().leader;
    answer.replies.clear();
    return answer;
  }
  const auto unknown =
      std::ranges::find(outcomes, CommandOutcome::Kind::kOutcomeUnknown, &CommandOutcome::kind);
  if (unknown != outcomes.end()) {
    return {.status = ForwardReply::Status::kOutcomeUnknown,
            .leader = kNoNode,
            .replies = {},
            .message = unknown->error.message()};
  }
  std::size_t next = 0;
  for (std::string& reply : answer.replies) {
    if (!reply.empty()) continue;
    const CommandOutcome& outcome = outcomes[next++];
    if (outcome.kind == CommandOutcome::Kind::kApplied) {
      reply = Encoded(outcome.reply, work.version);
      answer.script_calls += outcome.script_calls;
    } else {
      answer.message = outcome.error.message();
    }
  }
  return answer;
}

bool ForwardReceiver::TakeBytes(NodeId from, std::size_t bytes) {
  MutexLock lock(mutex_);
  std::size_t& in_flight = bytes_[from];
  // A single request larger than what is left still goes when it is alone.
  if (in_flight > 0 && in_flight + bytes > context_.options.forward_bytes_max) return false;
  in_flight += bytes;
  in_flight_.fetch_add(1, std::memory_order_acq_rel);
  return true;
}

void ForwardReceiver::ReleaseBytes(NodeId from, std::size_t bytes) {
  MutexLock lock(mutex_);
  bytes_[from] -= bytes;
  in_flight_.fetch_sub(1, std::memory_order_acq_rel);
}

}  // namespace seshat
