seshat_layer(node
  SOURCES
    config/component_options.cc
    config/config_rewrite.cc config/config_values.cc config/node_config.cc
    config/config_checks.cc config/config_sources.cc config/otel_variables.cc config/redis_conf.cc
    config/redis_import.cc config/redis_parameters.cc config/secret_files.cc
    runtime/disk_guard.cc runtime/group_host.cc runtime/node_memory.cc runtime/open_files.cc
    runtime/certificate_monitor.cc runtime/node_archive.cc runtime/real_ports.cc
    runtime/server_calls.cc runtime/throttled_executor.cc runtime/clock_lag_file.cc
    runtime/file_reloader.cc runtime/secret_monitor.cc operator/credential_report.cc
    membership/cluster_steward.cc membership/data_directory.cc membership/peer_dispatch.cc
    membership/joining.cc membership/member_dialer.cc membership/peer_admission.cc
    membership/listener_options.cc
    operator/backup_requests.cc operator/node_health.cc operator/operator_requests.cc
    operator/archive_report.cc operator/export_requests.cc operator/fault_tolerance.cc
    operator/cluster_inquiry.cc operator/node_diagnostics.cc
    operator/cluster_timeline.cc
    operator/setting_requests.cc
    node.cc
    operator/activity_history.cc operator/console_lists.cc operator/node_console.cc
    operator/console_json.cc operator/console_reports.cc operator/console_session.cc
    operator/console_top.cc operator/key_browser.cc operator/value_pages.cc
  PUBLIC seshat::base seshat::ports seshat::storage seshat::telemetry
  PRIVATE
    seshat::admin seshat::balance seshat::net seshat::proto seshat::protocol seshat::rpc seshat::service
    seshat::archive seshat::service_proto seshat::objects seshat::transport absl::strings fmt::fmt
    nlohmann_json::nlohmann_json tomlplusplus::tomlplusplus
  TESTS
    config/node_config_test.cc config/redis_import_test.cc
    runtime/disk_guard_test.cc runtime/node_memory_test.cc runtime/open_files_test.cc
    runtime/retry_test.cc runtime/thread_executor_test.cc runtime/throttled_executor_test.cc
    membership/cluster_steward_test.cc membership/data_directory_test.cc membership/join_test.cc
    membership/member_dialer_test.cc membership/peer_admission_test.cc
    operator/member_requests_test.cc operator/node_health_test.cc operator/snapshot_requests_test.cc
    operator/activity_history_test.cc operator/cluster_timeline_test.cc
    operator/fault_tolerance_test.cc operator/shard_requests_test.cc
    operator/cluster_inquiry_test.cc
    node_test.cc
  TEST_LIBRARIES seshat::test_support)
target_compile_definitions(seshat_node PRIVATE SESHAT_VERSION="${PROJECT_VERSION}")
