#include "append_workload.h"

#include <charconv>
#include <optional>
#include <span>
#include <string>
#include <utility>

#include <fmt/format.h>

namespace seshat {
namespace {

// Then others begin: each read costs as much as its list is long.
constexpr std::uint64_t kValuesOfLists = 1000;

std::optional<std::uint64_t> NumberOf(const Reply& reply) {
  std::uint64_t number = 0;
  const char* const end = reply.text.data() + reply.text.size();
  const bool is_number = std::from_chars(reply.text.data(), end, number).ptr == end;
  return is_number ? std::optional(number) : std::nullopt;
}

CommandText TextOfOne(const AppendOperation& operation) {
  if (!operation.is_append) return {"LRANGE", operation.key, "0", "-1"};
  return {"RPUSH", operation.key, std::to_string(operation.values.front())};
}

CommandText ScriptOf(const AppendTransaction& transaction) {
  CommandText text = {"EVAL",
                      "local r = {} for i = 1, #ARGV, 2 do r[#r + 1] = ARGV[i + 1] == '' and "
                      "redis.call('LRANGE', ARGV[i], 0, -1) or "
                      "redis.call('RPUSH', ARGV[i], ARGV[i + 1]) end return r",
                      "0"};
  for (const AppendOperation& operation : transaction.operations) {
    text.push_back(operation.key);
    text.push_back(operation.is_append ? std::to_string(operation.values.front()) : "");
  }
  return text;
}

}  // namespace

AppendRequest AppendWorkload::Next(Random& random, bool may_append) {
  AppendRequest request;
  std::vector<AppendOperation>& operations = request.transaction.operations;
  for (std::uint64_t i = 0, count = 1 + random.Below(4); i < count; ++i) {
    AppendOperation& operation = operations.emplace_back();
    operation.key = fmt::format("{}{}{}", spreads_keys_ ? "l" : "{l}", "abc"[random.Below(3)],
                                last_value_ / kValuesOfLists);
    if (random.Chance(1, 2) && may_append) {
      operation.is_append = true;
      operation.values = {++last_value_};
    }
  }
  request.watches = !operations.front().is_append && random.Chance(1, 2);
  request.is_script = !request.watches && random.Chance(1, 3);
  return request;
}

std::vector<CommandText> TextOf(const AppendRequest& request) {
  if (request.is_script) return {ScriptOf(request.transaction)};
  std::vector<CommandText> texts;
  std::span<const AppendOperation> queued = request.transaction.operations;
  if (request.watches) {
    texts.push_back({"WATCH", queued.front().key});
    texts.push_back(TextOfOne(queued.front()));
    queued = queued.subspan(1);
  }
  texts.push_back({"MULTI"});
  for (const AppendOperation& operation : queued) texts.push_back(TextOfOne(operation));
  texts.push_back({"EXEC"});
  return texts;
}

bool TakeReplies(std::vector<Reply> replies, SimTime returned, AppendRequest& request) {
  using Type = Reply::Type;
  AppendTransaction& transaction = request.transaction;
  Reply& executed = replies.back();
  if (request.watches && (executed.type == Type::kNull || executed.type == Type::kNullArray)) {
    transaction.outcome = TransactionOutcome::kNotApplied;
    return true;
  }
  if (executed.type != Type::kArray) return false;
  if (request.watches) {
    if (replies[0].IsError() || replies[1].IsError()) {  // EXEC did not depend on it
      transaction.operations.erase(transaction.operations.begin());
    } else {
      executed.items.insert(executed.items.begin(), std::move(replies[1]));
    }
  }
  if (executed.items.size() != transaction.operations.size()) return false;
  for (std::size_t i = 0; i < executed.items.size(); ++i) {
    AppendOperation& operation = transaction.operations[i];
    if (executed.items[i].IsError()) return false;
    if (operation.is_append) continue;
    for (const Reply& element : executed.items[i].items) {
      const auto value = NumberOf(element);
      if (!value) return false;
      operation.values.push_back(*value);
    }
  }
  transaction.outcome = TransactionOutcome::kDone;
  transaction.returned = returned;
  return true;
}

}  // namespace seshat
