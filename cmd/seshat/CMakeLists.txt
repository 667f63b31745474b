# The one binary. CLI11 is header-only and found by its header alone.
add_executable(seshat
  answer_output.cc backup_command.cc child_processes.cc cluster_command.cc
  inspect_command.cc inspection_output.cc leader_command.cc main.cc member_progress.cc
  node_command.cc port_owner.cc recover_command.cc restore_command.cc serve_command.cc
  snapshot_command.cc snapshot_create_command.cc snapshot_fetch_command.cc status_command.cc
  shard_command.cc)
target_link_libraries(seshat PRIVATE seshat::admin seshat::node seshat::rpc seshat::service
                                     seshat::service_proto fmt::fmt nlohmann_json::nlohmann_json Threads::Threads)
target_compile_definitions(seshat PRIVATE SESHAT_VERSION="${PROJECT_VERSION}")
# RocksDB's own advice: less fragmentation under its allocation pattern. Sanitizers bring their own.
if(NOT SESHAT_SANITIZE)
  target_link_libraries(seshat PRIVATE PkgConfig::jemalloc)
  target_sources(seshat PRIVATE allocator_settings.cc)
  set_source_files_properties(allocator_settings.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
endif()

if(SESHAT_TESTS)
  seshat_test(seshat_command_test SOURCES answer_output.cc port_owner.cc port_owner_test.cc
                                          status_command.cc status_command_test.cc
              LIBRARIES seshat::rpc seshat::service_proto fmt::fmt nlohmann_json::nlohmann_json)
endif()
