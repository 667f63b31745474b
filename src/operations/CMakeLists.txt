seshat_layer(operations
  SOURCES
    activity_history.cc archive_report.cc backup_requests.cc cluster_inquiry.cc cluster_timeline.cc
    console_json.cc console_lists.cc console_reports.cc console_session.cc console_top.cc
    credential_report.cc export_requests.cc fault_tolerance.cc key_browser.cc node_console.cc
    node_diagnostics.cc node_health.cc operator_requests.cc setting_requests.cc value_pages.cc
  PUBLIC
    seshat::admin seshat::rpc seshat::runtime seshat::service seshat::service_proto
    seshat::transport nlohmann_json::nlohmann_json
  PRIVATE
    absl::strings fmt::fmt
  TESTS
    activity_history_test.cc cluster_inquiry_test.cc cluster_timeline_test.cc
    fault_tolerance_test.cc member_requests_test.cc node_health_test.cc shard_requests_test.cc
    snapshot_requests_test.cc
  TEST_LIBRARIES seshat::test_support)
target_compile_definitions(seshat_operations PRIVATE SESHAT_VERSION="${PROJECT_VERSION}")
