# The one binary. CLI11 is header-only and found by its header alone.
add_executable(seshat
  backup_command.cc cluster_command.cc commands.cc inspect_command.cc leader_command.cc main.cc
  member_progress.cc migrate_command.cc node_command.cc operator_commands.cc recover_command.cc
  archive_command.cc archive_flags.cc clock_command.cc restore_command.cc
  serve_command.cc shard_command.cc snapshot_command.cc snapshot_fetch_command.cc status_command.cc
  cert_command.cc certificate_directory.cc rotation_commands.cc
  config_command.cc diagnose_command.cc export_command.cc import_command.cc top_command.cc
  inspection_output.cc output_paths.cc port_owner.cc status_output.cc store_flags.cc)
target_sources(seshat PRIVATE config_reloader.cc service_notifier.cc)
target_link_libraries(seshat PRIVATE tomlplusplus::tomlplusplus)
# These files are compiled last, so two batches of the same size keep two cores busy.
set_target_properties(seshat PROPERTIES UNITY_BUILD_BATCH_SIZE 17)
# Runs in every build. A new commit recompiles only the generated file.
set(build_commit ${CMAKE_CURRENT_BINARY_DIR}/build_commit.cc)
add_custom_target(seshat_build_commit
  COMMAND ${CMAKE_COMMAND} -DSOURCE_DIR=${CMAKE_SOURCE_DIR} -DOUTPUT=${build_commit}
          -P ${CMAKE_SOURCE_DIR}/cmake/BuildCommit.cmake
  BYPRODUCTS ${build_commit}
  VERBATIM)
add_dependencies(seshat seshat_build_commit)
target_sources(seshat PRIVATE ${build_commit})
set_source_files_properties(${build_commit} PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
target_link_libraries(seshat PRIVATE seshat::admin seshat::net seshat::node seshat::offline seshat::rpc
                                     seshat::import seshat::objects seshat::operations
                                     seshat::service_proto fmt::fmt nlohmann_json::nlohmann_json Threads::Threads)
target_compile_definitions(seshat PRIVATE SESHAT_VERSION="${PROJECT_VERSION}")
# RocksDB's own advice: less fragmentation under its allocation pattern. Sanitizers bring their own.
if(NOT SESHAT_SANITIZE)
  target_link_libraries(seshat PRIVATE PkgConfig::jemalloc)
  target_sources(seshat PRIVATE allocator_settings.cc)
  set_source_files_properties(allocator_settings.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
endif()

if(SESHAT_TESTS)
  seshat_test(seshat_command_test
              SOURCES port_owner.cc port_owner_test.cc status_output.cc status_output_test.cc
              LIBRARIES seshat::rpc seshat::service_proto fmt::fmt nlohmann_json::nlohmann_json)
endif()

if(SESHAT_TESTS AND NOT SESHAT_SANITIZE)
  add_executable(allocator_settings_test allocator_settings.cc allocator_settings_test.cc)
  target_link_libraries(allocator_settings_test PRIVATE PkgConfig::jemalloc Threads::Threads)
  add_test(NAME allocator_settings
           COMMAND prlimit --data=2147483648 $<TARGET_FILE:allocator_settings_test>)
  set_tests_properties(allocator_settings PROPERTIES TIMEOUT 60)
endif()
