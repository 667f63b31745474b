#include "config_checks.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <string_view>
#include <tuple>
#include <utility>

#include "seshat/base/try.h"
#include "seshat/config/config_values.h"
#include "seshat/objects/open_store.h"

namespace seshat {
namespace {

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
      {"limits.command_bytes_max", config.limits.command_bytes_max, std::uint64_t{1} << 20},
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

// Opening reads the key and the credentials, but does not touch the store.
Status CheckArchive(const ArchiveSettings& archive) {
  if (archive.IsEnabled()) SESHAT_TRY(OpenObjectStore(archive.store));
  return {};
}

}  // namespace

Status CheckNodeConfig(const NodeConfig& config) {
  SESHAT_TRY(CheckRaft(config));
  SESHAT_TRY(CheckLimits(config.limits, config.snapshots));
  SESHAT_TRY(CheckMemory(config));
  SESHAT_TRY(CheckMembers(config));
  SESHAT_TRY(CheckDoors(config));
  SESHAT_TRY(CheckTls(config.tls));
  SESHAT_TRY(CheckTelemetry(config.telemetry));
  SESHAT_TRY(CheckArchive(config.archive));
  return CheckAddresses(config);
}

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

}  // namespace seshat
