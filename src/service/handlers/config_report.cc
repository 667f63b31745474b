// CONFIG: Redis's parameters that clients and tools ask for, and this node's own.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <expected>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "handlers/node_commands.h"
#include "handlers/shared_settings.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/glob_pattern.h"
#include "seshat/clients/parameter_table.h"
#include "seshat/clients/parameters.h"
#include "seshat/cross_shard/routing_stage.h"
#include "seshat/keyspace/error_replies.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/resp/outcome_replies.h"
#include "seshat/service/parameter_check.h"

namespace seshat {
namespace {

constexpr std::string_view kPassword = "requirepass";
constexpr std::string_view kHiddenPassword = "(hidden)";

std::map<std::string, std::string> Parameters(const ServiceOptions& options,
                                              const ReplicatedLimits& limits,
                                              const RuntimeSettings& settings, bool has_password) {
  std::map<std::string, std::string> parameters{
      {"cluster-enabled", IsCluster(options.redis_mode) ? "yes" : "no"},
      {"databases", std::to_string(kDatabaseCount)},
      {"enable-debug-command", !options.debug_is_on     ? "no"
                               : options.debug_is_local ? "local"
                                                        : "yes"},
      {"maxclients", std::to_string(options.clients_max)},
      {"proto-max-bulk-len", std::to_string(limits.value_bytes_max)},
      {"protected-mode", options.protected_mode ? "yes" : "no"},
      {std::string(kPassword), std::string(has_password ? kHiddenPassword : "")},
  };
  parameters.merge(ShowParameters(settings));
  for (const auto& [name, value] : options.config_parameters) parameters[name] = value;
  return parameters;
}

std::map<std::string, std::string> Parameters(const Subsystems& node) {
  std::map<std::string, std::string> parameters =
      Parameters(node.env.options, node.env.Cluster()->limits, node.env.settings,
                 !node.clients.users.default_user()->rules()->needs_no_password());
  for (const auto& [name, value] : node.env.parameters.WithoutEffect()) parameters[name] = value;
  return parameters;
}

bool IsCurrentPassword(const Subsystems& node, std::string_view text) {
  // The configuration file's [redis] table is read before the users are.
  if (!node.clients.users.IsLoaded()) return text == node.env.options.password;
  const std::shared_ptr<const UserRules> rules = node.clients.users.default_user()->rules();
  return rules->needs_no_password() ? text.empty() : rules->Accepts(text);
}

std::string_view WhyFixed(std::string_view name) {
  if (name == "maxmemory-policy") return "nothing is evicted here: it is always noeviction";
  if (name == kPassword) {
    return "the password cannot be changed in MULTI or in the [redis] table; use ACL SETUSER "
           "default or password_file";
  }
  if (name == "port") return "Unable to listen on this port: it is fixed when the node starts";
  return "can't set immutable config";
}

Reply SetFailed(std::string_view name, std::string_view why) {
  return Reply::Error(
      fmt::format("ERR CONFIG SET failed (possibly related to argument '{}') - {}", name, why));
}

Reply ConfigGet(Session& session, Arguments arguments) {
  for (const std::string_view pattern : arguments.subspan(2)) {
    if (auto refusal = RefusalOfPattern(pattern)) return *std::move(refusal);
  }
  const Subsystems& node = *session.node;
  std::vector<Reply> found;
  for (const auto& [name, value] : Parameters(node)) {
    for (std::string_view pattern : arguments.subspan(2)) {
      if (!MatchesGlob(pattern, name, LetterCase::kIgnored)) continue;
      found.push_back(Reply::Bulk(name));
      found.push_back(Reply::Bulk(value));
      break;
    }
  }
  return Reply::Map(std::move(found));
}

// The value of requirepass, masterauth, masteruser, tls-key-file-pass, and whatever is named like
// them.
bool IsSecretValue(Arguments arguments, std::size_t position) {
  const std::string name = InLowerCase(arguments[position - 1]);
  return name.contains("pass") || name.contains("auth") || name.contains("secret") ||
         name.ends_with("user");
}

Interest InterestOfConfigSet(const Session& session, Arguments arguments) {
  if (session.node->clients.subscriptions.empty()) return Interest::kReplies;
  for (std::size_t i = 2; i < arguments.size(); i += 2) {
    if (EqualsIgnoringCase(arguments[i], kEventsParameter)) return Interest::kKeys;
  }
  return Interest::kReplies;
}

Future<Reply> RewriteConfig(const AsyncCall& call) {
  Environment& env = call.node->env;
  if (!env.ports.rewrite_config)
    co_return Reply::Error("ERR The server is running without a config file");
  const Future<Status> rewritten;
  env.ports.background->Post([&env, done = call.calls.lane().Bind(PromiseOf(rewritten))]() mutable {
    const std::map<std::string, std::string> changes = env.parameters.Changes();
    const Status saved = env.ports.rewrite_config(changes);
    if (saved) env.parameters.NoteSaved(changes);
    done(saved);
  });
  const Status status = co_await rewritten;
  co_return status ? Reply::Ok()
                   : Reply::Error("ERR Rewriting config file: " + status.error().message());
}

Reply ResetStatistics(Session& session, Arguments /*arguments*/) {
  session.node->clients.metrics.Reset();
  for (auto& count : session.node->clients.refusals) count = 0;
  for (const auto& [group, replica] : session.node->routing->router.Replicas()) {
    replica.info->keys_expired.store(0, std::memory_order_relaxed);
    replica.info->fields_expired.store(0, std::memory_order_relaxed);
    replica.info->lookups.hits.store(0, std::memory_order_relaxed);
    replica.info->lookups.misses.store(0, std::memory_order_relaxed);
  }
  return Reply::Ok();
}

struct ConfigPlan {
  ParameterValues values = {};  // including those without effect, for CONFIG REWRITE
};

// Validates a CONFIG SET against the current `parameters`, and changes nothing.
std::expected<ConfigPlan, Reply> PlanConfigSet(
    Arguments arguments, const std::map<std::string, std::string>& parameters,
    const std::function<bool(std::string_view)>& allows_password) {
  if (arguments.size() % 2 != 0) return std::unexpected(SyntaxError());
  std::set<std::string> names;
  std::vector<std::pair<std::string, std::string_view>> wanted;
  for (std::size_t i = 2; i < arguments.size(); i += 2) {
    std::string name = InLowerCase(arguments[i]);
    if (!parameters.contains(name)) {
      return std::unexpected(ErrorQuoting(
          fmt::format("ERR Unknown option or number of arguments for CONFIG SET - '{}'",
                      QuotableText(arguments[i]))));
    }
    if (!names.insert(name).second)
      return std::unexpected(SetFailed(arguments[i], "duplicate parameter"));
    wanted.emplace_back(std::move(name), arguments[i + 1]);
  }

  ConfigPlan plan;
  for (const auto& [name, text] : wanted) {
    const RedisParameter* const known = FindRedisParameter(name);
    if (known != nullptr && !known->is_fixed) {
      const auto values = ParseParameter(name, text);
      if (!values) return std::unexpected(SetFailed(name, values.error()));
      for (const auto& [key, value] : *values) plan.values[key] = value;
    } else if (name == kPassword ? !allows_password(text) : parameters.at(name) != text) {
      return std::unexpected(SetFailed(name, WhyFixed(name)));
    }
  }
  return plan;
}

std::expected<ConfigPlan, Reply> PlanWithSamePassword(const Subsystems& node, Arguments arguments) {
  return PlanConfigSet(arguments, Parameters(node),
                       [&](std::string_view text) { return IsCurrentPassword(node, text); });
}

Reply ConfigSet(Session& session, Arguments arguments) {
  const auto plan = PlanWithSamePassword(*session.node, arguments);
  if (!plan) return plan.error();
  session.node->env.parameters.SetLocal(plan->values);
  OnParametersChanged(*session.node);
  return Reply::Ok();
}

// --- Server-wide parameters become cluster settings, so they go through the system group.

SettingsChange SharedPartOf(const Environment& env, const ConfigPlan& plan) {
  SettingsChange change;
  for (const auto& [key, text] : plan.values) {
    // Clients of Redis Cluster expect each node to have its own parameters, but any node may have
    // the subscribers of an event.
    const bool is_shared =
        IsCluster(env.options.redis_mode) ? key == kEventsParameter : IsServerWideParameter(key);
    if (is_shared) change[key] = CanonicalParameterValue(key, text);
  }
  return change;
}

bool SetsClusterSetting(const Session& session, Arguments arguments) {
  const auto plan = PlanWithSamePassword(*session.node, arguments);
  return plan && !SharedPartOf(session.node->env, *plan).empty();
}

// Removes from `plan` what it has shared.
Future<Reply> SharePlan(const AsyncCall& call, ConfigPlan& plan) {
  const SettingsChange change = SharedPartOf(call.node->env, plan);
  if (change.empty()) co_return Reply::Ok();
  const Status shared = co_await ShareSettings(call.node, call.calls, change);
  if (!shared && shared.error().code() == ErrorCode::kOutcomeUnknown) {
    co_return OutcomeUnknown(shared.error().message());
  }
  if (!shared) co_return NotApplied(shared.error().message());
  for (const auto& [key, value] : change) {
    plan.values.erase(key);
    call.node->env.parameters.NoteShared(key);
  }
  co_return Reply::Ok();
}

// --- requirepass is the password of the cluster's user `default`, so it goes through the log.

std::optional<std::string_view> FindPassword(Arguments arguments) {
  for (std::size_t i = 2; i + 1 < arguments.size(); i += 2) {
    if (EqualsIgnoringCase(arguments[i], kPassword)) return arguments[i + 1];
  }
  return std::nullopt;
}

std::optional<Reply> SetWithoutLog(Session& session, Arguments arguments) {
  if (FindPassword(arguments) || SetsClusterSetting(session, arguments)) return std::nullopt;
  return ConfigSet(session, arguments);
}

// Pre: this node has caught up with shard 1.
bool IsOnlyPassword(const Subsystems& node, std::string_view text) {
  return !node.env.options.default_user_recovery && IsCurrentPassword(node, text) &&
         node.clients.users.default_user()->rules()->passwords().size() <= 1;
}

Future<Reply> ReplacePassword(const AsyncCall& call, std::string_view password) {
  const std::string rule = password.empty() ? "nopass" : ">" + std::string(password);
  const std::vector<std::string> hashed = WithoutPasswords(
      std::array<std::string_view, 5>{"acl", "setuser", kDefaultUser, "resetpass", rule});
  return RouteCommand(call.calls, call.client, 0,
                      std::vector<std::string_view>(hashed.begin(), hashed.end()));
}

// The local parameters come last, so they change only if all else has.
Future<Reply> SetThroughLog(const AsyncCall& call) {
  Subsystems& node = *call.node;
  const Arguments arguments = call.command.arguments.view();
  const std::optional<std::string_view> password = FindPassword(arguments);
  auto plan = PlanConfigSet(arguments, Parameters(node), [](std::string_view) { return true; });
  if (!plan) co_return plan.error();
  if (password == kHiddenPassword) {
    co_return SetFailed(kPassword, "this is the placeholder that CONFIG GET shows");
  }
  if (password) {
    const CallStatus caught_up = co_await call.calls.CatchUp(kFirstDataGroup);
    if (!caught_up) co_return ToReply(caught_up);
  }
  const std::size_t planned = plan->values.size();
  SESHAT_CO_TRY(co_await SharePlan(call, *plan));
  if (password && !IsOnlyPassword(node, *password)) {
    const Reply replaced = co_await ReplacePassword(call, *password);
    if (replaced.IsError() && plan->values.size() < planned) {
      co_return OutcomeUnknown("the cluster settings have changed, but the password may not have");
    }
    if (replaced.IsError()) co_return replaced;
  }
  node.env.parameters.SetLocal(plan->values);
  OnParametersChanged(node);
  co_return Reply::Ok();
}

std::string AuditedParameters(const AuditedCall& call) {
  const std::map<std::string, std::string> known = Parameters(*call.session->node);
  std::string names;
  for (std::size_t i = 2; i < call.arguments.size(); i += 2) {
    const std::string name = InLowerCase(call.arguments[i]);
    if (known.contains(name)) names.append(names.empty() ? "" : " ").append(name);
  }
  return names;
}

}  // namespace

Status CheckParameters(const ServiceOptions& options,
                       const std::map<std::string, std::string>& parameters) {
  std::vector<std::string_view> arguments{"config", "set"};
  for (const auto& [name, value] : parameters) arguments.insert(arguments.end(), {name, value});
  const auto plan = PlanConfigSet(
      arguments,
      Parameters(options, ReplicatedLimits(), RuntimeSettings(), !options.password.empty()),
      [&](std::string_view text) { return text == options.password; });
  if (!plan) return MakeError(ErrorCode::kInvalidArgument, plan.error().text);
  return {};
}

Reply SetConfig(Subsystems& node, Arguments arguments, LogLevel log_level) {
  const auto plan = PlanWithSamePassword(node, arguments);
  if (!plan) return plan.error();
  node.env.parameters.SetConfig(plan->values, log_level);
  OnParametersChanged(node);
  return Reply::Ok();
}

std::span<const CommandSpec> ConfigCommands() {
  constexpr auto kAdmin = kAnyTime | CommandFlag::kAdmin | CommandFlag::kNoScript;
  static constexpr CommandSpec kConfigCommands[] = {
      NodeCommand("config|get", -3, kAdmin, {}, ConfigGet),
      NodeCommand("config|help", 2, kAnyTime, {}, TellHelp),
      NodeCommand("config|resetstat", 2, kAdmin, {}, ResetStatistics),
      NodeCommand("config|rewrite", 2,
                  kAdmin | CommandFlag::kAudited | CommandFlag::kNoMulti | CommandFlag::kAlone, {},
                  nullptr, {.serve_async = RewriteConfig}),
      NodeCommand("config|set", -4, kAdmin | CommandFlag::kAudited | CommandFlag::kAlone, {},
                  ConfigSet,
                  {.is_secret = IsSecretValue,
                   .listens_to = InterestOfConfigSet,
                   .is_async_in_exec = SetsClusterSetting,
                   .answer_locally = SetWithoutLog,
                   .serve_async = SetThroughLog,
                   .audited_object = AuditedParameters}),
  };
  static constexpr CommandSpec kConfig{
      .full_name = "config", .arity = -2, .subcommands = kConfigCommands};
  return {&kConfig, 1};
}

}  // namespace seshat
