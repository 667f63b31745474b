#include "seshat/node/node_config.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <iconv.h>
#include <toml++/toml.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <filesystem>
#include <iterator>
#include <map>
#include <string>
#include <string_view>
#include <system_error>
#include <tuple>
#include <utility>
#include <vector>

#include "config/config_values.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/error.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

std::unexpected<Error> InvalidValue(std::string message) {
  return MakeError(ErrorCode::kInvalidArgument, std::move(message));
}

// A value and the name it was given under, for messages.
struct GivenValue {
  std::string text;
  std::string origin;  // "--data-dir", "SESHAT_DATA_DIR", "seshat.toml"
};
struct GivenValues {
  std::map<std::string_view, GivenValue> fields = {};  // by TOML key
  std::map<std::string, std::string> redis_parameters = {};
};

const ConfigField* FindField(std::string_view name, std::string_view ConfigField::* member) {
  for (const ConfigField& field : ConfigFields()) {
    if (!name.empty() && field.*member == name) return &field;
  }
  return nullptr;
}

// A TOML value as a flag would have it. Lists are joined by commas.
Result<std::string> TextOf(const toml::node& node) {
  if (const auto* text = node.as_string()) return text->get();
  if (const auto* number = node.as_integer()) return std::to_string(number->get());
  if (const auto* truth = node.as_boolean()) return std::string(truth->get() ? "yes" : "no");
  if (const auto* list = node.as_array()) {
    std::string joined;
    for (const toml::node& item : *list) {
      if (!item.is_string()) break;
      joined += (joined.empty() ? "" : ",") + item.as_string()->get();
    }
    if (!joined.empty()) return joined;
  }
  return InvalidValue("a text, a whole number, true, false or a list of texts");
}

Status CollectTable(const toml::table& table, const std::string& prefix, const std::string& file,
                    GivenValues& values) {
  for (const auto& [name, node] : table) {
    const std::string key = prefix + std::string(name.str());
    if (const auto* inner = node.as_table()) {
      SESHAT_TRY(CollectTable(*inner, key + ".", file, values));
      continue;
    }
    const std::string where = fmt::format("{}:{}", file, node.source().begin.line);
    const ConfigField* const field = FindField(key, &ConfigField::key);
    const bool is_of_redis = prefix == "redis.";  // the service knows them
    if (field == nullptr && !is_of_redis) {
      return InvalidValue(
          fmt::format("{}: unknown field \"{}\"; docs/settings.md lists the fields", where, key));
    }
    Result<std::string> text = TextOf(node);
    if (!text) {
      return InvalidValue(fmt::format("{}: {}: allowed: {}", where, key, text.error().message()));
    }
    if (is_of_redis) {
      values.redis_parameters[std::string(name.str())] = *std::move(text);
    } else {
      values.fields[field->key] = {*text, where};
    }
  }
  return {};
}

Status CollectFile(const std::string& file, GivenValues& values) {
  Result<std::string> text = ReadWholeFile(file);
  if (!text) return std::unexpected(std::move(text).error().WithContext("configuration file"));
  try {
    return CollectTable(toml::parse(*text, file), "", file, values);
  } catch (const toml::parse_error& error) {
    return InvalidValue(
        fmt::format("{}:{}: {}", file, error.source().begin.line, error.description()));
  }
}

// The file's name itself follows the same precedence.
std::string ConfigFileOf(const ConfigSources& sources) {
  if (!sources.file.empty()) return sources.file;
  for (const auto& [name, value] : sources.variables) {
    if (name == "SESHAT_CONFIG") return value;
  }
  return "";
}

Result<GivenValues> Collect(const ConfigSources& sources, std::vector<std::string>& warnings) {
  GivenValues values;
  if (const std::string file = ConfigFileOf(sources); !file.empty()) {
    SESHAT_TRY(CollectFile(file, values));
  }
  for (const auto& [name, value] : sources.variables) {
    if (name == "SESHAT_CONFIG") continue;
    const ConfigField* const field = FindField(name, &ConfigField::variable);
    if (field == nullptr) {
      // Not an error: container platforms add variables named after a service called "seshat".
      warnings.push_back(fmt::format("ignored the unknown environment variable {}", name));
      continue;
    }
    values.fields[field->key] = {value, name};
  }
  for (const auto& [name, value] : sources.flags) {
    const ConfigField* const field = FindField(name, &ConfigField::flag);
    if (field == nullptr) return InvalidValue(fmt::format("unknown flag {}", name));
    values.fields[field->key] = {value, name};
  }
  return values;
}

// What a request adds to its key and value: command name, counts, lengths.
constexpr std::uint64_t kRequestOverheadBytes = 1 << 10;

Status CheckRaft(const NodeConfig& config) {
  if (config.election_timeout_min_ms < 3 * config.heartbeat_ms) {
    return InvalidValue(fmt::format(
        "raft.election_timeout_min_ms = {} contradicts raft.heartbeat_ms = {}: allowed: at least "
        "three heartbeats, {}",
        config.election_timeout_min_ms, config.heartbeat_ms, 3 * config.heartbeat_ms));
  }
  if (config.election_timeout_max_ms <= config.election_timeout_min_ms) {
    return InvalidValue(fmt::format(
        "raft.election_timeout_max_ms = {} contradicts raft.election_timeout_min_ms = {}: allowed: "
        "more than the minimum",
        config.election_timeout_max_ms, config.election_timeout_min_ms));
  }
  return {};
}

// A request that one limit lets in must not be impossible by the next.
Status CheckLimits(const NodeLimits& limits, const SnapshotSettings& snapshots) {
  const std::uint64_t smallest_set =
      limits.key_bytes_max + limits.value_bytes_max + kRequestOverheadBytes;
  if (limits.request_bytes_max < smallest_set) {
    return InvalidValue(fmt::format(
        "limits.request_bytes_max = {} contradicts limits.key_bytes_max = {} and "
        "limits.value_bytes_max = {}: allowed: at least {}, so that the longest key and value fit",
        limits.request_bytes_max, limits.key_bytes_max, limits.value_bytes_max, smallest_set));
  }
  using Setting = std::pair<std::string_view, std::uint64_t>;
  const Setting request{"limits.request_bytes_max", limits.request_bytes_max};
  const Setting proposal{"limits.proposal_bytes_max", limits.proposal_bytes_max};
  const std::tuple<Setting, Setting, std::string_view> at_least[] = {
      {proposal, request, ", so that the longest request can be proposed"},
      {{"limits.forward_bytes_max", limits.forward_bytes_max},
       request,
       ", so that the longest request can be forwarded"},
      {{"limits.log_memory_bytes_max", limits.log_memory_bytes_max}, proposal, ""},
      {{"limits.log_bytes_max", limits.log_bytes_max},
       {"snapshots.log_tail_bytes", snapshots.log_tail_bytes},
       ""},
      {{"limits.client_output_hard_bytes_max", limits.client_output_hard_bytes_max},
       {"limits.client_output_soft_bytes_max", limits.client_output_soft_bytes_max},
       ""}};
  for (const auto& [larger, smaller, purpose] : at_least) {
    if (larger.second >= smaller.second) continue;
    return InvalidValue(fmt::format("{} = {} contradicts {} = {}: allowed: at least as much{}",
                                    larger.first, larger.second, smaller.first, smaller.second,
                                    purpose));
  }
  if (limits.client_output_hard_bytes_max < limits.value_bytes_max + kRequestOverheadBytes) {
    return InvalidValue(fmt::format(
        "limits.client_output_hard_bytes_max = {} contradicts limits.value_bytes_max = {}: "
        "allowed: more than one value",
        limits.client_output_hard_bytes_max, limits.value_bytes_max));
  }
  return {};
}

Status CheckMemory(const NodeConfig& config) {
  const std::tuple<const char*, std::uint64_t, std::uint64_t> buffers[] = {
      {"storage.block_cache_bytes", config.block_cache_bytes, std::uint64_t{1} << 20},
      {"storage.write_buffer_bytes", config.write_buffer_bytes, std::uint64_t{8} << 20}};
  for (const auto& [name, bytes, min] : buffers) {
    if (bytes != 0 && bytes < min) {
      return InvalidValue(fmt::format("{} = {}: allowed: 0, or at least {}", name, bytes, min));
    }
  }
  return {};
}

Status CheckMembers(const NodeConfig& config) {
  if (config.join && (config.bootstrap || !config.initial_members.empty())) {
    return InvalidValue(
        fmt::format("join = \"{}\" contradicts {}: allowed: join, to become a member of a cluster, "
                    "or bootstrap with initial_members, to found one",
                    config.join->ToString(), config.bootstrap ? "bootstrap" : "initial_members"));
  }
  if (config.join && config.join->port == 0) {
    return InvalidValue(
        fmt::format("join = \"{}\": allowed: a port from 1 to 65535", config.join->ToString()));
  }
  if (config.bootstrap && config.initial_members.empty()) {
    return InvalidValue(
        "bootstrap = \"yes\" without initial_members (--initial-members): allowed: both, or "
        "neither for a cluster of one");
  }
  if (config.initial_members.empty()) return {};
  const auto self =
      std::find_if(config.initial_members.begin(), config.initial_members.end(),
                   [&](const FoundingMember& member) { return member.node == config.node_id; });
  if (self == config.initial_members.end()) {
    return InvalidValue(
        fmt::format("node_id = {} is not in initial_members: allowed: one of the ids listed there",
                    config.node_id.value()));
  }
  if (config.advertise_internal_addr && *config.advertise_internal_addr != self->internal_address) {
    return InvalidValue(fmt::format(
        "advertise_internal_addr = \"{}\" contradicts initial_members, which has node {} at "
        "\"{}\": allowed: the same address, or leave advertise_internal_addr out",
        config.advertise_internal_addr->ToString(), config.node_id.value(),
        self->internal_address.ToString()));
  }
  return {};
}

Status CheckAddresses(const NodeConfig& config) {
  const auto clash = [](const Endpoint& a, const Endpoint& b) {
    return a.port != 0 && a.port == b.port &&
           (a.host == b.host || a.IsWildcard() || b.IsWildcard());
  };
  const std::uint64_t peer_port = config.internal_addr.port + config.peer_port_offset;
  if (peer_port > 65'535) {
    return InvalidValue(
        fmt::format("internal_addr = \"{}\" leaves no port for the other nodes, {} above it: "
                    "allowed: a port up "
                    "to {}, or another peer_port_offset",
                    config.internal_addr.ToString(), config.peer_port_offset,
                    65'535 - config.peer_port_offset));
  }
  const std::pair<std::string_view, Endpoint> bound[] = {
      {"client_addr", config.client_addr},
      {"internal_addr", config.internal_addr},
      {"internal_addr plus peer_port_offset", config.PeerAddressOf(config.internal_addr)},
      {"admin_addr", config.admin_addr}};
  for (std::size_t i = 0; i < std::size(bound); ++i) {
    for (std::size_t j = i + 1; j < std::size(bound); ++j) {
      if (!clash(bound[i].second, bound[j].second)) continue;
      return InvalidValue(fmt::format(
          "{} = \"{}\" contradicts {} = \"{}\": allowed: different ports", bound[i].first,
          bound[i].second.ToString(), bound[j].first, bound[j].second.ToString()));
    }
  }
  const std::pair<std::string_view, Endpoint> advertised[] = {
      {"client_addr", config.AdvertisedClient()},
      {"internal_addr", config.AdvertisedInternal()},
      {"admin_addr", config.AdvertisedAdmin()}};
  for (const auto& [field, address] : advertised) {
    if (!address.IsWildcard()) continue;
    return InvalidValue(fmt::format(
        "{} = \"{}\" is no address that others can reach: allowed: set advertise_{} to one", field,
        address.ToString(), field));
  }
  return {};
}

Status CheckDoors(const NodeConfig& config) {
  const bool is_closed = config.internal_addr.IsLoopback() || !config.cluster_secret.empty();
  if (is_closed || config.insecure_internal) return {};
  return InvalidValue(fmt::format(
      "internal_addr = \"{}\" can be reached from other machines without a secret: allowed: a "
      "loopback address, or cluster_secret_file (--cluster-secret-file F, at least 32 bytes), or "
      "insecure_internal (--insecure-internal)",
      config.internal_addr.ToString()));
}

Status CheckTelemetry(const TelemetrySettings& telemetry) {
  if (!telemetry.otlp_endpoint.empty()) return {};
  if (telemetry.trace_one_in == 0 && telemetry.trace_slow_ms == 0) return {};
  return InvalidValue(
      "telemetry.trace_one_in and telemetry.trace_slow_ms need telemetry.otlp_endpoint, where "
      "traces go: allowed: http://HOST:PORT, https://HOST:PORT");
}

Status CheckTls(const TlsSettings& tls) {
  if (tls == TlsSettings()) return {};
  if (!tls.cert_file.empty() && !tls.key_file.empty() && !tls.ca_cert_file.empty()) return {};
  return InvalidValue(
      "TLS needs all of tls.cert_file, tls.key_file and tls.ca_cert_file; `seshat cert create` "
      "makes these files");
}

// What no single field shows. Errors: kInvalidArgument naming the fields that contradict each
// other, their values and what is allowed.
Status CheckNodeConfig(const NodeConfig& config) {
  SESHAT_TRY(CheckRaft(config));
  SESHAT_TRY(CheckLimits(config.limits, config.snapshots));
  SESHAT_TRY(CheckMemory(config));
  SESHAT_TRY(CheckMembers(config));
  SESHAT_TRY(CheckDoors(config));
  SESHAT_TRY(CheckTls(config.tls));
  SESHAT_TRY(CheckTelemetry(config.telemetry));
  return CheckAddresses(config);
}

// What an operator should know of a configuration that is allowed but open.
std::vector<std::string> SecurityWarnings(const NodeConfig& config) {
  std::vector<std::string> warnings;
  if (!config.internal_addr.IsLoopback() && config.cluster_secret.empty()) {
    warnings.push_back(
        fmt::format("insecure_internal: anyone who reaches {} can act as a node of this cluster",
                    config.internal_addr.ToString()));
  }
  if (!config.client_addr.IsLoopback() && config.password.empty()) {
    const std::string address = config.client_addr.ToString();
    warnings.push_back(config.protected_mode
                           ? fmt::format("no password_file: unless the cluster has a password, "
                                         "only clients on this machine are served at {} "
                                         "(protected mode)",
                                         address)
                           : fmt::format("no password_file and protected_mode is off: unless the "
                                         "cluster has a password, anyone who reaches {} has "
                                         "all data",
                                         address));
  }
  if (config.default_user_recovery) {
    warnings.emplace_back(
        "default_user_recovery: this node ignores the cluster's password and rules for the user "
        "default; restart it without this setting when you are done");
  }
  if (!config.admin_addr.IsLoopback()) {
    warnings.push_back(
        fmt::format("the admin endpoint at {} has no password", config.admin_addr.ToString()));
  }
  return warnings;
}

struct SecretFile {
  std::string bytes;  // without the line breaks at its end
  std::string text;   // what an editor shows, without the white space around it
};

// Removes a byte order mark, and converts UTF-16, which Windows PowerShell writes.
std::string DecodeByOrderMark(std::string bytes) {
  if (bytes.starts_with("\xef\xbb\xbf")) return bytes.substr(3);
  if (!bytes.starts_with("\xff\xfe") && !bytes.starts_with("\xfe\xff")) return bytes;
  iconv_t converter = ::iconv_open("UTF-8", "UTF-16");
  if (reinterpret_cast<std::intptr_t>(converter) == -1) return bytes;
  std::string text(2 * bytes.size(), '\0');
  char* in = bytes.data();
  char* out = text.data();
  std::size_t in_left = bytes.size();
  std::size_t out_left = text.size();
  ::iconv(converter, &in, &in_left, &out, &out_left);
  ::iconv_close(converter);
  text.resize(text.size() - out_left);
  return in_left == 0 ? text : bytes;
}

Result<SecretFile> ReadSecretFile(std::string_view field, const std::string& file,
                                  std::size_t bytes_min, std::vector<std::string>& warnings) {
  Result<std::string> content = ReadWholeFile(file);
  if (!content) return std::unexpected(std::move(content).error().WithContext(field));
  constexpr std::string_view kWhiteSpace = " \t\r\n";
  SecretFile secret{.bytes = *content, .text = DecodeByOrderMark(*content)};
  secret.bytes.erase(secret.bytes.find_last_not_of("\r\n") + 1);
  secret.text.erase(secret.text.find_last_not_of(kWhiteSpace) + 1);
  secret.text.erase(0, secret.text.find_first_not_of(kWhiteSpace));
  if (secret.bytes.size() < bytes_min) {
    return MakeError(ErrorCode::kInvalidArgument,
                     fmt::format("{} = \"{}\": the file holds {} bytes; allowed: at least {}",
                                 field, file, secret.bytes.size(), bytes_min));
  }
  if (secret.text.empty()) {
    return MakeError(ErrorCode::kInvalidArgument,
                     fmt::format("{} = \"{}\": the file is blank", field, file));
  }
  using std::filesystem::perms;
  std::error_code error;
  const perms mode = std::filesystem::status(file, error).permissions();
  if (!error && (mode & perms::others_read) != perms::none) {
    warnings.push_back(fmt::format("{} is readable by all users: run chmod o-r {}", field, file));
  }
  return secret;
}

// Reads the password and the cluster secret from their files, however an editor saved them.
// Sets the secrets of `loaded.config` and adds warnings. No message quotes a file's content.
// Errors: kIo; kInvalidArgument for a file that is blank or too short.
Status ReadSecretFiles(LoadedConfig& loaded) {
  NodeConfig& config = loaded.config;
  if (!config.cluster_secret_file.empty()) {
    SESHAT_TRY_ASSIGN(
        const SecretFile secret,
        ReadSecretFile("cluster_secret_file", config.cluster_secret_file, 32, loaded.warnings));
    // It may be binary, and nodes of every version must get the same key from the same file.
    config.cluster_secret = secret.bytes;
    if (secret.text != secret.bytes) {
      loaded.warnings.emplace_back(
          "cluster_secret_file has a byte order mark or surrounding white space, which is part of "
          "the secret: every node and operator needs an exact copy of the file");
    }
  }
  if (!config.password_file.empty()) {
    SESHAT_TRY_ASSIGN(const SecretFile password,
                      ReadSecretFile("password_file", config.password_file, 1, loaded.warnings));
    config.password = password.text;
    if (password.bytes != password.text) config.raw_password = password.bytes;
    if (password.text.contains('\n')) {
      loaded.warnings.emplace_back(
          "password_file has several lines: all of them together are the password");
    }
  }
  return {};
}

// Reads the fields that `wanted` names, or all where it names none. No field is compared with
// others.
Result<LoadedConfig> ReadFields(const ConfigSources& sources,
                                std::initializer_list<std::string_view> wanted) {
  LoadedConfig loaded;
  SESHAT_TRY_ASSIGN(GivenValues values, Collect(sources, loaded.warnings));
  for (const FieldReader& reader : FieldReaders()) {
    if (wanted.size() > 0 && std::ranges::count(wanted, reader.field.key) == 0) continue;
    const auto given = values.fields.find(reader.field.key);
    if (given == values.fields.end()) continue;
    const auto& [text, origin] = given->second;
    if (Status set = reader.set(loaded.config, text); !set) {
      const std::size_t at = text.rfind('@');  // a URL may have a password before it
      const std::string shown = at == std::string::npos ? text : "(redacted)" + text.substr(at);
      return InvalidValue(fmt::format("{} = \"{}\" (from {}): allowed: {}", reader.field.key, shown,
                                      origin, set.error().message()));
    }
  }
  loaded.config.redis_parameters = std::move(values.redis_parameters);
  loaded.config.file = ConfigFileOf(sources);
  SESHAT_TRY(ReadSecretFiles(loaded));
  return loaded;
}

// For a service "seshat-auth": SESHAT_AUTH_SERVICE_HOST, SESHAT_AUTH_PORT_6379_TCP, and so on.
bool IsServiceLink(std::string_view name, std::string_view value) {
  return name.ends_with("_SERVICE_HOST") || name.contains("_SERVICE_PORT") ||
         name.contains("_PORT_") || name.contains("_ENV_") ||
         (name.ends_with("_PORT") && value.contains("://"));
}

std::string LettersOfVariable(std::string_view name) {
  std::string letters;
  for (const char c : name) {
    if (c != '_' && c != '-' && c != '.') letters += ToUpper(c);
  }
  return letters;
}

// What to do instead. Empty: the variable can be ignored.
std::string AdviceForVariable(std::string name, std::string_view value,
                              const ConfigSources& sources, const NodeConfig& config) {
  for (const ConfigField& field : ConfigFields()) {
    if (LettersOfVariable(field.variable) != LettersOfVariable(name)) continue;
    const auto is_field = [&](const auto& given) {
      return given.first == field.variable || given.first == field.flag;
    };
    const bool is_set = std::ranges::any_of(sources.variables, is_field) ||
                        std::ranges::any_of(sources.flags, is_field);
    return is_set ? "" : fmt::format("use {}", field.variable);
  }
  if (value.empty() || IsServiceLink(name, value)) return "";
  std::ranges::transform(name, name.begin(), ToUpper);
  name += '_';
  const auto has = [&](auto... words) { return (name.contains(words) || ...); };
  if (has("PASSW", "PASWORD", "_PASS_", "REQUIREPASS", "_PWD_", "AUTH_") &&
      config.password.empty()) {
    return "put the password in a file and set SESHAT_PASSWORD_FILE";
  }
  if (has("_SECRET_") && config.cluster_secret.empty()) {
    return "put the secret in a file and set SESHAT_CLUSTER_SECRET_FILE";
  }
  if (has("_ACL_", "_ACLFILE_")) return "create users with ACL SETUSER";
  if (has("_TLS_", "_SSL_") && !config.tls.IsOn()) {
    return "set SESHAT_TLS_CERT_FILE, SESHAT_TLS_KEY_FILE and SESHAT_TLS_CA_CERT_FILE";
  }
  if (has("_CONFIG_FILE_", "_CONFIG_PATH_", "_CONFIGFILE_", "_CONF_") && config.file.empty()) {
    return "use SESHAT_CONFIG";
  }
  return "";
}

// Checks the variables that begin with SESHAT_ and are not settings. Most only cause a warning,
// because Kubernetes, Docker and scripts set such variables too.
// Errors: kInvalidArgument if ignoring a variable would leave the node less protected than the
// operator intended, or if it misspells a setting. The message never has its value.
Status CheckUnknownVariables(const ConfigSources& sources, const NodeConfig& config) {
  for (const auto& [name, value] : sources.variables) {
    const std::string advice = AdviceForVariable(name, value, sources, config);
    if (advice.empty()) continue;
    return MakeError(ErrorCode::kInvalidArgument,
                     fmt::format("the environment variable {} is not a setting: unset it, and {}",
                                 name, advice));
  }
  return {};
}

}  // namespace

Result<std::string> ReadWholeFile(const std::string& file) {
  constexpr std::size_t kFileBytesMax = 1 << 20;
  const int descriptor = ::open(file.c_str(), O_RDONLY | O_CLOEXEC);
  if (descriptor < 0) {
    return MakeError(ErrorCode::kIo, fmt::format("cannot read {}: {}", file, std::strerror(errno)));
  }
  std::string text;
  char buffer[4096];
  ssize_t count = 0;
  while (text.size() <= kFileBytesMax && (count = ::read(descriptor, buffer, sizeof buffer)) > 0) {
    text.append(buffer, static_cast<std::size_t>(count));
  }
  const int error = errno;
  ::close(descriptor);
  if (count < 0) {
    return MakeError(ErrorCode::kIo, fmt::format("cannot read {}: {}", file, std::strerror(error)));
  }
  if (text.size() > kFileBytesMax) {
    return InvalidValue(fmt::format("{} is larger than 1 MiB", file));
  }
  return text;
}

std::string Endpoint::ToString() const {
  const bool is_v6 = host.find(':') != std::string::npos;
  return is_v6 ? fmt::format("[{}]:{}", host, port) : fmt::format("{}:{}", host, port);
}

bool Endpoint::IsLoopback() const {
  in_addr v4{};
  if (::inet_pton(AF_INET, host.c_str(), &v4) == 1) return (ntohl(v4.s_addr) >> 24) == 127;
  return host == "::1" || host == "localhost";
}

bool Endpoint::IsWildcard() const {
  return host == "0.0.0.0" || host == "::";
}

Endpoint NodeConfig::PeerAddressOf(Endpoint internal_address) const {
  // Port 0 is any free one; nobody finds it.
  if (internal_address.port != 0) {
    internal_address.port = static_cast<std::uint16_t>(internal_address.port + peer_port_offset);
  }
  return internal_address;
}

Endpoint NodeConfig::AdvertisedClient() const {
  return advertise_client_addr.value_or(client_addr);
}

Endpoint NodeConfig::AdvertisedInternal() const {
  if (advertise_internal_addr) return *advertise_internal_addr;
  for (const FoundingMember& member : initial_members) {
    if (member.node == node_id) return member.internal_address;
  }
  return internal_addr;
}

Endpoint NodeConfig::AdvertisedAdmin() const {
  return advertise_admin_addr.value_or(admin_addr);
}

std::vector<FoundingMember> NodeConfig::FoundingMembers() const {
  if (!initial_members.empty()) return initial_members;
  if (join) return {};
  return {{node_id, AdvertisedInternal()}};
}

std::vector<NodeId> NodeConfig::FounderIds() const {
  std::vector<NodeId> ids;
  for (const FoundingMember& member : FoundingMembers()) ids.push_back(member.node);
  return ids;
}

Result<LoadedConfig> LoadNodeConfig(const ConfigSources& sources) {
  SESHAT_TRY_ASSIGN(LoadedConfig loaded, ReadFields(sources, {}));
  SESHAT_TRY(CheckUnknownVariables(sources, loaded.config));
  SESHAT_TRY(CheckNodeConfig(loaded.config));
  std::ranges::move(SecurityWarnings(loaded.config), std::back_inserter(loaded.warnings));
  return loaded;
}

Result<NodeConfig> LoadOperatorConfig(const ConfigSources& sources) {
  Result<LoadedConfig> read =
      ReadFields(sources, {"internal_addr", "cluster_secret_file", "tls.cert_file", "tls.key_file",
                           "tls.ca_cert_file"});
  if (!read) return std::unexpected(read.error());
  return std::move(read->config);
}

}  // namespace seshat
