#include "seshat/routing/forward_receiver.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <optional>
#include <utility>

#include "seshat/apply/command_scope.h"
#include "seshat/apply/data_command_table.h"
#include "seshat/cluster/cluster_records.h"
#include "seshat/replica/proposal_batch.h"
#include "seshat/resp/outcome_replies.h"
#include "seshat/resp/reply_encoder.h"
#include "seshat/routing/node_calls.h"
#include "seshat/routing/proposal_gate.h"
#include "seshat/routing/read_stage.h"
#include "seshat/routing/space_check.h"
#include "seshat/routing/stage_messages.h"

namespace seshat {
namespace {

std::string Encoded(const Reply& reply, RespVersion version) {
  std::string bytes;
  EncodeReply(reply, version, bytes);
  return bytes;
}

ForwardReply Refusal(Reply why) {
  return {.status = ForwardReply::Status::kRefused, .message = std::move(why.text)};
}

ForwardReply NotLeader(NodeId leader) {
  return {.status = ForwardReply::Status::kNotLeader, .leader = leader};
}

ForwardReply OnlyReply(const Reply& reply, RespVersion version) {
  return {.status = ForwardReply::Status::kDone, .replies = {Encoded(reply, version)}};
}

bool OnlyReads(std::string_view bytes) {
  DataCommand command;
  if (!DecodeDataCommand(bytes, command)) return false;
  std::size_t reads = 0;
  ForEachCommand(command, DataCommandTable(), [&](const CommandSpec& spec, const DataCommand& one) {
    if (spec.run != nullptr && spec.OnlyReads(one.arguments)) ++reads;
  });
  return reads == (command.kind == DataCommand::Kind::kTransaction ? command.commands.size() : 1);
}

ForwardReply AnswerToReads(const std::vector<Stage::Answer>& answers, RespVersion version,
                           NodeId leader, bool has_room) {
  constexpr std::size_t kBytesMax = 64 << 20;  // for a node that has named no room
  ForwardReply reply{.status = ForwardReply::Status::kDone, .leader = leader};
  std::size_t bytes = 0;
  for (const Stage::Answer& answer : answers) {
    reply.replies.push_back(answer.needs_log ? "" : Encoded(answer.reply, version));
    bytes += reply.replies.back().size();
  }
  if (has_room || bytes <= kBytesMax) return reply;
  return Refusal(
      Reply::Error("ERR replies from another node may have 64 MiB together; ask a node "
                   "that has the shard (CLUSTER SHARDS)"));
}

Reply RunBroadcast(Routing& routing, const CommandSpec& spec, const DataCommand& command) {
  const CommandOrigin& origin = command.origin;
  if (origin.session != 0)
    routing.message_copies.ForgetBelow(origin.session, origin.answered_below);
  if (origin.number == 0 || !IsPublish(spec))
    return spec.node.on_each_node(routing, command.arguments);
  return Reply::Integer(static_cast<std::int64_t>(routing.message_copies.Publish(
      MessageOf(spec, command.arguments, {origin.session, origin.number}))));
}

}  // namespace

void ForwardReceiver::OnRequest(NodeId from, std::size_t size_bytes, ForwardRequest request,
                                SendReply reply) {
  // The requests in flight may be waiting for the lock that this one releases. The shard's limit on
  // proposals still applies to it.
  if (request.kind == ForwardKind::kUpkeep) size_bytes = 0;
  if (!TakeBytes(from, size_bytes)) {
    const ServiceOptions& options = routing_.env.options;
    return reply(EncodeForwardReply(
        {.status = ForwardReply::Status::kBusy,
         .message = fmt::format(
             "{} bytes of commands forwarded by node {} are in flight on node {}, its limit",
             options.forward_bytes_max, from.value(), options.node.value())}));
  }
  Receive(from, std::move(request),
          [self = shared_from_this(), from, size_bytes,
           reply = std::move(reply)](const ForwardReply& answer) mutable {
            self->ReleaseBytes(from, size_bytes);
            reply(EncodeForwardReply(answer));
          });
}

void ForwardReceiver::Receive(NodeId from, ForwardRequest request, Done done) {
  if (request.kind == ForwardKind::kReads) {
    return lane_->Bind(std::bind_front(&ForwardReceiver::Read, this))(std::move(request),
                                                                      std::move(done));
  }
  const RespVersion version = request.version;
  DataCommand command;
  const CommandSpec* const spec = request.group == kSystemGroup || request.commands.empty()
                                      ? nullptr
                                      : Resolve(request.commands.front(), command);
  if (spec != nullptr && spec->node.on_each_node != nullptr) {
    if (request.broadcasts)
      routing_.missed_messages.OnCount(*request.broadcasts, /*is_broadcast=*/true);
    return done(AnswerBroadcast(request));
  }
  const GroupReplica replica = request.group == kSystemGroup
                                   ? GroupReplica{.group = routing_.SystemGroup()}
                                   : routing_.router.FindReplica(request.group);
  const std::shared_ptr<ShardGroup>& group = replica.group;
  if (group == nullptr || routing_.env.stopping) return done(NotLeader(kNoNode));
  if (!group->IsLeader()) return done(NotLeader(group->Leader()));
  if (spec == nullptr || spec->node.on_leader == nullptr || request.commands.size() > 1)
    return Propose(std::move(request), replica, std::move(done));

  if (std::optional<Reply> error = spec->node.check(command.arguments))
    return done(Refusal(*std::move(error)));
  const Duration time_left = std::min(request.time_left, routing_.env.options.request_timeout);
  spec->node.on_leader(
      {command.arguments, from, routing_.env.Now() + time_left, group,
       [group, version, done = std::move(done)](const Result<Reply>& reply) mutable {
         if (reply) return done(OnlyReply(*reply, version));
         const bool has_lost = reply.error().code() == ErrorCode::kUnavailable;
         done(has_lost ? NotLeader(group->Leader()) : Refusal(UnreadableBecause(reply.error())));
       }});
}

const CommandSpec* ForwardReceiver::Resolve(std::string_view bytes, DataCommand& command) const {
  if (!DecodeDataCommand(bytes, command) || command.arguments.empty()) return nullptr;
  return routing_.env.commands.Resolve(command.arguments).value_or(nullptr);
}

ForwardReply ForwardReceiver::AnswerBroadcast(const ForwardRequest& request) {
  ForwardReply answer{.status = ForwardReply::Status::kDone};
  DataCommand command;
  for (const std::string& bytes : request.commands) {
    const CommandSpec* const spec = Resolve(bytes, command);
    const bool is_for_each_node = spec != nullptr && spec->node.on_each_node != nullptr;
    answer.replies.push_back(Encoded(is_for_each_node
                                         ? RunBroadcast(routing_, *spec, command)
                                         : NotApplied("the command was sent to all nodes"),
                                     request.version));
  }
  return answer;
}

void ForwardReceiver::Propose(ForwardRequest request, const GroupReplica& replica, Done done) {
  const ServicePorts& ports = routing_.env.ports;
  const bool is_system = request.group == kSystemGroup;
  if (!is_system && request.kind == ForwardKind::kWrites) {
    // All or none, because only the sender knows whether an earlier copy may have been applied.
    const auto needs_space = [&](std::string_view command) {
      return NeedsSpace(command, routing_.env.commands);
    };
    const std::optional<Reply> refusal = SpaceRefusal(routing_.env);
    if (refusal && std::ranges::any_of(request.commands, needs_space))
      return done(Refusal(*refusal));
  }
  const TraceContext trace = ports.tracer == nullptr ? TraceContext() : request.trace;
  const MonotonicTime deadline = routing_.env.Now() + request.time_left;
  const ForwardKind kind = request.kind;
  const bool may_skip_log = request.may_skip_log;
  Work work = Prepare(std::move(request));
  if (work.commands.empty()) return done(Conclude(std::move(work), {}));
  std::vector<std::string> commands = std::exchange(work.commands, {});
  auto conclude = [work = std::move(work), info = replica.info,
                   done = std::move(done)](std::vector<CommandOutcome> outcomes) mutable {
    ForwardReply answer = Conclude(std::move(work), std::move(outcomes));
    if (info != nullptr) answer.last_change = info->events.last_change();
    done(answer);
  };
  if (is_system)
    return ProposeBatch(*replica.group, std::move(commands), trace, std::move(conclude));
  routing_.Propose(kind, replica, std::move(commands), trace, deadline, std::move(conclude),
                   may_skip_log);
}

void ForwardReceiver::Read(const ForwardRequest& request, Done done) {
  if (!std::ranges::all_of(request.commands, OnlyReads)) {
    return done(Refusal(Unreadable("what was forwarded is no read")));
  }
  const std::shared_ptr<const RoutingTable> table = lane_->Table(routing_.router);
  const ShardRoute* const route = table->FindGroup(request.group);
  const NodeId leader = route == nullptr || route->replica.group == nullptr
                            ? kNoNode
                            : route->replica.group->Leader();
  if (leader == kNoNode || routing_.env.stopping) return done(NotLeader(kNoNode));
  if (route->replica.group->ShouldBeBypassed()) return done(NotLeader(leader));
  const StageSetup setup{.routing = routing_.shared_from_this(),
                         .lane = lane_,
                         .version = request.version,
                         .started_at = routing_.env.Now(),
                         .is_for_peer = true};
  const auto stage = std::make_shared<ReadStage>(setup, table, *route);
  for (const std::string& command : request.commands) stage->AddEncoded(command);
  stage->LimitReplies(request.reply_room);
  stage->Launch([version = request.version, leader, has_room = request.reply_room != 0,
                 done = std::move(done)](const std::vector<Stage::Answer>& answers) mutable {
    done(AnswerToReads(answers, version, leader, has_room));
  });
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
    const auto other = routing_.env.commands.Resolve(command.arguments);
    if (other && Has((*other)->flags, CommandFlag::kRunsScripts)) spec = other;
  }
  if (!spec) return MakeError(ErrorCode::kInvalidArgument, spec.error().text);
  return {};
}

ForwardReply ForwardReceiver::Conclude(Work work, std::vector<CommandOutcome> outcomes) {
  ForwardReply answer{.status = ForwardReply::Status::kDone, .replies = std::move(work.replies)};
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
    return {.status = ForwardReply::Status::kOutcomeUnknown, .message = unknown->error.message()};
  }
  std::size_t next = 0;
  for (std::string& reply : answer.replies) {
    if (!reply.empty()) continue;
    const CommandOutcome& outcome = outcomes[next++];
    if (outcome.kind == CommandOutcome::Kind::kApplied) {
      reply = Encoded(outcome.reply, work.version);
      answer.script_calls += outcome.script_calls;
      answer.has_used_share = answer.has_used_share || outcome.has_used_share;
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
  if (in_flight > 0 && bytes > 0 && in_flight + bytes > routing_.env.options.forward_bytes_max)
    return false;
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
