#include "routing/stage.h"

#include <algorithm>
#include <utility>

#include "routing/node_survey.h"
#include "routing/request_traces.h"
#include "seshat/base/check.h"
#include "seshat/replica/outcome_replies.h"
#include "seshat/resp/reply_decoder.h"

namespace seshat {

namespace {

// A leader that has handed over answers sooner.
constexpr Duration kPatienceWithLeader = std::chrono::milliseconds(300);

// Threads: as StageOwner.
class CallbackOwner final : public StageOwner {
 public:
  CallbackOwner(Stage& stage, UniqueFunction<void(std::vector<Stage::Answer>)> done)
      : stage_(stage), done_(std::move(done)) {}
  void OnStageDone() override { std::exchange(done_, nullptr)(stage_.TakeAnswers()); }

 private:
  Stage& stage_;  // it keeps this
  UniqueFunction<void(std::vector<Stage::Answer>)> done_;
};

}  // namespace

MonotonicTime EndOfWaiting(MonotonicTime start, std::int64_t timeout_ms) {
  constexpr std::int64_t kCenturyMs = std::int64_t{100} * 365 * 24 * 3600 * 1000;
  return timeout_ms == 0 || timeout_ms >= kCenturyMs
             ? kNever
             : start + std::chrono::milliseconds(timeout_ms);
}

Reply Stage::Answer::Decoded() const {
  if (encoded.empty()) return reply;
  RespDecoder decoder;
  decoder.Feed(encoded);
  Result<std::optional<Reply>> decoded = decoder.Next();
  if (!decoded || !*decoded) return OutcomeUnknown("another node's answer does not decode");
  return **std::move(decoded);
}

std::optional<TurnedAway> Stage::Answer::WhyTurnedAway() const {
  if (!encoded.starts_with('-')) return seshat::WhyTurnedAway(reply);
  return seshat::WhyTurnedAway(std::string_view(encoded).substr(1, encoded.size() - 3));
}

Stage::Stage(StageSetup setup) : setup_(std::move(setup)) {}

MonotonicTime Stage::deadline() const {
  return setup_.started_at + setup_.context->options.request_timeout;
}

void Stage::AddSettled(const CommandSpec* spec, Reply reply) {
  answers_.push_back({.spec = spec, .settled = true, .reply = std::move(reply)});
}

std::size_t Stage::AddOpen(const CommandSpec& spec) {
  answers_.push_back({.spec = &spec});
  return answers_.size() - 1;
}

void Stage::Launch() {
  launching_ = true;
  watched_ = true;
  lane().Watch(shared_from_this());
  Start();
  launching_ = false;
}

void Stage::Launch(UniqueFunction<void(std::vector<Answer>)> done) {
  setup_.kept_owner = std::make_shared<CallbackOwner>(*this, std::move(done));
  setup_.owner = setup_.kept_owner.get();
  Launch();
}

void Stage::Abandon() {
  setup_.owner = nullptr;
  OnAbandoned();
}

Duration Stage::age() const {
  return context().ports.clock->Now() - started_at();
}

void Stage::Settle(std::size_t index, Reply reply) {
  SESHAT_CHECK(!answers_[index].settled);
  answers_[index].settled = true;
  answers_[index].reply = std::move(reply);
}

void Stage::SettleEncoded(std::size_t index, std::string encoded) {
  SESHAT_CHECK(!answers_[index].settled);
  answers_[index].settled = true;
  answers_[index].encoded = std::move(encoded);
}

void Stage::SettleAll(const Reply& reply) {
  for (std::size_t i = 0; i < answers_.size(); ++i) {
    if (!answers_[i].settled) Settle(i, reply);
  }
  Finish();
}

void Stage::Finish() {
  SESHAT_CHECK(!finished_);
  finished_ = true;
  const std::shared_ptr<Stage> self = shared_from_this();  // the lane may have the last one
  if (watched_) lane().Unwatch(*this);
  watched_ = false;
  if (launching_) {
    // The owner is still in the middle of launching: it is told on the next turn.
    lane().Push([self] { self->TellOwner(); });
    return;
  }
  TellOwner();
}

void Stage::TellOwner() {
  if (setup_.owner != nullptr) return setup_.owner->OnStageDone();
  TraceStage(context(), *this, context().ports.clock->Now());
  OnUnclaimed();
}

Stage::Parking Stage::Park(std::size_t open_commands) {
  const MonotonicTime now = context().ports.clock->Now();
  if (leaderless_since_ == kNever) leaderless_since_ = now;
  if (now - leaderless_since_ >= context().options.leaderless_wait) return Parking::kTooLong;
  const std::size_t before = context().parked_commands.fetch_add(open_commands);
  if (before + open_commands > context().options.parked_commands_max) {
    context().parked_commands.fetch_sub(open_commands);
    return Parking::kTooMany;
  }
  parked_commands_ = open_commands;
  lane().Park(shared_from_this());
  return Parking::kParked;
}

NodeId Stage::LeaderToAsk(NodeId hint) {
  NodeId leader = hint;
  if (leader == kNoNode && replica() != nullptr) leader = replica()->Leader();
  if (leader == kNoNode && replica() == nullptr) {
    std::vector<NodeId> others = route().replicas;
    std::erase(others, context().options.node);
    if (guesses_ == 0) leader = context().router.LeaderOf(group());
    if (leader == kNoNode && !others.empty()) leader = others[guesses_ % others.size()];
    ++guesses_;
  }
  return leader == context().options.node ? kNoNode : leader;
}

void Stage::CallLeader(NodeId to, const ForwardRequest& request,
                       UniqueFunction<void(Result<std::string>)> done) {
  call_.to = to;
  call_.done = std::move(done);
  // With several shards every node leads some, so any silent node would hold up all clients.
  if (setup_.table->shards().size() > 1) {
    call_.overdue_at = context().ports.clock->Now() + call_.patience * kPatienceWithLeader;
  }
  context().ports.transport->Call(
      to, CallKind::kForward, EncodeForwardRequest(request), deadline(),
      [self = shared_from_this(), number = call_.number](Result<std::string> answer) mutable {
        IoLane& lane = self->lane();
        lane.Push([stage = std::move(self), number, answer = std::move(answer)]() mutable {
          if (stage->call_.number == number) stage->EndCall(std::move(answer));
        });
      });
}

void Stage::EndCall(Result<std::string> answer) {
  ++call_.number;
  call_.overdue_at = kNever;
  std::exchange(call_.done, nullptr)(std::move(answer));
}

void Stage::OnCallOverdue() {
  // The balancer tells of a new leader too, but only after its next round of reports.
  if (!HasCurrentReplica(route(), context().options.node)) {
    for (const NodeId node : route().replicas) {
      if (node != call_.to) context().survey->FindLeadersOn(setup_.context, node);
    }
  }
  const NodeId leader = context().router.LeaderOf(group());
  if (leader == kNoNode || leader == call_.to) return;
  call_.patience *= 2;  // if the router is wrong, a long command must still come to its end
  guesses_ = 0;
  EndCall(MakeError(ErrorCode::kOutcomeUnknown, "another node leads by now"));
}

void Stage::Unpark() {
  context().parked_commands.fetch_sub(parked_commands_);
  parked_commands_ = 0;
  UseShard(group());
}

void Stage::UseShard(GroupId group) {
  const std::shared_ptr<const RoutingTable>& newest = lane().Table(context().router);
  const ShardRoute* const route = newest->FindGroup(group);
  if (route == nullptr) return;
  setup_.table = newest;
  setup_.route = route;
}

}  // namespace seshat
