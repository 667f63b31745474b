#include "drill.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "seshat/apply/data_command.h"
#include "seshat/keyspace/shard_state.h"
#include "seshat/v1/forward.pb.h"
#include "story.h"

namespace seshat {

std::optional<v1::ShardStep> StepIn(const std::string& command) {
  DataCommand decoded;
  v1::ShardStep step;
  const bool is_step = DecodeDataCommand(command, decoded) && decoded.arguments.size() == 2 &&
                       decoded.arguments[0] == kShardStep &&
                       step.ParseFromString(std::string(decoded.arguments[1]));
  return is_step ? std::optional(std::move(step)) : std::nullopt;
}

Drill::Drill(SimScheduler& scheduler, SimNetwork& network, int database)
    : scheduler_(scheduler), network_(network), database_(database) {
  network_.Intercept(std::bind_front(&Drill::Intercept, this));
}

Drill::~Drill() {
  network_.Intercept(nullptr);
  for (Trap& trap : traps_) Release(trap);
  for (const Client& client : clients_) {
    if (client.connection != nullptr) client.connection->HangUp();
  }
}

const Drill::Client& Drill::Send(SimNode& node, std::vector<CommandText> commands) {
  Client& client = clients_.emplace_back();
  client.commands = {{"SELECT", fmt::to_string(database_)}};
  client.commands.append_range(commands);
  client.connection =
      node.Connect({[&client](Reply reply) { client.replies.push_back(std::move(reply)); }, [] {}});
  if (scheduler_.prints_trace())
    scheduler_.Print("a drill sends " + ShortText(commands), node.id());
  if (client.connection != nullptr) client.connection->Send(client.commands);
  return client;
}

Reply Drill::Await(const Client& client) {
  using std::chrono::seconds;
  const auto is_answered = [&] { return client.is_answered(); };
  if (!scheduler_.RunUntil(is_answered, scheduler_.now() + seconds(1))) {
    for (Trap& trap : traps_) Release(trap);
  }
  if (!scheduler_.RunUntil(is_answered, scheduler_.now() + seconds(5))) {
    Expect(false, "a cluster at rest does not answer " + ShortText(client.commands));
    return Reply::Error("no reply");
  }
  for (const Reply& reply : client.replies) {
    is_void_ = is_void_ || NeedsOperator(reply);
    Expect(!IsOfCluster(reply), fmt::format("a cluster at rest answers {} to {}", reply.text,
                                            ShortText(client.commands)));
  }
  return client.replies.back();
}

Drill::Trap& Drill::Set(Action action, std::function<bool(const Message&)> catches) {
  return traps_.emplace_back(action, std::move(catches));
}

void Drill::Release(Trap& trap) {
  trap.catches = nullptr;
  while (!trap.held.empty()) ReleaseOldest(trap);
}

void Drill::ReleaseOldest(Trap& trap) {
  if (trap.held.empty()) return;
  network_.Resume(std::move(trap.held.front()));
  trap.held.pop_front();
}

void Drill::BreakCalls(Trap& trap) {
  trap.catches = nullptr;
  for (SimNetwork::Outgoing& call : trap.held) {
    std::exchange(call.done, [](const Result<std::string>&) {})(
        MakeError(ErrorCode::kOutcomeUnknown, "the connection broke"));
  }
}

void Drill::Wait(Duration span) {
  scheduler_.RunUntil(scheduler_.now() + span);
}

void Drill::WaitFor(const std::function<bool()>& is_done) {
  scheduler_.RunUntil(is_done, scheduler_.now() + std::chrono::milliseconds(100));
}

void Drill::WaitFor(const Trap& trap) {
  WaitFor([&] { return trap.caught > 0; });
}

void Drill::Expect(bool holds, std::string_view otherwise) {
  if (!holds && !is_void_ && !failure_) failure_ = otherwise;
}

bool Drill::has_caught() const {
  return std::ranges::any_of(traps_, [](const Trap& trap) { return trap.caught > 0; });
}

bool Drill::Intercept(SimNetwork::Outgoing& outgoing) {
  Message message;
  v1::ForwardRequest request;
  if (!outgoing.done) {
    message.payload = outgoing.bytes;
  } else if (outgoing.kind == CallKind::kForward && request.ParseFromString(outgoing.bytes)) {
    message.is_question = IsTransactionQuestion(outgoing.bytes);
    message.shard = GroupId(request.group_id());
    if (request.commands_size() == 1)
      message.step = StepIn(request.commands(0)).value_or(v1::ShardStep());
  }
  const auto trap = std::ranges::find_if(
      traps_, [&](const Trap& each) { return each.catches && each.catches(message); });
  if (trap == traps_.end()) return false;
  ++trap->caught;
  if (trap->action == Action::kCount) return false;
  scheduler_.Note("a drill stops a message to", outgoing.from, outgoing.to.value());
  if (trap->action == Action::kHold) {
    trap->held.push_back(std::move(outgoing));
  } else {
    outgoing.done(MakeError(ErrorCode::kUnavailable, "not connected"));
  }
  return true;
}

}  // namespace seshat
