// The options of the peer port and the Redis port, with what they report to the log.
#pragma once

#include <memory>

#include "membership/link_log.h"
#include "membership/peer_dispatch.h"
#include "seshat/base/cluster_secrets.h"
#include "seshat/config/node_config.h"
#include "seshat/protocol/tcp_server.h"
#include "seshat/transport/transport_options.h"

namespace seshat {

// `tls` is null for plain text. Lifetime: `dispatch` and `log` outlive the result.
TransportOptions TransportOptionsOf(const NodeConfig& config, PeerDispatch& dispatch, LinkLog& log,
                                    const SharedSecrets& secrets,
                                    std::shared_ptr<const TlsContext> tls);
TcpServerOptions TcpServerOptionsOf(const NodeConfig& config,
                                    std::shared_ptr<const TlsContext> tls);

}  // namespace seshat
