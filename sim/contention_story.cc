#include "contention_story.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <chrono>
#include <ranges>
#include <span>
#include <string_view>
#include <utility>

#include <fmt/format.h>

#include "key_model.h"

namespace seshat {
namespace {

// After so many values new keys are used, because a read costs as much as its key is long.
constexpr std::uint64_t kValuesOfContendedKeys = 300;
constexpr std::size_t kStampsMax = 50;
constexpr std::size_t kValueWidth = 6;

// The tags a, b and c are in the last, the first and the second quarter of the slots.
constexpr std::array kContendedStrings = {"string1{a}", "string2{a}", "string3{b}", "string4{c}"};
constexpr std::array kContendedLists = {"list1{a}", "list2{b}"};

constexpr const char* kRunOnEachKey =
    "local r = {} for i, key in ipairs(KEYS) do local name = ARGV[2 * i - 1] "
    "if name == 'LRANGE' then r[i] = redis.call(name, key, 0, -1) "
    "elseif name == 'GET' then r[i] = redis.call(name, key) "
    "else r[i] = redis.call(name, key, ARGV[2 * i]) end end return r";

bool IsListKey(std::string_view key) {
  return key.starts_with("list") || key.starts_with("feed");
}

std::string ValueText(std::uint64_t value) {
  return fmt::format("{:0{}}", value, kValueWidth);
}

bool ParseValues(std::string_view text, std::vector<std::uint64_t>& values) {
  for (; text.size() >= kValueWidth; text.remove_prefix(kValueWidth)) {
    const char* const end = text.data() + kValueWidth;
    if (std::from_chars(text.data(), end, values.emplace_back()).ptr != end) return false;
  }
  return text.empty();
}

CommandText CommandOf(const AppendOperation& operation) {
  const bool is_list = IsListKey(operation.key);
  if (operation.is_append)
    return {is_list ? "RPUSH" : "APPEND", operation.key, ValueText(operation.values.front())};
  if (is_list) return {"LRANGE", operation.key, "0", "-1"};
  return {"GET", operation.key};
}

CommandText EvalOf(const std::vector<AppendOperation>& operations) {
  CommandText text = {"EVAL", kRunOnEachKey, fmt::to_string(operations.size())};
  for (const AppendOperation& operation : operations) text.push_back(operation.key);
  for (const AppendOperation& operation : operations) {
    const CommandText command = CommandOf(operation);
    text.insert(text.end(), {command.front(), command.back()});
  }
  return text;
}

// Whether an MSET has been answered so recently that its shards may have yet to run it.
bool HasFreshStamp(const std::vector<AppendTransaction>& history, SimTime now) {
  constexpr std::size_t kRecentTransactions = 100;
  return std::ranges::any_of(history | std::views::reverse | std::views::take(kRecentTransactions),
                             [&](const AppendTransaction& each) {
                               return each.where.ends_with("MSET") &&
                                      now < each.returned + std::chrono::milliseconds(1);
                             });
}

bool IsNullReply(const Reply& reply) {
  return reply.type == Reply::Type::kNull || reply.type == Reply::Type::kNullArray;
}

}  // namespace

std::vector<CommandText> ContentionStory::NextCommands(Random& random, std::size_t client) {
  if (may_write_ && HasFreshStamp(shared_.history, scheduler_.now()) && random.Chance(3, 4)) {
    // A write or a script in one shard must not pass that MSET.
    const AppendOperation read{.key = StampKey(random.Below(2))};
    const bool is_script = random.Chance(1, 2);
    requests_.push_back(
        {.form = is_script ? Form::kScript : Form::kCommand,
         .operations = {read},
         .commands = {is_script ? EvalOf({read}) : CommandText{"GETEX", read.key}}});
  } else if (may_write_ && random.Chance(1, 12)) {
    AddBlocking(random);
  } else if (may_write_ && !shared_.is_stamping && random.Chance(1, 6)) {
    AddMSet();  // alone, it is answered before the shards have run it
  } else {
    // Most pipelines have no script, and so need no coordinator.
    const bool is_plain = random.Chance(3, 4);
    if (may_write_ && random.Chance(1, 24)) AddOverBudget(random, client);
    for (std::uint64_t i = random.Chance(1, 2) ? 1 : 2 + random.Below(5); i > 0; --i)
      AddAny(random, is_plain);
  }
  std::vector<CommandText> commands;
  ++shared_.last_pipeline;
  for (Request& request : requests_) {
    request.place = shared_.history.size();
    shared_.history.push_back(
        {.where = fmt::format("client {}, {}", client, request.commands.back().front()),
         .called = scheduler_.now(),
         .operations = std::move(request.operations),
         .pipeline = shared_.last_pipeline});
    commands.append_range(request.commands);
  }
  return commands;
}

std::string ContentionStory::DrawKey(Random& random, bool is_string) const {
  const auto names = is_string ? std::span<const char* const>(kContendedStrings) : kContendedLists;
  return fmt::format("{}:{}", names[random.Below(names.size())],
                     shared_.last_value / kValuesOfContendedKeys);
}

std::string ContentionStory::StampKey(std::size_t which) const {
  return fmt::format("stamp{{{}}}:{}", "ab"[which], shared_.stamps.size() - 1);
}

AppendOperation ContentionStory::DrawOperation(Random& random, bool appends) {
  if (!appends && random.Chance(1, 4)) return {.key = StampKey(random.Below(2))};
  AppendOperation operation{.is_append = appends, .key = DrawKey(random, random.Chance(2, 3))};
  if (appends) operation.values = {++shared_.last_value};
  return operation;
}

void ContentionStory::AddAny(Random& random, bool is_plain) {
  if (!is_plain && random.Chance(1, 2)) {
    requests_.push_back(
        DrawTransaction(random, random.Chance(1, 4) ? Form::kWatchedExec : Form::kScript));
    return;
  }
  const std::uint64_t choice = random.Below(12);
  if (choice < 2) return AddMGet(random);
  if (choice < 4) return requests_.push_back(DrawTransaction(random, Form::kExec));
  if (choice == 4 && may_write_ && !shared_.is_stamping) return AddMSet();
  if (choice < 8 && may_write_ && !shared_.empty_feeds.empty()) return AddFeeding();
  AddCommand(DrawOperation(random, may_write_ && random.Chance(3, 4)));
}

void ContentionStory::AddCommand(AppendOperation operation) {
  requests_.push_back({.operations = {operation}, .commands = {CommandOf(operation)}});
}

void ContentionStory::AddMGet(Random& random) {
  Request request{.form = Form::kMGet, .commands = {{"MGET"}}};
  const bool is_in_one_slot = random.Chance(1, 2);
  for (const std::size_t count = 2 + random.Below(2); request.operations.size() < count;) {
    const std::string key = random.Chance(1, 4) ? StampKey(random.Below(2)) : DrawKey(random, true);
    if (is_in_one_slot && !key.contains("{a}")) continue;
    request.operations.push_back({.key = key});
    request.commands.front().push_back(key);
  }
  requests_.push_back(std::move(request));
}

void ContentionStory::AddMSet() {
  Request request{.form = Form::kMSet, .commands = {{"MSET"}}};
  const std::uint64_t value = shared_.stamps.back().emplace_back(++shared_.last_value);
  shared_.is_stamping = true;
  for (std::size_t which = 0; which < 2; ++which) {
    request.operations.push_back({.is_append = true, .key = StampKey(which), .values = {value}});
    request.commands.front().append_range(std::array{StampKey(which), ValueText(value)});
  }
  requests_.push_back(std::move(request));
}

ContentionStory::Request ContentionStory::DrawTransaction(Random& random, Form form) {
  Request request{.form = form};
  const bool watches = form == Form::kWatchedExec;
  if (watches) {
    const AppendOperation& read = request.operations.emplace_back(DrawOperation(random, false));
    request.commands = {{"WATCH", read.key}, CommandOf(read)};
  }
  for (std::uint64_t i = 1 + random.Below(3); i > 0; --i)
    request.operations.push_back(DrawOperation(random, may_write_ && random.Chance(2, 3)));
  if (form == Form::kScript) {
    request.commands = {EvalOf(request.operations)};
  } else {
    request.commands.push_back({"MULTI"});
    for (const AppendOperation& operation : std::span(request.operations).subspan(watches ? 1 : 0))
      request.commands.push_back(CommandOf(operation));
    request.commands.push_back({"EXEC"});
  }
  return request;
}

// A shard that has to roll a command back pauses there, even within a transaction. The set is
// absent when the pipeline is parked, so the read looks cheap then.
void ContentionStory::AddOverBudget(Random& random, std::size_t client) {
  const std::string key = fmt::format("set{{{}}}:{}", "ab"[random.Below(2)], client);
  requests_.push_back({.form = Form::kUnchecked, .commands = {{"SADD", key, "member"}}});
  Request& exec = requests_.emplace_back(DrawTransaction(random, Form::kExec));
  exec.commands.insert(exec.commands.begin() + 2, {"SRANDMEMBER", key, "-3000000"});
  exec.is_over_budget = true;
  requests_.push_back({.form = Form::kUnchecked, .commands = {{"DEL", key}}});
}

void ContentionStory::AddBlocking(Random& random) {
  const std::uint64_t value = ++shared_.last_value;
  const std::string feed = fmt::format("feed{{{}}}:{}", "ab"[random.Below(2)], value);
  const std::string seconds = fmt::format("0.{:02}", 1 + random.Below(10));
  const bool moves = random.Chance(2, 3);
  shared_.empty_feeds.push_back({.value = value, .key = feed, .is_moved = moves});
  Request request{.form = Form::kBlocking,
                  .operations = {{.key = feed}},
                  .commands = {{"BLPOP", feed, seconds}}};
  if (moves) {
    const std::string list = DrawKey(random, false);
    request.commands = {{"BLMOVE", feed, list, "LEFT", "RIGHT", seconds}};
    request.operations.push_back({.is_append = true, .key = list, .values = {value}});
    request.operations.push_back({.is_append = true, .key = "taken:" + feed, .values = {value}});
  }
  requests_.push_back(std::move(request));
}

void ContentionStory::AddFeeding() {
  const SharedContention::Feed feed = std::move(shared_.empty_feeds.front());
  shared_.empty_feeds.pop_front();
  AddCommand({.is_append = true, .key = feed.key, .values = {feed.value}});
  if (!feed.is_moved) return;
  requests_.push_back({.form = Form::kFeedLength,
                       .operations = {{.key = "taken:" + feed.key}},
                       .commands = {{"LLEN", feed.key}}});
}

std::optional<std::string> ContentionStory::OnReply(const Reply& reply) {
  requests_.front().replies.push_back(reply);
  if (requests_.front().replies.size() < requests_.front().commands.size()) return std::nullopt;
  Request request = std::move(requests_.front());
  requests_.pop_front();
  AppendTransaction& transaction = shared_.history[request.place];
  transaction.returned = scheduler_.now();
  const bool is_rolled_back =
      request.is_over_budget && reply.text.ends_with("limits.command_bytes_max); not applied");
  if (SaysNotApplied(reply) || is_rolled_back)
    transaction.outcome = TransactionOutcome::kNotApplied;
  const bool fits =
      IsOfCluster(reply) || is_rolled_back || (!reply.IsError() && Finish(request, transaction));
  OnEnded(request);
  if (fits) return std::nullopt;
  return fmt::format("{} is answered {}", ShortText(request.commands), ToString(reply));
}

bool ContentionStory::Finish(Request& request, AppendTransaction& transaction) {
  std::vector<AppendOperation>& operations = transaction.operations;
  Reply& reply = request.replies.back();
  transaction.outcome = TransactionOutcome::kDone;
  switch (request.form) {
    case Form::kCommand:
      return TakeResult(reply, operations.front());
    case Form::kMSet:
      return reply.text == "OK";
    case Form::kBlocking:
      if (IsNullReply(reply)) operations.resize(1);
      return ParseValues((reply.items.empty() ? reply : reply.items.back()).text,
                         operations.front().values);
    case Form::kFeedLength: {
      const AppendTransaction& push = shared_.history[request.place - 1];
      if (push.outcome != TransactionOutcome::kDone) {
        operations.clear();
      } else if (reply.integer == 0) {
        operations.front().values = push.operations.front().values;
      }
      return true;
    }
    case Form::kWatchedExec:
      if (IsNullReply(reply)) {
        transaction.outcome = TransactionOutcome::kNotApplied;
        return true;
      }
      if (request.replies[0].IsError() || request.replies[1].IsError()) {
        operations.erase(operations.begin());  // EXEC did not depend on the read
      } else {
        reply.items.insert(reply.items.begin(), request.replies[1]);
      }
      break;
    case Form::kExec:
      if (request.is_over_budget && reply.items.size() > 1)
        reply.items.erase(reply.items.begin() + 1);
      break;
    case Form::kUnchecked:
      return true;
    case Form::kMGet:
    case Form::kScript:
      break;
  }
  if (reply.items.size() != operations.size()) return false;
  for (std::size_t i = 0; i < operations.size(); ++i) {
    if (!TakeResult(reply.items[i], operations[i])) return false;
  }
  return true;
}

bool ContentionStory::TakeResult(const Reply& result, AppendOperation& operation) const {
  if (result.IsError()) return false;
  if (operation.is_append) {
    operation.length =
        static_cast<std::size_t>(result.integer) / (IsListKey(operation.key) ? 1 : kValueWidth);
    return operation.length > 0;
  }
  std::vector<std::uint64_t>& values = operation.values;
  for (const Reply& element : result.items) {
    if (!ParseValues(element.text, values)) return false;
  }
  if (!ParseValues(result.text, values)) return false;
  if (!operation.key.starts_with("stamp") || values.empty()) return true;
  const std::vector<std::uint64_t>& sent =
      shared_.stamps.at(std::stoul(operation.key.substr(operation.key.find(':') + 1)));
  values.insert(values.begin(), sent.begin(), std::ranges::lower_bound(sent, values.front()));
  return true;
}

void ContentionStory::OnEnded(const Request& request) {
  const AppendTransaction& transaction = shared_.history[request.place];
  if (request.form == Form::kBlocking) {
    std::erase_if(shared_.empty_feeds,
                  [&](const auto& feed) { return feed.key == transaction.operations.front().key; });
  }
  if (request.form != Form::kMSet) return;
  shared_.is_stamping = false;
  if (transaction.outcome == TransactionOutcome::kNotApplied) shared_.stamps.back().pop_back();
  if (transaction.outcome == TransactionOutcome::kUnknown ||
      shared_.stamps.back().size() == kStampsMax) {
    shared_.stamps.emplace_back();
  }
}

void ContentionStory::GiveUp() {
  for (const Request& request : std::exchange(requests_, {})) OnEnded(request);
}

}  // namespace seshat
