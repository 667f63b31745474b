seshat_layer(rpc
  SOURCES
    call_audit.cc call_status.cc key_value_service.cc operator_client.cc operator_proof.cc
    operator_services.cc range_listings.cc rpc_server.cc tls_acceptor.cc
  PUBLIC seshat::admin seshat::base seshat::ports seshat::resp
  PRIVATE seshat::net seshat::service_proto absl::synchronization gRPC::grpc++_reflection ZLIB::ZLIB fmt::fmt
  TESTS operator_proof_test.cc operator_services_test.cc)
