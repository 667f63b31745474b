#include "seshat/config/redis_import.h"

#include <fmt/format.h>
#include <toml++/toml.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <ranges>
#include <set>
#include <sstream>
#include <string_view>
#include <utility>
#include <vector>

#include "redis_conf.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/byte_text.h"
#include "seshat/base/glob_pattern.h"
#include "seshat/base/hmac.h"
#include "seshat/base/integer_text.h"
#include "seshat/base/setting_text.h"
#include "seshat/base/try.h"
#include "seshat/config/config_values.h"
#include "seshat/config/node_config.h"
#include "seshat/config/redis_parameters.h"
#include "seshat/service/parameter_check.h"

namespace seshat {
namespace {

// Redis takes both names, and the later line counts.
constexpr std::pair<std::string_view, std::string_view> kOlderDirectiveNames[] = {
    {"slaveof", "replicaof"},
    {"lua-time-limit", "busy-reply-threshold"},
    {"hash-max-ziplist-entries", "hash-max-listpack-entries"},
    {"hash-max-ziplist-value", "hash-max-listpack-value"},
    {"zset-max-ziplist-entries", "zset-max-listpack-entries"},
    {"zset-max-ziplist-value", "zset-max-listpack-value"}};

// Directives whose value is that of a setting.
constexpr std::pair<std::string_view, std::string_view> kSettingsByDirective[] = {
    {"unixsocketperm", "unix_socket_mode"},
    {"enable-debug-command", "enable_debug_command"},
    {"maxclients", "limits.clients_max"}};

struct DirectiveAdvice {
  std::string_view name;
  std::string_view harmless;  // a value that needs no advice; empty: there is none
  std::string_view text;
};

constexpr DirectiveAdvice kDirectiveAdvice[] = {
    {"maxmemory-policy", "noeviction",
     "Seshat never evicts keys: they stay on disk until they expire or are deleted. Give cached "
     "keys a TTL"},
    {"replicaof", "no one",
     "Seshat cannot replicate from Redis, and this node would accept writes. Nodes form a cluster "
     "with initial_members or join (docs/operating.md)"},
    {"cluster-enabled", "no",
     "Seshat does not join a Redis Cluster. Nodes form a cluster with initial_members or join "
     "(docs/operating.md); for cluster clients set redis_mode (docs/clients.md)"},
    {"appendonly", "yes",
     "persistence cannot be turned off: every write is synced to disk before it is acknowledged"},
    {"loadmodule", "", "modules are not supported"},
    {"sentinel", "",
     "the nodes elect their leaders; for Sentinel clients set redis_mode (docs/clients.md)"},
    {"databases", "16", "there are always 16 databases"},
    {"acl-pubsub-default", "resetchannels",
     "new users have no access to channels; add allchannels to ACL SETUSER"},
    {"proto-max-bulk-len", "",
     "an argument may have 16 MiB; for more, set limits.value_bytes_max before the cluster is "
     "created"},
    {"cluster-announce-ip", "", "set advertise_client_addr instead"},
    {"cluster-announce-hostname", "", "set advertise_client_addr instead"},
    {"cluster-announce-port", "0", "set advertise_client_addr instead"},
    {"tls-key-file-pass", "", "the key must have no passphrase; remove it with `openssl pkey`"},
    {"tls-client-cert-file", "", "nodes use tls.cert_file as their client certificate too"}};

// Glob patterns of names, and why they are left out. The first match counts.
constexpr std::pair<std::string_view, std::string_view> kReasonsToLeaveOut[] = {
    {"save append* aof-* auto-aof-* rdb* dbfilename no-appendfsync-* stop-writes-*",
     "Not needed, because every write is synced to RocksDB (for backups see docs/backup.md)"},
    {"repl* slave* master* primary* min-replicas-* min-slaves-* dual-channel-* cluster-* "
     "tls-cluster tls-replication",
     "Not needed, because nodes replicate with Raft"},
    {"daemonize supervised pidfile logfile syslog-* oom-score-* *proc-title* always-show-logo",
     "Left to the service manager, because a node runs in the foreground and logs to stderr"},
    {"client-query-buffer-limit io-threads*",
     "See the tables [limits] and [threads] in docs/settings.md instead"},
    {"*", "No counterpart"}};

std::string_view ReasonToLeaveOut(std::string_view name) {
  for (const auto& [patterns, reason] : kReasonsToLeaveOut) {
    std::istringstream words{std::string(patterns)};
    for (std::string pattern; words >> pattern;) {
      if (MatchesGlob(pattern, name, LetterCase::kIgnored)) return reason;
    }
  }
  return "";
}

std::string ValueOfDirective(const RedisDirective& directive) {
  return fmt::format("{}", fmt::join(directive.arguments, " "));
}

// The value is not quoted: on a damaged line, a password may be part of it.
std::unexpected<Error> RefuseDirective(const RedisDirective& directive, std::string_view allowed) {
  return InvalidValue(fmt::format("{}: {}: allowed: {}{}{}", directive.origin, directive.name,
                                  allowed, directive.look_alike.empty() ? "" : "; ",
                                  directive.look_alike));
}

// Threads: owned by its caller.
class RedisImporter {
 public:
  explicit RedisImporter(RedisConf conf);

  Result<RedisImport> Run(const std::string& password_file) &&;

 private:
  // The last directive of that name, which then counts as imported; null: there is none.
  const RedisDirective* Take(std::string_view name);
  // Null `directive`: nothing is done. An empty `text` stands for the directive's value.
  Status Set(std::string_view key, const RedisDirective* directive, std::string text = "");
  // As Set, for a file name; does nothing for an empty one.
  Status SetPath(std::string_view key, const RedisDirective* directive);
  void Advise(const RedisDirective& directive, std::string_view text);

  // Sets the password if the rules have it in plain text.
  Status ImportDefaultUser(const RedisDirective& user);
  Status ImportAccess(const std::string& password_file);
  Status ImportBind();
  Status ImportPorts();
  Status ImportTls(const RedisDirective& tls_port);
  Status ImportGeneral();
  Status ImportOutputLimits();
  Status ImportParameters();
  void ListTheRest();

  RedisConf conf_;
  std::set<std::string> taken_;
  toml::table settings_;
  RedisImport result_;
};

RedisImporter::RedisImporter(RedisConf conf) : conf_(std::move(conf)) {
  for (RedisDirective& directive : conf_.directives) {
    for (const auto& [older, newer] : kOlderDirectiveNames) {
      if (directive.name == older) directive.name = newer;
    }
  }
}

const RedisDirective* RedisImporter::Take(std::string_view name) {
  taken_.emplace(name);
  const RedisDirective* last = nullptr;
  for (const RedisDirective& directive : conf_.directives) {
    if (directive.name == name) last = &directive;
  }
  return last;
}

Status RedisImporter::Set(std::string_view key, const RedisDirective* directive, std::string text) {
  if (directive == nullptr) return {};
  if (directive->arguments.size() > 1 && directive->name != "bind") {
    return RefuseDirective(*directive, "one value, without a comment after it");
  }
  if (text.empty()) text = directive->arguments[0];
  const std::size_t dot = key.find('.');
  const std::string_view name = key.substr(dot + 1);
  if (key.starts_with("redis.")) {
    const Result<std::string> value = ToConfigSetValue(name, text);
    if (!value) return RefuseDirective(*directive, value.error().message());
  }
  for (const FieldReader& reader : FieldReaders()) {
    if (reader.field.key != key) continue;
    NodeConfig scratch;
    const Status set = reader.set(scratch, text);
    if (!set) return RefuseDirective(*directive, set.error().message());
  }
  if (!directive->look_alike.empty()) Advise(*directive, directive->look_alike);
  toml::table* table = &settings_;
  if (dot != std::string_view::npos) {
    table = settings_.emplace<toml::table>(key.substr(0, dot)).first->second.as_table();
  }
  if (const std::optional<std::int64_t> number = ParseInteger(text)) {
    table->insert_or_assign(name, *number);
  } else {
    table->insert_or_assign(name, text);
  }
  return {};
}

// The counterpart in Seshat's package of a directory that belongs to a Redis or Valkey package.
// Empty for other directories.
std::string PackagedDataDirectory(const std::filesystem::path& directory) {
  const std::string path = (directory / "").lexically_normal().string();
  for (const std::string_view root : {"/var/lib/redis/", "/var/lib/valkey/"}) {
    if (!path.starts_with(root)) continue;
    return std::filesystem::path("/var/lib/seshat/" + path.substr(root.size())).parent_path();
  }
  return "";
}

Status RedisImporter::SetPath(std::string_view key, const RedisDirective* directive) {
  if (directive == nullptr || directive->arguments[0].empty()) return {};
  return Set(key, directive, (conf_.directory / directive->arguments[0]).string());
}

void RedisImporter::Advise(const RedisDirective& directive, std::string_view text) {
  result_.advice.push_back(fmt::format("{} ({}): {}.", directive.name, directive.origin, text));
}

// Users are stored in the cluster, so a file cannot restrict them.
std::unexpected<Error> RefuseRestriction(const RedisDirective& directive, std::string_view remedy) {
  return InvalidValue(
      fmt::format("{}: {} cannot be imported, and without it the node would be more open than this "
                  "server. Import a copy of the file without that line; before clients connect, {}",
                  directive.origin, directive.name, remedy));
}

// As CONFIG REWRITE writes a password.
std::string HashRuleOf(std::string_view password) {
  return "#" + ToHex(Sha256(password));
}

Status RedisImporter::ImportDefaultUser(const RedisDirective& user) {
  std::set<std::string> rules;
  std::set<std::string> passwords;
  for (std::string rule : user.arguments | std::views::drop(1)) {
    const bool is_password = rule.starts_with('>') || rule.starts_with('#') || rule == "nopass";
    if (!is_password) std::ranges::transform(rule, rule.begin(), ToLower);
    (is_password ? passwords : rules).insert(rule);
  }
  for (const auto& [name, sign] :
       {std::pair("allkeys", "~*"), {"allchannels", "&*"}, {"allcommands", "+@all"}}) {
    if (rules.erase(name) > 0) rules.insert(sign);
  }
  for (const char* const inert : {"sanitize-payload", "skip-sanitize-payload"}) rules.erase(inert);
  const std::string password = passwords.size() == 1 ? *passwords.begin() : "";
  if (password.starts_with('>')) result_.password = password.substr(1);
  const bool has_known_password =
      !TrimBlanks(result_.password).empty() &&
      (password.starts_with('>') || password == HashRuleOf(result_.password));
  if (rules == std::set<std::string>{"on", "~*", "&*", "+@all"} &&
      (password == "nopass" || has_known_password)) {
    return {};
  }
  return RefuseRestriction(user, "give its rules to ACL SETUSER default");
}

Status RedisImporter::ImportAccess(const std::string& password_file) {
  if (const RedisDirective* const password = Take("requirepass")) {
    const std::string& text = password->arguments[0];
    if (password->arguments.size() > 1) return RefuseDirective(*password, "one value");
    if (text.ends_with('\n') || text.ends_with('\r') ||
        (!text.empty() && TrimBlanks(text).empty())) {
      return RefuseDirective(*password, "a password that is not blank and has no final line break");
    }
    if (!password->look_alike.empty()) {
      Advise(*password, "the password has typographic characters; as in Redis they are part of it");
    }
    result_.password = text;
  }
  if (const auto* const file = Take("aclfile"); file != nullptr && !file->arguments[0].empty()) {
    return RefuseRestriction(*file, "run ACL SETUSER for each user in that file");
  }
  if (const RedisDirective* const renamed = Take("rename-command")) {
    return RefuseRestriction(*renamed, "deny each such command with ACL SETUSER default -COMMAND");
  }
  Take("user");
  for (const RedisDirective& each : conf_.directives) {
    if (each.name != "user") continue;
    if (each.arguments[0] == "default") {
      SESHAT_TRY(ImportDefaultUser(each));
    } else {
      Advise(each, "not imported, because users are stored in the cluster: run ACL SETUSER once");
    }
  }
  if (!result_.password.empty()) settings_.insert("password_file", password_file);
  return Set("protected_mode", Take("protected-mode"));
}

Status RedisImporter::ImportBind() {
  const RedisDirective* const bind = Take("bind");
  if (bind == nullptr) {
    result_.advice.emplace_back(
        "bind (not set): Redis then listens on all addresses, but Seshat only on 127.0.0.1. For "
        "remote clients, add bind = \"0.0.0.0\".");
    return {};
  }
  std::vector<std::string> hosts;
  for (const std::string& word : bind->arguments) {
    const Result<std::string> host = ParseRedisHost(word.substr(word.starts_with('-') ? 1 : 0));
    if (!host || word.starts_with('#')) return RefuseDirective(*bind, "addresses without a port");
    hosts.push_back(*host);
  }
  const auto remote = std::ranges::find_if(
      hosts, [](const std::string& host) { return !Endpoint{host, 0}.IsLoopback(); });
  const std::string& chosen = remote == hosts.end() ? hosts.front() : *remote;
  if (hosts.size() > 1) {
    Advise(*bind, fmt::format("a node listens on one address; {} was chosen", chosen));
  }
  return Set("bind", bind, chosen);
}

Status RedisImporter::ImportPorts() {
  const RedisDirective* const port = Take("port");
  const RedisDirective* const tls_port = Take("tls-port");
  const bool has_plain = port == nullptr || port->arguments[0] != "0";
  SESHAT_TRY(SetPath("unix_socket", Take("unixsocket")));
  if (tls_port != nullptr && tls_port->arguments[0] != "0") {
    SESHAT_TRY(ImportBind());
    if (has_plain) {
      Advise(*tls_port,
             "a node has one Redis port, which now requires TLS. To accept plain text on it too, "
             "set mode = \"prefer\" in [tls]");
    }
    return ImportTls(*tls_port);
  }
  // Any local user could connect, whatever the permissions of the socket are.
  if (!has_plain) return RefuseRestriction(*port, "set a password, because a node always has TCP");
  SESHAT_TRY(ImportBind());
  return Set("port", port);
}

Status RedisImporter::ImportTls(const RedisDirective& tls_port) {
  SESHAT_TRY(Set("port", &tls_port));
  SESHAT_TRY(SetPath("tls.cert_file", Take("tls-cert-file")));
  SESHAT_TRY(SetPath("tls.key_file", Take("tls-key-file")));
  SESHAT_TRY(SetPath("tls.ca_cert_file", Take("tls-ca-cert-file")));
  SESHAT_TRY(Set("tls.auth_clients", Take("tls-auth-clients")));
  if (!settings_["tls"]["cert_file"] || !settings_["tls"]["key_file"]) {
    return RefuseDirective(tls_port, "0, or a port with tls-cert-file and tls-key-file");
  }
  if (!settings_["tls"]["ca_cert_file"]) {
    Advise(tls_port, "the node does not start until you set ca_cert_file in [tls]");
  }
  Advise(tls_port,
         "TLS covers all ports. The certificate must allow server and client use, and name the "
         "node's advertised hosts (docs/security.md)");
  return {};
}

Status RedisImporter::ImportGeneral() {
  for (const auto& [name, key] : kSettingsByDirective) {
    const RedisDirective* const directive = Take(name);
    // For Redis, mode 0 means the default.
    if (name == "unixsocketperm" && directive != nullptr && directive->arguments[0] == "0")
      continue;
    SESHAT_TRY(Set(key, directive));
  }
  const RedisDirective* const level = Take("loglevel");
  const bool is_silent = level != nullptr && EqualsIgnoringCase(level->arguments[0], "nothing");
  SESHAT_TRY(Set("log.level", level, is_silent ? "error" : ""));
  if (const RedisDirective* const dir = Take("dir")) {
    const std::string packaged = PackagedDataDirectory(conf_.directory);
    SESHAT_TRY(Set("data_dir", dir,
                   packaged.empty() ? (conf_.directory / "seshat-data").string() : packaged));
    const std::string advice =
        packaged.empty() ? "the new subdirectory seshat-data, which the node's user must be able "
                           "to create; the systemd unit also needs it in ReadWritePaths="
                         : packaged + ", where the systemd unit can write";
    Advise(*dir, fmt::format("data_dir is {}. RDB and AOF files are not loaded", advice));
  }
  return {};
}

// Each line sets its own class, so all lines count.
Status RedisImporter::ImportOutputLimits() {
  const RedisDirective* const last = Take("client-output-buffer-limit");
  if (last == nullptr) return {};
  std::vector<std::string> lines;
  for (const RedisDirective& each : conf_.directives) {
    if (each.name != last->name) continue;
    lines.push_back(ValueOfDirective(each));
    if (lines.back().empty() || !CheckParameters(ServiceOptions(), {{each.name, lines.back()}})) {
      return RefuseDirective(each,
                             "normal, replica or pubsub, then two sizes and a number of seconds");
    }
  }
  RedisDirective joined = *last;
  joined.arguments = {fmt::format("{}", fmt::join(lines, " "))};
  Advise(joined, "a size of 0 selects limits.client_output_*, because output is never unlimited");
  return Set("redis." + joined.name, &joined);
}

Status RedisImporter::ImportParameters() {
  for (const RedisDirective& each : conf_.directives) {
    if (taken_.contains(each.name) || !IsEffectiveRedisParameter(each.name)) continue;
    const RedisDirective& last = *Take(each.name);
    SESHAT_TRY(Set("redis." + last.name, &last));
    if (last.name == "maxmemory" && last.arguments[0] != "0") {
      Advise(last,
             "limits the memory of the process, not the data, which is on disk "
             "(docs/memory.md)");
    }
  }
  return {};
}

void RedisImporter::ListTheRest() {
  for (const DirectiveAdvice& advice : kDirectiveAdvice) {
    const RedisDirective* const directive = Take(advice.name);
    if (directive == nullptr) continue;
    if (EqualsIgnoringCase(ValueOfDirective(*directive), advice.harmless)) {
      result_.left_out["Seshat always works this way"].push_back(directive->name);
    } else {
      Advise(*directive, advice.text);
    }
  }
  for (const RedisDirective& directive : conf_.directives) {
    if (directive.name == "include") {
      Advise(directive, directive.included_count == 0
                            ? "no file matches, so nothing was imported from it"
                            : "its settings were merged in, because TOML has no include");
    } else if (taken_.insert(directive.name).second) {
      result_.left_out[std::string(ReasonToLeaveOut(directive.name))].push_back(directive.name);
    }
  }
}

Result<RedisImport> RedisImporter::Run(const std::string& password_file) && {
  SESHAT_TRY(ImportAccess(password_file));
  SESHAT_TRY(ImportPorts());
  SESHAT_TRY(ImportGeneral());
  SESHAT_TRY(ImportOutputLimits());
  SESHAT_TRY(ImportParameters());
  ListTheRest();
  std::ostringstream text;
  text << "# Written by `seshat config import`. All settings are in docs/settings.md.\n\n"
       << toml::toml_formatter(settings_, toml::format_flags::allow_unicode_strings) << '\n';
  result_.toml = text.str();
  try {
    if (toml::parse(result_.toml) == settings_) return std::move(result_);
  } catch (const toml::parse_error& error) {
    return InvalidValue(fmt::format("a value cannot be written as TOML: {}", error.description()));
  }
  return InvalidValue("a value is not valid UTF-8, which TOML requires");
}

}  // namespace

Result<RedisImport> ImportRedisConf(const std::string& file, const std::string& password_file) {
  SESHAT_TRY_ASSIGN(RedisConf conf, ReadRedisConf(file));
  return RedisImporter(std::move(conf)).Run(password_file);
}

}  // namespace seshat
