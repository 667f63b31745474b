#include "expiry_history.h"

#include <chrono>
#include <set>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "key_model.h"
#include "seshat/base/check.h"

namespace seshat {
namespace {

struct ExpiryState {
  std::optional<std::string> value = {};
  std::optional<MillisInterval> deadline = {};  // only with a value

  auto operator<=>(const ExpiryState&) const = default;
};

// The reply of PTTL or PEXPIRETIME. Empty: the client's reply contradicts the deadline.
std::optional<Reply> ReadDeadline(const ExpiryOperation& operation, ExpiryState& state) {
  if (!state.deadline) return Reply::Integer(state.value ? -1 : -2);
  const std::int64_t ms = operation.reply.integer;
  if (ms <= 0 || ms > MillisInterval::kUnbounded) return std::nullopt;
  const MillisInterval origin = operation.command.kind == ExpiryCommand::Kind::kPTtl
                                    ? operation.clock
                                    : MillisInterval{-operation.offset.high, -operation.offset.low};
  if (!state.deadline->Narrow(origin.Plus(ms))) return std::nullopt;
  return Reply::Integer(ms);
}

// Runs the command on a key that is not expired, and returns its reply.
std::optional<Reply> RunOnLiveKey(const ExpiryOperation& operation, ExpiryState& state) {
  using enum ExpiryCommand::Kind;
  const ExpiryCommand& command = operation.command;
  const MillisInterval deadline = operation.clock.Plus(command.ttl_ms);
  switch (command.kind) {
    case kGetEx:
      if (state.value) state.deadline = deadline;
      [[fallthrough]];
    case kGet:
      return state.value ? Reply::Bulk(*state.value) : Reply::Null();
    case kPTtl:
    case kPExpireTime:
      return ReadDeadline(operation, state);
    case kSet:
      state = {.value = command.value};
      return Reply::Ok();
    case kSetPxNx:
      if (state.value) return Reply::Null();
      [[fallthrough]];
    case kSetPx:
      state = {.value = command.value, .deadline = deadline};
      return Reply::Ok();
    case kSetKeepTtl:
      state.value = command.value;
      return Reply::Ok();
    case kAppend:
      state.value = state.value.value_or("") + command.value;
      return Reply::Integer(std::ssize(*state.value));
    case kPExpire:
      if (state.value) state.deadline = deadline;
      return Reply::Integer(state.value ? 1 : 0);
    case kPersist:
      return Reply::Integer(std::exchange(state.deadline, std::nullopt) ? 1 : 0);
    case kDel:
      return Reply::Integer(std::exchange(state, {}).value ? 1 : 0);
  }
  return std::nullopt;
}

// The states that agree with the operation's reply: at most one in which the key had expired, and
// one in which it had not. No clock has been past `latest`.
std::vector<ExpiryState> StatesAfter(const ExpiryOperation& operation, ExpiryState before,
                                     std::int64_t latest) {
  std::vector<ExpiryState> after;
  const auto run = [&](ExpiryState state) {
    const std::optional<Reply> reply = RunOnLiveKey(operation, state);
    if (!operation.returned || reply == operation.reply) after.push_back(std::move(state));
  };
  if (before.deadline && before.deadline->low <= latest) run({});
  if (!before.deadline || before.deadline->Narrow({.low = operation.clock.low + 1})) {
    run(std::move(before));
  }
  return after;
}

// The start of an order, and the state after it.
struct ExpiryPrefix {
  std::uint64_t done = 0;  // bit i: it contains operation i
  ExpiryState state = {};

  auto operator<=>(const ExpiryPrefix&) const = default;

  bool Contains(std::size_t i) const { return (done >> i & 1) != 0; }
};

// Null: the prefix has all operations that returned.
const ExpiryOperation* NextToReturn(std::span<const ExpiryOperation> history,
                                    const ExpiryPrefix& prefix) {
  const ExpiryOperation* next = nullptr;
  for (std::size_t i = 0; i < history.size(); ++i) {
    if (prefix.Contains(i) || !history[i].returned) continue;
    if (next == nullptr || history[i].returned < next->returned) next = &history[i];
  }
  return next;
}

std::string ExplainExpiry(const std::string& key, std::span<const ExpiryOperation> history,
                          SimTime until) {
  const auto seconds = [](SimTime time) { return std::chrono::duration<double>(time).count(); };
  std::string text = fmt::format("key {}: no order and no deadline explain its history:", key);
  for (const ExpiryOperation& operation : history) {
    if (operation.called > until) continue;
    text += fmt::format("\n  {:.6f} {}: {} -> ", seconds(operation.called), operation.where,
                        fmt::join(operation.command.Text(key), " "));
    text +=
        operation.returned
            ? fmt::format("{} at {:.6f}, clock {}..{}", ToString(operation.reply),
                          seconds(*operation.returned), operation.clock.low, operation.clock.high)
            : "unknown";
  }
  return text;
}

}  // namespace

std::vector<std::string> ExpiryCommand::Text(const std::string& key) const {
  const std::string ttl = std::to_string(ttl_ms);
  switch (kind) {
    case Kind::kGet:
      return {"GET", key};
    case Kind::kPTtl:
      return {"PTTL", key};
    case Kind::kPExpireTime:
      return {"PEXPIRETIME", key};
    case Kind::kSet:
      return {"SET", key, value};
    case Kind::kSetPx:
      return {"SET", key, value, "PX", ttl};
    case Kind::kSetPxNx:
      return {"SET", key, value, "PX", ttl, "NX"};
    case Kind::kSetKeepTtl:
      return {"SET", key, value, "KEEPTTL"};
    case Kind::kAppend:
      return {"APPEND", key, value};
    case Kind::kPExpire:
      return {"PEXPIRE", key, ttl};
    case Kind::kGetEx:
      return {"GETEX", key, "PX", ttl};
    case Kind::kPersist:
      return {"PERSIST", key};
    case Kind::kDel:
      return {"DEL", key};
  }
  return {};
}

std::optional<std::string> FindExpiryAnomaly(const std::string& key,
                                             std::span<const ExpiryOperation> history) {
  SESHAT_CHECK(history.size() <= kExpiryOperationsMax);
  std::set<ExpiryPrefix> visited;
  std::vector<ExpiryPrefix> stack(1);
  SimTime furthest{0};
  while (!stack.empty()) {
    const auto [prefix, is_new] = visited.insert(std::move(stack.back()));
    stack.pop_back();
    if (!is_new) continue;
    const ExpiryOperation* const next = NextToReturn(history, *prefix);
    if (next == nullptr) return std::nullopt;
    furthest = std::max(furthest, *next->returned);
    // Operations that returned go on top of the stack: most of the others never took effect.
    for (const bool has_returned : {false, true}) {
      for (std::size_t i = 0; i < history.size(); ++i) {
        const ExpiryOperation& operation = history[i];
        if (operation.returned.has_value() != has_returned) continue;
        if (prefix->Contains(i) || operation.called > *next->returned) continue;
        const std::int64_t latest = (has_returned ? operation : *next).clock.high;
        for (ExpiryState& state : StatesAfter(operation, prefix->state, latest)) {
          stack.push_back({prefix->done | std::uint64_t{1} << i, std::move(state)});
        }
      }
    }
  }
  return ExplainExpiry(key, history, furthest);
}

}  // namespace seshat
