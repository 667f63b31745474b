seshat_layer(cluster
  SOURCES
    clock_skew.cc cluster_records.cc cluster_state.cc member_changes.cc member_steward.cc
    preload_receiver.cc replica_steward.cc shard_changes.cc system_state_machine.cc zone_map.cc
    settings_changes.cc
  PUBLIC seshat::replica
  PRIVATE seshat::proto fmt::fmt
  TESTS
    cluster_rows_test.cc member_changes_test.cc member_reconciler_test.cc replica_steward_test.cc
    settings_changes_test.cc shard_changes_test.cc zone_voters_test.cc
  TEST_LIBRARIES seshat_test_node)
