#include "seshat/routing/routing.h"

#include <utility>
#include <vector>

#include "seshat/replica/proposal_batch.h"
#include "seshat/resp/outcome_replies.h"
#include "seshat/routing/proposal_gate.h"

namespace seshat {
namespace {

ForwardReply::Status StatusOf(ErrorCode failure) {
  using enum ErrorCode;
  if (failure == kResourceExhausted) return ForwardReply::Status::kBusy;
  const bool is_unsent =
      failure == kUnavailable || failure == kCancelled || failure == kDeadlineExceeded;
  return is_unsent ? ForwardReply::Status::kNotLeader : ForwardReply::Status::kOutcomeUnknown;
}

Result<Reply> SystemResultOf(CommandOutcome outcome) {
  if (outcome.kind == CommandOutcome::Kind::kApplied) return std::move(outcome.reply);
  const bool is_unknown = outcome.kind == CommandOutcome::Kind::kOutcomeUnknown;
  return MakeError(is_unknown ? ErrorCode::kOutcomeUnknown : ErrorCode::kUnavailable,
                   outcome.error.message());
}

Result<Reply> SystemResultOf(const ForwardReply& reply) {
  using enum ForwardReply::Status;
  if (reply.status == kOutcomeUnknown) return MakeError(ErrorCode::kOutcomeUnknown, reply.message);
  if (reply.status != kDone) {
    return MakeError(ErrorCode::kUnavailable, reply.message.empty()
                                                  ? "the node asked does not lead the system group"
                                                  : reply.message);
  }
  Reply only = DecodeForwardedReply(reply.replies.size() == 1 ? reply.replies.front() : "");
  if (!only.IsUnknown()) return only;
  return MakeError(ErrorCode::kOutcomeUnknown, "the leader's reply does not decode");
}

}  // namespace

void Routing::Propose(ForwardKind kind, const GroupReplica& replica,
                      std::vector<std::string> commands, const TraceContext& trace,
                      MonotonicTime deadline,
                      UniqueFunction<void(std::vector<CommandOutcome>)> done,
                      bool may_skip_log) const {
  if (kind == ForwardKind::kCoordinated) {
    return coordinator->Submit(std::move(commands), deadline, std::move(done));
  }
  if (kind != ForwardKind::kOrder) {
    return replica.gate->Propose(std::move(commands), trace, deadline, std::move(done),
                                 may_skip_log);
  }
  auto start = [gate = replica.gate, commands = std::move(commands), deadline,
                done = std::move(done)](Credit turn) mutable {
    gate->Propose(std::move(commands), {}, deadline,
                  [turn = std::move(turn), done = std::move(done)](auto outcomes) mutable {
                    std::exchange(turn, {});
                    done(std::move(outcomes));
                  });
  };
  order_turns->Acquire({.commands = 1}, kNever, std::move(start));
}

void Routing::Forward(NodeId to, std::string request, MonotonicTime deadline,
                      UniqueFunction<void(ForwardReply)> done) const {
  env.ports.transport->Call(
      to, CallKind::kForward, std::move(request), deadline,
      [done = std::move(done)](const Result<std::string>& bytes) mutable {
        if (!bytes)
          return done(
              {.status = StatusOf(bytes.error().code()), .message = bytes.error().message()});
        Result<ForwardReply> reply = DecodeForwardReply(*bytes);
        if (reply) return done(*std::move(reply));
        done({.status = ForwardReply::Status::kOutcomeUnknown, .message = reply.error().message()});
      });
}

void Routing::Ask(NodeId node, NodeQuestion question,
                  UniqueFunction<void(std::optional<NodeAnswer>)> done) {
  if (node == env.options.node) return done(Answer(question));
  question.pause = DescribePause();
  env.ports.transport->Call(
      node, CallKind::kForward, EncodePeerRequest(question), env.Now() + kQuestionTimeout,
      [weak = weak_from_this(), done = std::move(done)](const Result<std::string>& bytes) mutable {
        const std::shared_ptr<Routing> self = weak.lock();
        if (self == nullptr) return;
        std::optional<NodeAnswer> answer = bytes ? DecodeNodeAnswer(*bytes) : std::nullopt;
        if (answer) self->AdoptPause(answer->pause);
        done(std::move(answer));
      });
}

NodeAnswer Routing::Answer(const NodeQuestion& question) {
  constexpr std::size_t kCommandBytesMax = 64 << 10;
  if (question.subscribers) subscribers.OnNotice(*question.subscribers);
  AdoptPause(question.pause);
  NodeAnswer answer{.first_session = env.options.first_session, .pause = DescribePause()};
  answer.has_writes_in_flight = answer.pause.version != 0 && writes_in_flight > 0;
  if (question.invalidation) answer.has_client = clients.tracking.Receive(*question.invalidation);
  if (question.wants_script)
    answer.script = clients.running_script.Describe(env.Now(), kCommandBytesMax);
  if (question.wants_shards) answer.led = leaders.LedHere();
  return answer;
}

PauseState Routing::DescribePause() const {
  return clients.pause.Describe(env.Now());
}

void Routing::AdoptPause(const PauseState& pause) {
  if (clients.pause.Adopt(pause, env.Now())) clients.ResumeClients();
}

std::shared_ptr<ShardGroup> Routing::SystemGroup() const {
  std::shared_ptr<GroupDriver> driver = env.ports.groups->Find(kSystemGroup);
  return driver == nullptr ? nullptr : MakeShardGroup(std::move(driver));
}

void Routing::ProposeSystemCommand(const std::shared_ptr<ShardGroup>& group, std::string command,
                                   UniqueFunction<void(Result<Reply>)> done) const {
  if (group == nullptr) {
    return done(MakeError(ErrorCode::kUnavailable, "the system group has not started"));
  }
  ForwardRequest request{.group = kSystemGroup,
                         .commands = {std::move(command)},
                         .version = RespVersion::kResp3,
                         .time_left = env.options.leaderless_wait};
  if (group->IsLeader()) {
    return ProposeBatch(*group, std::move(request.commands), TraceContext(),
                        [done = std::move(done)](std::vector<CommandOutcome> outcomes) mutable {
                          done(SystemResultOf(std::move(outcomes.front())));
                        });
  }
  const NodeId leader = group->Leader();
  if (leader == kNoNode || leader == env.options.node) {
    return done(MakeError(ErrorCode::kUnavailable, "the system group has no leader"));
  }
  Forward(
      leader, EncodePeerRequest(request), env.Now() + request.time_left,
      [done = std::move(done)](const ForwardReply& reply) mutable { done(SystemResultOf(reply)); });
}

}  // namespace seshat
