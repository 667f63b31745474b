// Accepts the connections of a gRPC server that uses TLS. gRPC's own TLS is not used, so that this
// port reloads certificates, reports refusals and allows plain text by the rules of the others.
#pragma once

#include <grpcpp/server_builder.h>

#include <cstdint>
#include <memory>
#include <string>

#include "seshat/base/error.h"
#include "seshat/net/listener.h"
#include "seshat/net/tls_relay.h"

namespace seshat {

// Lifetime: outlives the server's Shutdown. Threads: owned by its creator.
class TlsAcceptor {
 public:
  // Call it before the server is built.
  explicit TlsAcceptor(grpc::ServerBuilder& builder);

  // Call it once the server runs. Returns the port. Errors: those of Listener::Open.
  Result<std::uint16_t> Listen(std::string address, std::shared_ptr<const TlsContext> tls);
  // Open connections stay.
  void StopListening() { listener_.reset(); }

 private:
  void HandOver(Connection connection);

  const std::unique_ptr<grpc::experimental::ExternalConnectionAcceptor> server_;
  TlsRelay relay_;
  std::unique_ptr<Listener> listener_;
};

}  // namespace seshat
