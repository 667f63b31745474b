#include "handlers/shared_settings.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

#include "seshat/cluster/settings_changes.h"
#include "seshat/cluster/system_state_machine.h"
#include "seshat/resp/outcome_replies.h"

namespace seshat {
namespace {

constexpr Duration kSettingsRetryDelay = std::chrono::milliseconds(20);
// As for SUBSCRIBE: a shard that is down must not hold up the reply.
constexpr Duration kSettingsFeedWaitMax = std::chrono::seconds(3);

// The outer result is there for CallTimeout.
Future<CallResult<Result<Reply>>> ProposeSettings(const ShardCalls& calls,
                                                  const std::string& command) {
  Future<CallResult<Result<Reply>>> result;
  auto done = calls.lane().Bind([promise = PromiseOf(result)](Result<Reply> reply) mutable {
    promise(CallResult<Result<Reply>>(std::in_place, std::move(reply)));
  });
  if (const auto& propose = calls.env().ports.propose_settings) {
    propose(command, std::move(done));
  } else {
    calls.routing().ProposeSystemCommand(calls.routing().SystemGroup(), command, std::move(done));
  }
  return result;
}

// Returns the new settings, encoded. A proposal with an unknown outcome is not repeated, because
// its second copy could undo a later change.
Future<Result<std::string>> CommitSettings(ShardCalls calls, std::string command) {
  const Duration wait = calls.env().options.leaderless_wait;
  const MonotonicTime retry_until = calls.Now() + wait;
  const CallTimeout timeout(calls, calls.Now() + calls.env().options.request_timeout + wait);
  for (;;) {
    const auto proposed = timeout.Watch(ProposeSettings(calls, command));
    const CallResult<Result<Reply>> answer = co_await proposed;
    if (!answer) {
      co_return MakeError(ErrorCode::kOutcomeUnknown, "the system group did not answer in time");
    }
    const Result<Reply>& reply = *answer;
    if (reply && !reply->IsError()) co_return reply->text;
    if (reply) {
      co_return MakeError(ErrorCode::kFailedPrecondition, ParseSystemRefusal(*reply).reason);
    }
    if (reply.error().code() != ErrorCode::kUnavailable || calls.Now() >= retry_until ||
        calls.is_stopping()) {
      co_return std::unexpected(reply.error());
    }
    co_await calls.SleepUntil(calls.Now() + kSettingsRetryDelay);
  }
}

// Never fails: a member that cannot be reached gets the settings from the log.
Future<CallStatus> DeliverSettings(std::shared_ptr<Subsystems> node, ShardCalls calls,
                                   NodeId member, std::string encoded) {
  const MonotonicTime until = calls.Now() + kSettingsFeedWaitMax;
  for (;;) {
    bool is_pending = false;
    if (member == node->env.options.node) {
      is_pending = !AdoptSettings(*node, encoded);
    } else {
      const Future<std::optional<NodeAnswer>> asked = calls.Ask(member, {.settings = encoded});
      const std::optional<NodeAnswer> answer = co_await asked;
      is_pending = answer && answer->is_adopting_settings;
    }
    if (!is_pending || calls.Now() >= until) co_return CallStatus();
    co_await calls.SleepUntil(calls.Now() + kSettingsRetryDelay);
  }
}

}  // namespace

void OnParametersChanged(Subsystems& node) {
  node.clients.tracking.LimitKeys(node.env.settings.tracked_keys_max.load());
  node.feeds.Refresh();
}

bool AdoptSettings(Subsystems& node, const std::string& encoded) {
  if (const auto settings = DecodeClusterSettings(encoded)) {
    node.env.parameters.SetCluster(*settings);
  }
  OnParametersChanged(node);
  const bool needs_feeds = node.env.settings.keyspace_events.load() != 0 &&
                           !node.clients.subscriptions.empty() &&
                           node.env.Cluster()->shards.size() > 1;
  return !needs_feeds || node.feeds.PrepareFor(Interest::kKeys);
}

Result<SettingsChange> PlanSettingsChange(const std::string& name,
                                          const std::optional<std::string>& value) {
  if (std::ranges::count(KeysOfParameter(kOutputLimitsParameter), name) > 0) {
    if (!value) return SettingsChange{{name, std::nullopt}};
    return PlanSettingsChange(kOutputLimitsParameter, JoinOutputLimits({{name, *value}}));
  }
  const std::string_view current = RuntimeParameterName(name);
  if (current.empty()) {
    const bool is_secret = name.contains("pass") || name.contains("secret") || name == "masterauth";
    return MakeError(ErrorCode::kInvalidArgument,
                     is_secret ? "secrets cannot be cluster settings; change a password with ACL "
                                 "SETUSER, and the cluster secret in its file"
                               : "unknown, or not a run-time setting; `seshat config get` lists "
                                 "those, and docs/settings.md the ones that need a restart");
  }
  SettingsChange change;
  if (!value) {
    for (const std::string& key : KeysOfParameter(current)) change[key] = std::nullopt;
    return change;
  }
  const auto values = ParseParameter(current, *value);
  // Redis reads an empty size as 0, but on a command line it is usually an unset variable.
  if (!values || (value->empty() && current != kEventsParameter)) {
    return MakeError(ErrorCode::kInvalidArgument,
                     fmt::format("invalid value: {}", values ? "it is empty" : values.error()));
  }
  for (const auto& [key, text] : *values) change[key] = CanonicalParameterValue(key, text);
  return change;
}

Future<Status> ShareSettings(std::shared_ptr<Subsystems> node, ShardCalls calls,
                             SettingsChange change) {
  std::shared_ptr<const ClusterState> state = node->env.Cluster();
  if (!state->IsBootstrapped()) co_return MakeError(ErrorCode::kUnavailable, kNoClusterState);
  const auto sets_balancer = [](const auto& setting) {
    return setting.first.starts_with("shards.") && setting.second;
  };
  if (state->feature_level < kFeatureLevelKeptReplies &&
      std::ranges::any_of(change, sets_balancer)) {
    co_return MakeError(ErrorCode::kFailedPrecondition,
                        "nodes of an older release would ignore it; finish the upgrade first");
  }
  const std::string command = EncodeSettingsChange(change);
  const Result<std::string> encoded = co_await CommitSettings(calls, command);
  if (!encoded) co_return std::unexpected(encoded.error());
  state = node->env.Cluster();
  std::vector<Future<CallStatus>> deliveries;
  for (const ClusterMember& member : state->members) {
    deliveries.push_back(DeliverSettings(node, calls, member.id, *encoded));
  }
  [[maybe_unused]] const CallStatus delivered = co_await AwaitAll(std::move(deliveries));
  co_return Status();
}

}  // namespace seshat
