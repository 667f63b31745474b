// CONFIG: Redis's parameters that clients and tools ask for, and this node's own.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdint>
#include <expected>
#include <functional>
#include <limits>
#include <map>
#include <optional>
#include <ranges>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "cross_shard/routing_stage.h"
#include "handlers/node_commands.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/glob_pattern.h"
#include "seshat/base/integer_text.h"
#include "seshat/keyspace/error_replies.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/service/parameter_check.h"

namespace seshat {
namespace {

constexpr std::string_view kMemoryMax = "maxmemory";
constexpr std::string_view kIdleTimeout = "timeout";
constexpr std::string_view kOutputLimits = "client-output-buffer-limit";
constexpr std::string_view kPassword = "requirepass";
constexpr std::string_view kHiddenPassword = "(hidden)";
constexpr std::uint64_t kConfigSecondsMax = std::numeric_limits<std::int32_t>::max();

// What CONFIG SET can change.
struct Setting {
  std::string_view name;
  RuntimeSettings::Value RuntimeSettings::* value = nullptr;
  bool is_bytes = false;  // taken with a unit, too
  bool is_signed = false;
};
// Those that are no numbers.
constexpr std::string_view kEvents = "notify-keyspace-events";
constexpr std::string_view kRedirect = "cluster-redirect";
constexpr std::string_view kPipelineOrder = "pipeline-order";
constexpr std::string_view kLogLevel = "loglevel";
constexpr std::array<std::string_view, kLogLevelsOfRedis.size()> kLogLevelNames = {
    "debug", "verbose", "notice", "warning"};

// Some have an older name, which Redis shows as a parameter of its own.
constexpr Setting kSettings[] = {
    {"acllog-max-len", &RuntimeSettings::access_log_entries},
    {"busy-reply-threshold", &RuntimeSettings::busy_after_ms},
    {kRedirect, &RuntimeSettings::redirects},
    {"hash-max-listpack-entries", &RuntimeSettings::hash_entries},
    {"hash-max-listpack-value", &RuntimeSettings::hash_value_bytes, true},
    {"hash-max-ziplist-entries", &RuntimeSettings::hash_entries},
    {"hash-max-ziplist-value", &RuntimeSettings::hash_value_bytes, true},
    {"latency-monitor-threshold", &RuntimeSettings::latency_above_ms},
    {"list-compress-depth", &RuntimeSettings::list_blocks_not_compressed},
    {"list-max-listpack-size", &RuntimeSettings::list_block_size, false, true},
    {"list-max-ziplist-size", &RuntimeSettings::list_block_size, false, true},
    {kLogLevel, &RuntimeSettings::log_level},
    {"lua-time-limit", &RuntimeSettings::busy_after_ms},
    {kMemoryMax, &RuntimeSettings::memory_bytes_max, true},
    {kEvents, &RuntimeSettings::keyspace_events},
    {kPipelineOrder, &RuntimeSettings::orders_by_key},
    {"set-max-intset-entries", &RuntimeSettings::set_entries},
    {"set-max-listpack-entries", &RuntimeSettings::set_listpack_entries},
    {"set-max-listpack-value", &RuntimeSettings::set_listpack_value_bytes},
    {"slowlog-log-slower-than", &RuntimeSettings::slow_above_us, false, true},
    {"slowlog-max-len", &RuntimeSettings::slow_log_entries},
    {kIdleTimeout, &RuntimeSettings::idle_timeout_seconds},
    {"tracking-table-max-keys", &RuntimeSettings::tracked_keys_max},
    {"zset-max-listpack-entries", &RuntimeSettings::sorted_set_entries},
    {"zset-max-listpack-value", &RuntimeSettings::sorted_set_value_bytes, true},
    {"zset-max-ziplist-entries", &RuntimeSettings::sorted_set_entries},
    {"zset-max-ziplist-value", &RuntimeSettings::sorted_set_value_bytes, true},
};

// Redis's parameters for what is done otherwise here, or not at all, with their usual values. They
// can be set, so that programs which do so go on. Nothing depends on them.
constexpr std::pair<std::string_view, std::string_view> kWithoutEffect[] = {
    {"active-defrag-cycle-max", "25"},
    {"active-defrag-cycle-min", "1"},
    {"active-defrag-ignore-bytes", "104857600"},
    {"active-defrag-max-scan-fields", "1000"},
    {"active-defrag-threshold-lower", "10"},
    {"active-defrag-threshold-upper", "100"},
    {"active-expire-effort", "1"},
    {"activedefrag", "no"},
    {"activerehashing", "yes"},
    {"aof-use-rdb-preamble", "yes"},
    {"auto-aof-rewrite-min-size", "67108864"},
    {"auto-aof-rewrite-percentage", "100"},
    {"client-query-buffer-limit", "1073741824"},
    {"dynamic-hz", "yes"},
    {"hll-sparse-max-bytes", "3000"},
    {"hz", "10"},
    {"lazyfree-lazy-eviction", "no"},
    {"lazyfree-lazy-expire", "no"},
    {"lazyfree-lazy-server-del", "no"},
    {"lazyfree-lazy-user-del", "no"},
    {"lazyfree-lazy-user-flush", "no"},
    {"lfu-decay-time", "1"},
    {"lfu-log-factor", "10"},
    {"max-new-connections-per-cycle", "10"},
    {"max-new-tls-connections-per-cycle", "1"},
    {"maxmemory-clients", "0"},
    {"maxmemory-eviction-tenacity", "10"},
    {"maxmemory-samples", "5"},
    {"no-appendfsync-on-rewrite", "no"},
    {"rdbcompression", "yes"},
    {"repl-backlog-size", "1048576"},
    {"repl-backlog-ttl", "3600"},
    {"repl-timeout", "60"},
    {"sanitize-dump-payload", "yes"},
    {"save", ""},
    {"stop-writes-on-bgsave-error", "yes"},
    {"stream-node-max-bytes", "4096"},
    {"tcp-keepalive", "300"},
};

std::string TextOf(const Setting& setting, std::uint64_t value) {
  if (setting.name == kEvents) return EventKindsText(value);
  if (setting.name == kRedirect) return value != 0 ? "yes" : "no";
  if (setting.name == kPipelineOrder) return value != 0 ? "key" : "connection";
  if (setting.name == kLogLevel) return std::string(kLogLevelNames.at(value));
  return setting.is_signed ? std::to_string(static_cast<std::int64_t>(value))
                           : std::to_string(value);
}

std::string OutputLimitsText(const RuntimeSettings& settings) {
  std::string text;
  for (std::size_t i = 0; i < kClientClassNames.size(); ++i) {
    const RuntimeSettings::ClassLimits& limits = settings.output_limits[i];
    text +=
        fmt::format("{}{} {} {} {}", i == 0 ? "" : " ", kClientClassNames[i],
                    limits.hard_bytes.load(), limits.soft_bytes.load(), limits.soft_seconds.load());
  }
  return text;
}

// What Redis calls them, and what is true here: nothing is evicted, and every write is on the disks
// of a majority.
std::map<std::string, std::string> Parameters(const ServiceOptions& options,
                                              const ReplicatedLimits& limits,
                                              const RuntimeSettings& settings, bool has_password) {
  std::map<std::string, std::string> parameters{
      {"acl-pubsub-default", "resetchannels"},
      {"aclfile", ""},
      {"aof-rewrite-cpulist", ""},
      {"appendfsync", "always"},
      {"appendonly", "yes"},
      {"bgsave-cpulist", ""},
      {"bio-cpulist", ""},
      {std::string(kOutputLimits), OutputLimitsText(settings)},
      {"cluster-announce-human-nodename", ""},
      {"cluster-enabled", IsCluster(options.redis_mode) ? "yes" : "no"},
      {"daemonize", "no"},
      {"databases", std::to_string(kDatabaseCount)},
      {"enable-debug-command", !options.debug_is_on     ? "no"
                               : options.debug_is_local ? "local"
                                                        : "yes"},
      {"hide-user-data-from-log", "no"},
      {"locale-collate", ""},
      {"maxclients", std::to_string(options.clients_max)},
      {"maxmemory-policy", "noeviction"},
      {"proto-max-bulk-len", std::to_string(limits.value_bytes_max)},
      {"protected-mode", options.protected_mode ? "yes" : "no"},
      {std::string(kPassword), std::string(has_password ? kHiddenPassword : "")},
      {"slave-read-only", "no"},
      {"replica-read-only", "no"},
      {"replicaof", ""},
      {"server-cpulist", ""},
      {"slaveof", ""},
      {"stream-node-max-entries",
       "100"},  // the blocks in which streams are trimmed to about a size
  };
  for (const Setting& setting : kSettings) {
    parameters.emplace(setting.name, TextOf(setting, (settings.*setting.value).load()));
  }
  parameters.insert(std::begin(kWithoutEffect), std::end(kWithoutEffect));
  const auto more = {settings.WithoutEffect(),
                     std::map<std::string, std::string>(options.config_parameters.begin(),
                                                        options.config_parameters.end())};
  for (const auto& [name, value] : more | std::views::join)
    parameters.insert_or_assign(name, value);
  return parameters;
}

std::map<std::string, std::string> Parameters(const Subsystems& node) {
  return Parameters(node.env.options, node.env.Cluster()->limits, node.env.settings,
                    !node.clients.users.default_user()->rules()->needs_no_password());
}

// "100mb", as Redis takes it, also without a number: that is 0. Source: Redis 7.0.15, memtoull.
std::optional<std::uint64_t> ParseBytes(std::string_view text) {
  constexpr std::pair<std::string_view, std::uint64_t> kUnits[] = {
      {"", 1},          {"b", 1},        {"k", 1000},          {"kb", 1 << 10},
      {"m", 1'000'000}, {"mb", 1 << 20}, {"g", 1'000'000'000}, {"gb", 1 << 30}};
  const std::size_t digits = std::min(text.find_first_not_of("0123456789"), text.size());
  const auto* const unit = std::ranges::find_if(kUnits, [&](const auto& candidate) {
    return EqualsIgnoringCase(candidate.first, text.substr(digits));
  });
  if (unit == std::end(kUnits)) return std::nullopt;
  std::uint64_t number = 0;
  const bool fits =
      digits == 0 || std::from_chars(text.data(), text.data() + digits, number).ec == std::errc();
  if (!fits || number > std::numeric_limits<std::uint64_t>::max() / unit->second) {
    return std::nullopt;
  }
  return number * unit->second;
}

struct OutputLimitsChange {
  std::size_t client_class = 0;
  std::uint64_t hard_bytes = 0;
  std::uint64_t soft_bytes = 0;
  std::uint64_t soft_seconds = 0;
};

// "class hard soft seconds", any number of times.
std::expected<std::vector<OutputLimitsChange>, std::string_view> ParseOutputLimits(
    std::string_view text) {
  std::vector<std::string_view> words;
  for (const auto word : std::views::split(text, ' ')) words.emplace_back(word.begin(), word.end());
  if (words.size() % 4 != 0) {
    return std::unexpected("Wrong number of arguments in buffer limit configuration.");
  }
  std::vector<OutputLimitsChange> changes;
  for (std::size_t i = 0; i < words.size(); i += 4) {
    const std::string name =
        EqualsIgnoringCase(words[i], "replica") ? "slave" : InLowerCase(words[i]);
    const auto* const known = std::ranges::find(kClientClassNames, name);
    if (known == kClientClassNames.end()) {
      return std::unexpected("Invalid client class specified in buffer limit configuration.");
    }
    const std::optional<std::uint64_t> hard = ParseBytes(words[i + 1]);
    const std::optional<std::uint64_t> soft = ParseBytes(words[i + 2]);
    const auto seconds = static_cast<std::uint64_t>(ParseInteger(words[i + 3]).value_or(-1));
    if (!hard || !soft || seconds > kConfigSecondsMax) {
      return std::unexpected(
          "Error in hard, soft or soft_seconds setting in buffer limit configuration.");
    }
    changes.push_back(
        {static_cast<std::size_t>(known - kClientClassNames.begin()), *hard, *soft, seconds});
  }
  return changes;
}

std::expected<std::uint64_t, std::string_view> ParseLogLevel(std::string_view text) {
  const auto* const level = std::ranges::find_if(
      kLogLevelNames, [&](std::string_view name) { return EqualsIgnoringCase(name, text); });
  if (level != kLogLevelNames.end()) return level - kLogLevelNames.begin();
  return std::unexpected(
      "argument(s) must be one of the following: debug, verbose, notice, warning");
}

// The value, or what is wrong with `text` in Redis's words.
std::expected<std::uint64_t, std::string_view> ParseValue(const Setting& setting,
                                                          std::string_view text) {
  if (setting.name == kEvents) return ParseEventKinds(text);
  if (setting.name == kLogLevel) return ParseLogLevel(text);
  if (setting.name == kRedirect) {
    if (EqualsIgnoringCase(text, "yes")) return 1;
    if (EqualsIgnoringCase(text, "no")) return 0;
    return std::unexpected("argument must be 'yes' or 'no'");
  }
  if (setting.name == kPipelineOrder) {
    if (EqualsIgnoringCase(text, "key")) return 1;
    if (EqualsIgnoringCase(text, "connection")) return 0;
    return std::unexpected("argument(s) must be one of the following: connection, key");
  }
  std::optional<std::uint64_t> value;
  if (setting.is_bytes) {
    value = ParseBytes(text);
    if (!value) return std::unexpected("argument must be a memory value");
  } else {
    value = ParseInteger(text);  // a negative one becomes too large
    if (!value) return std::unexpected("argument couldn't be parsed into an integer");
  }
  if (setting.name == kIdleTimeout && *value > kConfigSecondsMax) {
    return std::unexpected("argument must be between 0 and 2147483647 inclusive");
  }
  if (!setting.is_signed && *value > std::numeric_limits<std::int64_t>::max()) {
    return std::unexpected("argument must be between 0 and 9223372036854775807 inclusive");
  }
  return *value;
}

// A value of the same kind as the usual one, as Redis shows it, or what is wrong with `text`.
std::expected<std::string, std::string_view> ParseLike(std::string_view usual,
                                                       std::string_view text) {
  if (usual == "yes" || usual == "no") {
    if (EqualsIgnoringCase(text, "yes")) return "yes";
    if (EqualsIgnoringCase(text, "no")) return "no";
    return std::unexpected("argument must be 'yes' or 'no'");
  }
  if (usual.empty()) return std::string(text);
  if (text.ends_with('%')) {
    const std::optional<std::int64_t> percent = ParseInteger(text.substr(0, text.size() - 1));
    if (!percent) return std::unexpected("argument must be a memory or percent value");
    if (*percent > 100) {
      return std::unexpected("percentage argument must be less or equal to 100");
    }
    return std::string(text);
  }
  const std::optional<std::uint64_t> number = ParseBytes(text);
  if (!number) return std::unexpected("argument must be a memory value");
  return std::to_string(*number);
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

Reply ConfigSet(Session& session, Arguments arguments) {
  return SetConfig(*session.node, arguments);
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
    if (EqualsIgnoringCase(arguments[i], kEvents)) return Interest::kKeys;
  }
  return Interest::kReplies;
}

Future<Reply> RewriteConfig(const AsyncCall& call) {
  const Environment& env = call.node->env;
  if (!env.ports.rewrite_config)
    co_return Reply::Error("ERR The server is running without a config file");
  const Future<Status> rewritten;
  env.ports.background->Post([&env, done = call.calls.lane().Bind(PromiseOf(rewritten))]() mutable {
    done(env.ports.rewrite_config(env.settings.Changes()));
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
  std::vector<std::pair<const Setting*, std::uint64_t>> changes;
  std::vector<std::pair<std::string, std::string>> without_effect;
  std::vector<std::pair<std::string, std::string_view>> noted;  // for CONFIG REWRITE
  std::vector<OutputLimitsChange> output_limits;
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
  auto& [changes, without_effect, noted, output_limits] = plan;
  for (const auto& [name, text] : wanted) {
    const auto* const setting = std::ranges::find(kSettings, name, &Setting::name);
    const auto* const ignored = std::ranges::find(
        kWithoutEffect, name, &std::pair<std::string_view, std::string_view>::first);
    if (setting != std::end(kSettings)) {
      const auto value = ParseValue(*setting, text);
      if (!value) return std::unexpected(SetFailed(name, value.error()));
      changes.emplace_back(setting, *value);
      // Under its newer name, which comes first in the table.
      noted.emplace_back(std::ranges::find(kSettings, setting->value, &Setting::value)->name, text);
    } else if (ignored != std::end(kWithoutEffect)) {
      const auto value = ParseLike(ignored->second, text);
      if (!value) return std::unexpected(SetFailed(name, value.error()));
      without_effect.emplace_back(name, *value);
      noted.emplace_back(name, text);
    } else if (name == kOutputLimits) {
      const auto limits = ParseOutputLimits(text);
      if (!limits) return std::unexpected(SetFailed(name, limits.error()));
      output_limits = *limits;
    } else if (name == kPassword ? !allows_password(text) : parameters.at(name) != text) {
      return std::unexpected(SetFailed(name, WhyFixed(name)));
    }
  }
  return plan;
}

void ApplyConfigPlan(Subsystems& node, const ConfigPlan& plan) {
  const auto& [changes, without_effect, noted, output_limits] = plan;
  node.env.settings.MeasureMemory();  // a new maxmemory holds for the next command
  for (const auto& [setting, value] : changes) {
    (node.env.settings.*setting->value).store(value, std::memory_order_relaxed);
    if (setting->name == kLogLevel && node.env.ports.set_log_level) {
      node.env.ports.set_log_level(kLogLevelsOfRedis.at(value));
    }
    if (setting->name == kMemoryMax && node.env.ports.set_memory_max) {
      node.env.ports.set_memory_max(value);
    }
  }
  for (const auto& [name, value] : without_effect) node.env.settings.SetWithoutEffect(name, value);
  for (const auto& [name, text] : noted) node.env.settings.NoteChange(name, text);
  for (const OutputLimitsChange& change : output_limits) {
    RuntimeSettings::ClassLimits& limits = node.env.settings.output_limits[change.client_class];
    limits.soft_seconds = change.soft_seconds;
    limits.soft_bytes = change.soft_bytes;
    limits.hard_bytes = change.hard_bytes;
  }
  if (!output_limits.empty()) {  // with the classes that were not named
    node.env.settings.NoteChange(std::string(kOutputLimits), OutputLimitsText(node.env.settings));
  }
  node.clients.tracking.LimitKeys(node.env.settings.tracked_keys_max.load());
  node.feeds.Refresh();
}

// --- requirepass is the password of the cluster's user `default`, so it goes through the log.

std::optional<std::string_view> FindPassword(Arguments arguments) {
  for (std::size_t i = 2; i + 1 < arguments.size(); i += 2) {
    if (EqualsIgnoringCase(arguments[i], kPassword)) return arguments[i + 1];
  }
  return std::nullopt;
}

std::optional<Reply> SetWithoutPassword(Session& session, Arguments arguments) {
  if (FindPassword(arguments)) return std::nullopt;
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

Future<Reply> SetWithPassword(const AsyncCall& call) {
  Subsystems& node = *call.node;
  const Arguments arguments = call.command.arguments.view();
  const std::string_view password = *FindPassword(arguments);
  const auto plan =
      PlanConfigSet(arguments, Parameters(node), [](std::string_view) { return true; });
  if (!plan) co_return plan.error();
  if (password == kHiddenPassword) {
    co_return SetFailed(kPassword, "this is the placeholder that CONFIG GET shows");
  }
  // An unchanged password is not written, because password files would be ignored from then on.
  const CallStatus caught_up = co_await call.calls.CatchUp(kFirstDataGroup);
  if (!caught_up) co_return ToReply(caught_up);
  if (!IsOnlyPassword(node, password)) {
    SESHAT_CO_TRY(co_await ReplacePassword(call, password));
  }
  ApplyConfigPlan(node, *plan);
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

Reply SetConfig(Subsystems& node, Arguments arguments) {
  const auto plan = PlanConfigSet(arguments, Parameters(node), [&](std::string_view text) {
    return IsCurrentPassword(node, text);
  });
  if (!plan) return plan.error();
  ApplyConfigPlan(node, *plan);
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
                   .answer_locally = SetWithoutPassword,
                   .serve_async = SetWithPassword,
                   .audited_object = AuditedParameters}),
  };
  static constexpr CommandSpec kConfig{
      .full_name = "config", .arity = -2, .subcommands = kConfigCommands};
  return {&kConfig, 1};
}

}  // namespace seshat
