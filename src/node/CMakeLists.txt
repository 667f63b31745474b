seshat_layer(node
  HEADERS
    include/seshat/node/cluster_backup.h
    include/seshat/node/directory_inspection.h
    include/seshat/node/directory_recovery.h
    include/seshat/node/migration.h
    include/seshat/node/node.h
    include/seshat/node/node_config.h
    include/seshat/node/real_ports.h
    include/seshat/node/snapshot_restore.h
    include/seshat/node/thread_executor.h
  SOURCES
    cluster_steward.cc config_rewrite.cc config_values.cc data_directory.cc directory_inspection.cc
    directory_recovery.cc directory_rewrite.cc disk_guard.cc group_host.cc joining.cc
    member_dialer.cc node.cc node_config.cc node_health.cc open_files.cc
    operator_requests.cc peer_admission.cc peer_dispatch.cc real_ports.cc snapshot_inspection.cc
    snapshot_restore.cc thread_executor.cc
    shard_requests.cc
    backup_requests.cc cluster_backup.cc
    node_memory.cc
    secret_files.cc unknown_variables.cc
    space_reclaimer.cc throttled_executor.cc
    data_format.cc format1_conversion.cc migration.cc
  PUBLIC seshat::base seshat::ports seshat::telemetry
  PRIVATE
    seshat::admin seshat::commands seshat::protocol seshat::raft seshat::resp seshat::rpc seshat::service
    seshat::service_proto seshat::storage seshat::transport fmt::fmt OpenSSL::Crypto
    seshat::balance seshat::proto tomlplusplus::tomlplusplus
  TESTS
    cluster_steward_test.cc data_directory_test.cc directory_inspection_test.cc disk_guard_test.cc
    join_test.cc member_dialer_test.cc
    member_requests_test.cc node_config_test.cc node_health_test.cc node_test.cc
    offline_commands_test.cc open_files_test.cc peer_admission_test.cc snapshot_requests_test.cc
    thread_executor_test.cc
    node_memory_test.cc
    throttled_executor_test.cc
  TEST_LIBRARIES seshat::test_support seshat_faulty_disk)
target_compile_definitions(seshat_node PRIVATE SESHAT_VERSION="${PROJECT_VERSION}")
