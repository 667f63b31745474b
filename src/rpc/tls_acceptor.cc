#include "tls_acceptor.h"

#include <grpcpp/security/server_credentials.h>

#include <utility>

#include "seshat/base/host_port.h"
#include "seshat/base/try.h"

namespace seshat {

TlsAcceptor::TlsAcceptor(grpc::ServerBuilder& builder)
    : server_(builder.experimental().AddExternalConnectionAcceptor(
          grpc::ServerBuilder::experimental_type::ExternalConnectionType::FROM_FD,
          grpc::InsecureServerCredentials())) {}

Result<std::uint16_t> TlsAcceptor::Listen(std::string address,
                                          std::shared_ptr<const TlsContext> tls) {
  const PeerCertificate certificate = ClientCertificateOf(tls.get());
  const auto hand_over = [this](Connection connection) { HandOver(std::move(connection)); };
  SESHAT_TRY_ASSIGN(listener_, Listener::Open({.name = "grpc",
                                               .address = std::move(address),
                                               .dual_stack = true,
                                               .tls = std::move(tls),
                                               .certificate = certificate,
                                               .offers_http2 = true,
                                               .on_connection = hand_over}));
  listener_->Start();
  return static_cast<std::uint16_t>(SplitHostPort(listener_->address()).port);
}

void TlsAcceptor::HandOver(Connection connection) {
  const Result<int> descriptor = relay_.Unwrap(std::move(connection));
  if (!descriptor) return;  // no file descriptor is left; the client sees a closed connection
  grpc::experimental::ExternalConnectionAcceptor::NewConnectionParameters parameters;
  parameters.fd = *descriptor;
  server_->HandleNewConnection(&parameters);
}

}  // namespace seshat
