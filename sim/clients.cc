#include "clients.h"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <utility>

#include <fmt/format.h>

namespace seshat {
namespace {

// A few seconds' work. Few histories need more, and say so: many unknown writes that fit one reply.
constexpr std::size_t kPossibilitiesMax = 10'000;
constexpr Duration kTtlClientPauseMax = std::chrono::milliseconds(60);
constexpr Duration kRushLength = std::chrono::milliseconds(20);
constexpr Duration kRushPauseMax = std::chrono::microseconds(500);

}  // namespace

SimClients::SimClients(SimScheduler& scheduler, std::vector<SimNode*> nodes, ClockBounds& clocks,
                       SimClientOptions options, std::function<void(std::string)> fail)
    : scheduler_(scheduler),
      nodes_(std::move(nodes)),
      options_(options),
      fail_(std::move(fail)),
      workload_(options.spreads_keys),
      append_workload_(options.spreads_keys) {
  const std::size_t count = options.clients + options.ttl_clients;
  clients_.reserve(count);  // they are referred to
  for (std::size_t i = 0; i < count; ++i) {
    clients_.push_back(
        {.number = i + 1,
         .node = nodes_[i % nodes_.size()],
         .probe = Probe(options.spreads_keys),
         .order = OrderStory(order_),
         .relay = RelayStory(relays_),
         .token = TokenStory(tokens_),
         .functions = FunctionStory(functions_),
         .expiry = ExpiryStory(scheduler, clocks, expiry_histories_, options.spreads_keys),
         .contention = ContentionStory(scheduler, contention_)});
  }
}

void SimClients::Start() {
  for (Client& client : clients_) Next(client);
  EndOrBeginLull();
}

// In a lull, who has long been cut off has everything that there is, and may still be elected.
void SimClients::EndOrBeginLull() {
  if (!options_.lulls) return;
  is_lull_ = !is_lull_;
  scheduler_.After(scheduler_.Between(std::chrono::seconds(1), std::chrono::seconds(4)),
                   [this] { EndOrBeginLull(); });
}

void SimClients::UseOnly(const std::vector<SimNode*>& nodes) {
  nodes_ = nodes;
  options_.writes_permille = SimClientOptions().writes_permille;  // it is they that show progress
  options_.lulls = false;
  is_lull_ = false;
  for (Client& client : clients_) GiveUp(client);
}

void SimClients::SpareDatabases() {
  spares_databases_ = true;
  for (Client& client : clients_) client.pairs.SpareDatabases();
}

void SimClients::DemandReplies() {
  is_stopped_ = false;
  demands_replies_ = true;
  options_.patience = std::chrono::seconds(5);
  for (Client& client : clients_) GiveUp(client);
}

bool SimClients::IsAwaitingReplies() const {
  return std::ranges::any_of(clients_, [](const Client& client) {
    return client.story != nullptr || !client.under_way.empty();
  });
}

// A rush makes commands overlap, and the longer pauses between rushes keep a run as cheap as
// others.
Duration SimClients::DrawPause(const Client& client) {
  if (UsesTtls(client)) return scheduler_.Between(Duration(0), kTtlClientPauseMax);
  if (!options_.contends) return scheduler_.Between(Duration(0), options_.pause_max);
  const Duration period = 10 * options_.pause_max;
  const Duration phase = scheduler_.now() % period;
  if (phase < kRushLength) return scheduler_.Between(Duration(0), kRushPauseMax);
  return std::min(period - phase, scheduler_.Between(Duration(0), period));
}

void SimClients::Next(Client& client) {
  const std::uint64_t pipeline = ++client.pipeline;
  scheduler_.After(DrawPause(client), [this, &client, pipeline] {
    if (!is_stopped_ && client.pipeline == pipeline) BeginPipeline(client);
  });
}

bool SimClients::Connect(Client& client) {
  Random& random = scheduler_.random();
  if (client.connection && !random.Chance(1, 10)) return true;
  if (client.connection) std::exchange(client.connection, nullptr)->HangUp();
  client.node = nodes_[random.Below(nodes_.size())];
  client.connection = client.node->Connect(
      {.on_reply = [this, &client](Reply reply) { OnReply(client, std::move(reply)); },
       .on_broken = [this, &client] { OnBroken(client); }});
  return client.connection != nullptr;
}

// Two clients only read: where all write, they all soon wait for a leader that is cut off, and
// nobody sees what others do.
bool SimClients::MayWrite(const Client& client) {
  constexpr std::size_t kReaders = 2;
  return client.number > kReaders && AllowsWrite();
}

bool SimClients::AllowsWrite() {
  return !is_lull_ && scheduler_.random().Chance(options_.writes_permille, 1000);
}

KeyCommand SimClients::ChooseCommand(const Client& client) {
  KeyCommand command = workload_.Next(scheduler_.random());
  if (command.IsRead() || MayWrite(client)) return command;
  return {.kind = command.keys.size() > 1 ? KeyCommand::Kind::kMGet : KeyCommand::Kind::kGet,
          .keys = std::move(command.keys)};
}

Story* SimClients::ChooseStoryOfSlots(Client& client) {
  const std::uint64_t choice = scheduler_.random().Below(14);
  if (choice >= 8) return &client.token;
  if (choice == 0) return &client.retries;
  if (choice < 3) return &client.relay;
  if (choice < 5 && !spares_databases_ && !client.database.HasEnded()) return &client.database;
  return &client.order;
}

Story* SimClients::ChooseStory(Client& client) {
  Random& random = scheduler_.random();
  if (UsesTtls(client)) {
    client.expiry.AllowWrites(MayWrite(client));
    return &client.expiry;
  }
  if (options_.contends && random.Chance(3, 4)) {
    const SimNode& node = *client.node;
    client.pairs.SetFeatureLevel(node.is_running() ? node.cluster()->feature_level
                                                   : kFeatureLevelLiveMin);
    if (random.Chance(1, 6)) return &client.pairs;
    client.contention.AllowWrites(MayWrite(client));
    return &client.contention;
  }
  // Some do nothing else, and so are not held up when shard 1 is out of reach.
  if (options_.calls_functions && client.number % 2 == 0) return &client.functions;
  if (favors_tokens_ && random.Chance(7, 8)) return &client.token;
  if (options_.replaces_pages && client.number > 5 && !is_lull_) return &client.pages;
  if (options_.spreads_keys && random.Chance(1, 2) && MayWrite(client)) {
    return ChooseStoryOfSlots(client);
  }
  if (client.probe.IsUnderWay()) return is_lull_ ? nullptr : &client.probe;
  if (!random.Chance(1, 12) || !MayWrite(client)) return nullptr;
  if (random.Chance(1, 4)) return &client.mixed;
  if (random.Chance(1, 3)) return &client.retries;
  return &client.probe;
}

std::vector<CommandText> SimClients::ChooseCommands(Client& client) {
  Random& random = scheduler_.random();
  if (Story* const story = ChooseStory(client)) {
    client.story = story;
    return story->NextCommands(random, client.number);
  }
  std::vector<CommandText> commands;
  const std::size_t count = random.Chance(1, 4) ? 2 + random.Below(3) : 1;
  for (std::size_t i = 0; i < count; ++i) {
    Request request;
    const std::string where =
        fmt::format("client {}, node {}", client.number, client.node->id().value());
    std::vector<CommandText> texts;
    if (random.Chance(options_.spreads_keys ? 2 : 1, 8)) {
      request.appends = append_workload_.Next(random, MayWrite(client));
      request.appends->transaction.called = scheduler_.now();
      request.appends->transaction.where = where;
      texts = TextOf(*request.appends);
    } else {
      ClientOperation& operation = request.operation;
      operation.command = ChooseCommand(client);
      operation.called = scheduler_.now();
      operation.where = where;
      request.is_transaction = !FitsOneCommand(operation.command) || random.Chance(1, 8);
      texts = TextOf(operation.command, request.is_transaction);
      if (texts.front().front() == "GET" && random.Chance(1, 3)) {
        texts = {{"EVAL", "return redis.call('GET', KEYS[1])", "1", texts.front().back()}};
      }
    }
    request.replies_awaited = texts.size();
    std::ranges::move(texts, std::back_inserter(commands));
    client.under_way.push_back(std::move(request));
  }
  return commands;
}

void SimClients::BeginPipeline(Client& client) {
  if (!Connect(client)) return Next(client);
  scheduler_.After(options_.patience, [this, &client, pipeline = client.pipeline] {
    if (client.pipeline != pipeline) return;
    if (!client.demanded.empty()) fail_("a healed cluster does not answer " + client.demanded);
    GiveUp(client);
  });
  std::vector<CommandText> commands = ChooseCommands(client);
  if (on_send_) std::ranges::for_each(commands, on_send_);
  if (demands_replies_) client.demanded = ShortText(commands);
  if (scheduler_.prints_trace()) {
    scheduler_.Print(fmt::format("client {} sends {}", client.number, ShortText(commands)),
                     client.node->id());
  }
  client.connection->Send(std::move(commands));
}

void SimClients::OnReply(Client& client, Reply reply) {
  if (scheduler_.prints_trace()) {
    scheduler_.Print(fmt::format("client {} gets {:.200}", client.number, ToString(reply)),
                     client.node->id());
  }
  if (!client.demanded.empty() && IsOfCluster(reply) && !NeedsOperator(reply)) {
    fail_(fmt::format("a healed cluster answers {} to {}", reply.text, client.demanded));
  }
  if (client.story != nullptr) {
    if (const auto wrong = client.story->OnReply(reply)) fail_(*wrong);
    if (client.story->IsAwaitingReply()) return;
    client.story = nullptr;
    return Next(client);
  }
  if (client.under_way.empty()) return fail_("a command was answered twice");
  Request& first = client.under_way.front();
  first.replies.push_back(std::move(reply));
  if (first.replies.size() < first.replies_awaited) return;
  Request request = std::move(first);
  client.under_way.pop_front();
  Finish(std::move(request));
  if (client.under_way.empty()) Next(client);
}

void SimClients::Finish(Request request) {
  Reply reply = request.replies.back();  // of a transaction: to EXEC
  if (!request.appends) {
    reply = ToModel(request.operation.command, request.is_transaction, std::move(reply));
  }
  if (SaysUnknown(reply)) return CountUnknown(std::move(request));
  if (SaysNotApplied(reply)) {
    ++not_applied_;
    if (!request.appends) return;
    request.appends->transaction.outcome = TransactionOutcome::kNotApplied;
    return Keep(std::move(request));
  }
  ++(request.IsRead() ? reads_answered_ : writes_acknowledged_);
  scheduler_.Note("answered", kNoNode, history_.size() + append_history_.size(),
                  static_cast<std::uint64_t>(reply.integer) + reply.text.size());
  if (!request.appends) {
    request.operation.returned = scheduler_.now();
    request.operation.reply = std::move(reply);
  } else if (!TakeReplies(std::move(request.replies), scheduler_.now(), *request.appends)) {
    return fail_("a transaction on lists was answered " + ToString(reply));
  }
  Keep(std::move(request));
}

void SimClients::CountUnknown(Request request) {
  if (request.IsRead()) return;
  ++outcomes_unknown_;
  scheduler_.Note("outcome unknown", kNoNode, history_.size() + append_history_.size());
  Keep(std::move(request));
}

void SimClients::Keep(Request request) {
  if (request.appends) {
    append_history_.push_back(std::move(request.appends->transaction));
  } else {
    history_.push_back(std::move(request.operation));
  }
}

void SimClients::OnBroken(Client& client) {
  client.connection = nullptr;
  GiveUp(client);
}

void SimClients::GiveUp(Client& client) {
  if (client.connection) std::exchange(client.connection, nullptr)->HangUp();
  if (client.story != nullptr) std::exchange(client.story, nullptr)->GiveUp();
  for (Request& request : std::exchange(client.under_way, {})) {
    CountUnknown(std::move(request));
  }
  Next(client);
}

std::optional<std::string> SimClients::FindAppendAnomaly() const {
  return FindAnomaly(append_history_).or_else([this] { return FindAnomaly(contention_.history); });
}

LinearizabilityReport SimClients::CheckHistory() const {
  return CheckLinearizability(history_, {.possibilities_max = kPossibilitiesMax});
}

}  // namespace seshat
