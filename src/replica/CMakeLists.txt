seshat_layer(replica
  SOURCES
    command_waiter.cc data_state_machine.cc entry_checks.cc event_log.cc expiry_driver.cc
    expiry_schedule.cc proposal_batch.cc shard_group.cc state_audit.cc
    state_comparer.cc state_reports.cc
  PUBLIC seshat::apply seshat::raft
  PRIVATE seshat::proto fmt::fmt
  TESTS
    expiry_test.cc state_comparison_test.cc state_machines_test.cc
  TEST_LIBRARIES seshat_test_node)
