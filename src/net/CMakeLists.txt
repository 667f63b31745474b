seshat_layer(net
  SOURCES blocking_connection.cc certificates.cc connection.cc http_client.cc listener.cc
    local_user.cc socket.cc tls_context.cc tls_relay.cc url.cc
  PUBLIC seshat::base seshat_asio
  PRIVATE absl::cleanup OpenSSL::SSL fmt::fmt PkgConfig::libcurl
  TESTS listener_test.cc tls_context_test.cc)
