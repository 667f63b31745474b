#include "seshat/config/node_config.h"

#include <arpa/inet.h>
#include <fmt/format.h>
#include <ifaddrs.h>
#include <net/if.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <iterator>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "config_checks.h"
#include "config_sources.h"
#include "otel_variables.h"
#include "seshat/base/error.h"
#include "seshat/base/try.h"
#include "seshat/config/config_values.h"
#include "seshat/config/redis_parameters.h"
#include "seshat/config/secret_files.h"

namespace seshat {
namespace {

std::unexpected<Error> RefuseValue(std::string_view key, const GivenValue& given,
                                   const Error& allowed) {
  const std::size_t at = given.text.rfind('@');  // a URL may have a password before it
  const std::string shown =
      at == std::string::npos ? given.text : "(redacted)" + given.text.substr(at);
  return InvalidValue(fmt::format("{} = \"{}\" (from {}): allowed: {}", key, shown, given.origin,
                                  allowed.message()));
}

// Reads the fields that `wanted` names, or all where it names none. No field is compared with
// others.
Status ReadFields(const GivenValues& values, std::initializer_list<std::string_view> wanted,
                  LoadedConfig& loaded) {
  for (const FieldReader& reader : FieldReaders()) {
    if (wanted.size() > 0 && std::ranges::count(wanted, reader.field.key) == 0) continue;
    const auto given = values.fields.find(reader.field.key);
    if (given == values.fields.end()) continue;
    if (const Status set = reader.set(loaded.config, given->second.text); !set) {
      return RefuseValue(reader.field.key, given->second, set.error());
    }
  }
  loaded.config.file = values.file;
  return ReadSecretFiles(loaded);
}

Status ReadRedisTable(const GivenValues& values, NodeConfig& config) {
  for (const auto& [name, given] : values.redis_parameters) {
    const Result<std::string> text = ToConfigSetValue(name, given.text);
    if (!text) return RefuseValue("redis." + name, given, text.error());
    config.redis_parameters[name] = *text;
  }
  return {};
}

// The first IPv4 address of a running interface that is not loopback; empty: there is none.
std::string MachineAddress() {
  ifaddrs* interfaces = nullptr;
  if (::getifaddrs(&interfaces) != 0) return "";
  char text[INET_ADDRSTRLEN] = "";
  for (const ifaddrs* each = interfaces; each != nullptr && text[0] == 0; each = each->ifa_next) {
    if (each->ifa_addr == nullptr || each->ifa_addr->sa_family != AF_INET) continue;
    if ((each->ifa_flags & (IFF_RUNNING | IFF_LOOPBACK)) != IFF_RUNNING) continue;
    const auto* const address = reinterpret_cast<const sockaddr_in*>(each->ifa_addr);
    ::inet_ntop(AF_INET, &address->sin_addr, text, sizeof text);
  }
  ::freeifaddrs(interfaces);
  return text;
}

// Cluster clients connect to the advertised address, which cannot be a wildcard.
void ChooseReachableHost(LoadedConfig& loaded) {
  NodeConfig& config = loaded.config;
  const Endpoint client = config.AdvertisedClient();
  const Endpoint admin = config.AdvertisedAdmin();
  if (!client.IsWildcard() && !admin.IsWildcard()) return;
  const Endpoint internal = config.AdvertisedInternal();
  if (!internal.IsLoopback() && !internal.IsWildcard()) {
    const bool has_only_v4 = client.host == "0.0.0.0" || admin.host == "0.0.0.0";
    if (!has_only_v4 || !internal.host.contains(':')) config.reachable_host = internal.host;
    return;
  }
  // Protected mode would refuse a client on this machine that came by another address.
  if (!config.protected_mode || !config.password.empty()) config.reachable_host = MachineAddress();
  if (config.reachable_host.empty()) config.reachable_host = "127.0.0.1";
  if (!client.IsWildcard()) return;
  loaded.warnings.push_back(fmt::format(
      "cluster clients are sent to {}; set advertise_client_addr if they need another address",
      config.AdvertisedClient().ToString()));
}

// Not an error, because such a directory may already hold data.
void WarnOfTildes(LoadedConfig& loaded) {
  for (const std::string& path : {loaded.config.data_dir, loaded.config.archive.store.url}) {
    if (!path.starts_with('~')) continue;
    loaded.warnings.push_back(
        fmt::format("{:?}: ~ is not expanded, so this is inside the working directory", path));
  }
}

// In Redis, another port is all that a second server needs.
void ExplainOtherPorts(const GivenValues& values, LoadedConfig& loaded) {
  const NodeConfig& config = loaded.config;
  if (!values.fields.contains("port") || config.client_addr.port == NodeConfig().client_addr.port ||
      values.fields.contains("internal_addr") || values.fields.contains("admin_addr")) {
    return;
  }
  loaded.warnings.push_back(fmt::format(
      "port changes only the Redis port: the node also listens on {}, {} and {}. A second node on "
      "this machine also needs, for example, --internal-addr 127.0.0.1:7380 --admin-addr "
      "127.0.0.1:9091",
      config.internal_addr.port, config.PeerAddressOf(config.internal_addr).port,
      config.admin_addr.port));
}

Endpoint WithReachableHost(Endpoint address, const std::string& reachable_host) {
  if (address.IsWildcard() && !reachable_host.empty()) address.host = reachable_host;
  return address;
}

}  // namespace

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
  return advertise_client_addr.value_or(WithReachableHost(client_addr, reachable_host));
}

Endpoint NodeConfig::AdvertisedInternal() const {
  if (advertise_internal_addr) return *advertise_internal_addr;
  for (const FoundingMember& member : initial_members) {
    if (member.node == node_id) return member.internal_address;
  }
  return internal_addr;
}

Endpoint NodeConfig::AdvertisedAdmin() const {
  return advertise_admin_addr.value_or(WithReachableHost(admin_addr, reachable_host));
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
  LoadedConfig loaded;
  SESHAT_TRY_ASSIGN(const GivenValues values, CollectSettings(sources, loaded.warnings));
  SESHAT_TRY(ReadFields(values, {}, loaded));
  for (const auto& [key, value] : values.fields)
    loaded.config.given_fields.emplace(key, value.text);
  SESHAT_TRY(ReadRedisTable(values, loaded.config));
  ApplyOtelVariables(sources, values, loaded);
  ChooseReachableHost(loaded);
  SESHAT_TRY(CheckUnknownVariables(sources, loaded.config));
  SESHAT_TRY(CheckNodeConfig(loaded.config));
  std::ranges::move(SecurityWarnings(loaded.config), std::back_inserter(loaded.warnings));
  ExplainOtherPorts(values, loaded);
  WarnOfTildes(loaded);
  return loaded;
}

Result<NodeConfig> LoadOperatorConfig(const ConfigSources& sources) {
  LoadedConfig loaded;
  SESHAT_TRY_ASSIGN(const GivenValues values, CollectSettings(sources, loaded.warnings));
  SESHAT_TRY(ReadFields(
      values,
      {"internal_addr", "cluster_secret_file", "tls.cert_file", "tls.key_file", "tls.ca_cert_file"},
      loaded));
  return std::move(loaded.config);
}

Result<ObjectStoreSettings> LoadStoreSettings(const ConfigSources& sources) {
  LoadedConfig loaded;
  SESHAT_TRY_ASSIGN(const GivenValues values, CollectSettings(sources, loaded.warnings));
  SESHAT_TRY(
      ReadFields(values,
                 {"archive.url", "archive.key_file", "archive.s3_endpoint", "archive.s3_region",
                  "archive.s3_ca_cert_file", "archive.s3_credentials_file"},
                 loaded));
  return std::move(loaded.config.archive.store);
}

}  // namespace seshat
