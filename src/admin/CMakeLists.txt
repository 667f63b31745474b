seshat_layer(admin
  HEADERS
    include/seshat/admin/admin_client.h
    include/seshat/admin/admin_server.h
    include/seshat/admin/answer_json.h
    include/seshat/admin/group_names.h
    include/seshat/admin/health_source.h
    include/seshat/admin/node_control.h
  SOURCES admin_client.cc admin_server.cc answer_json.cc change_routes.cc group_names.cc
  PUBLIC seshat::base seshat::ports
  PRIVATE seshat::service_proto civetweb::civetweb fmt::fmt nlohmann_json::nlohmann_json
  TESTS admin_server_test.cc group_names_test.cc)
