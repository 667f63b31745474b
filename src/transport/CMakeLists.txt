seshat_layer(transport
  SOURCES
    congestion_control.cc
    framing.cc
    handshake.cc
    outbound_stream.cc
    peer_acceptor.cc
    peer_connection.cc
    peer_dialer.cc
    segment_counts.cc
    stream_relay.cc
    tcp_transport.cc
    timer_queue.cc
    transport_context.cc
    name_resolver.cc
  PUBLIC seshat::base seshat::ports
  PRIVATE seshat::net seshat::proto fmt::fmt
  TESTS
    congestion_control_test.cc
    framing_test.cc
    handshake_test.cc
    join_call_test.cc
    strange_peer_test.cc stream_relay_test.cc
    tcp_transport_test.cc transport_calls_test.cc transport_context_test.cc
    timer_queue_test.cc tls_transport_test.cc
    name_resolver_test.cc
  TEST_LIBRARIES rapidcheck seshat_asio)
set_source_files_properties(congestion_control.cc congestion_control_test.cc segment_counts.cc
  PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
