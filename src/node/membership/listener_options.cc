#include "membership/listener_options.h"

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>

#include "seshat/base/size_limits.h"
#include "seshat/clients/memory_limit.h"
#include "seshat/config/component_options.h"
#include "seshat/telemetry/log.h"

namespace seshat {

TransportOptions TransportOptionsOf(const NodeConfig& config, PeerDispatch& dispatch, LinkLog& log,
                                    const SharedSecrets& secrets,
                                    std::shared_ptr<const TlsContext> tls) {
  TransportOptions options;
  options.tls = std::move(tls);
  options.node_id = config.node_id;
  options.listen_address = config.PeerAddressOf(config.internal_addr).ToString();
  options.cluster_secret = secrets;
  options.requires_same_user = config.cluster_secret.empty() && !config.insecure_internal;
  // Peers may have a higher request limit, and the log may be from a time when this node had.
  options.payload_bytes_max = kMessageBytesMax;
  const std::size_t largest_request =
      PeerPayloadBytesMax(std::max(RequestBytesMax(config), kDefaultRequestBytesMax));
  options.append_queue_bytes_max = std::max(options.append_queue_bytes_max, largest_request);
  options.forward_queue_bytes_max =
      std::max<std::size_t>(config.limits.forward_bytes_max, largest_request);
  options.handshake_timeout = std::chrono::milliseconds(config.rpc_timeout_ms);
  options.input_current_until = &dispatch.input_current_until();
  options.input_check_interval = std::chrono::milliseconds(config.heartbeat_ms);
  options.on_link_event = [&dispatch, &log](const LinkEvent& event) {
    log.OnEvent(event);
    if (event.kind == LinkEvent::Kind::kDisconnected) dispatch.OnPeerLost();
  };
  options.on_join = [&dispatch](const PeerHello& from, const std::string& request,
                                PeerDispatch::Reply reply) {
    dispatch.OnJoin(from, request, std::move(reply));
  };
  return options;
}

TcpServerOptions TcpServerOptionsOf(const NodeConfig& config,
                                    std::shared_ptr<const TlsContext> tls) {
  TcpServerOptions options;
  options.listen = {config.client_addr.ToString()};
  options.tls = std::move(tls);
  options.unix_socket = config.unix_socket;
  options.unix_socket_mode = static_cast<int>(config.unix_socket_mode);
  options.node_id = config.node_id;
  // The Raft, apply and transport threads want the other cores.
  options.io_threads =
      config.io_threads > 0 ? config.io_threads : std::clamp<std::size_t>(CpuLimit() / 2, 1, 8);
  options.connections_max = config.limits.clients_max;
  options.request_bytes_max = RequestBytesMax(config);
  options.output_hard_bytes = config.limits.client_output_hard_bytes_max;
  options.output_soft_bytes = config.limits.client_output_soft_bytes_max;
  options.output_soft_duration = std::chrono::seconds(config.limits.client_output_soft_seconds);
  options.on_http = [](const std::string& client) {
    Log(LogLevel::kWarn, "protocol",
        "cut off a client that sent an HTTP request to the Redis port: a page in a browser may be "
        "trying to run commands",
        {{"client", client}});
  };
  options.on_cut_off = [](const std::string& client, std::string_view reason) {
    Log(LogLevel::kWarn, "protocol", "disconnected a client",
        {{"client", client}, {"reason", LogText::Shareable(std::string(reason))}});
  };
  return options;
}

}  // namespace seshat
