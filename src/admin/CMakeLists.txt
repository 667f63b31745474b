seshat_layer(admin
  SOURCES admin_client.cc admin_server.cc operator_output.cc
  PUBLIC seshat::base seshat::ports
  PRIVATE seshat::net seshat::service_proto civetweb::civetweb fmt::fmt nlohmann_json::nlohmann_json
  TESTS admin_server_test.cc group_names_test.cc)
