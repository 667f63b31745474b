seshat_layer(net
  SOURCES blocking_connection.cc certificates.cc connection.cc listener.cc socket.cc tls_context.cc tls_relay.cc
  PUBLIC seshat::base seshat_asio
  PRIVATE OpenSSL::SSL fmt::fmt
  TESTS listener_test.cc tls_context_test.cc)
