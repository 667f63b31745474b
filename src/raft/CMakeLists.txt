seshat_layer(raft
  SOURCES
    core/configuration.cc core/core.cc core/core_step.cc core/core_values.cc core/election.cc
    core/follower.cc core/membership.cc core/progress.cc core/raft_log.cc core/read_index.cc
    core/quiet.cc core/replication.cc core/snapshots.cc core/transfer.cc
    codec/entry_codec.cc codec/message_codec.cc codec/record.cc codec/snapshot_chunk.cc
    codec/fitness_codec.cc codec/state_codec.cc
    driver/control_batcher.cc driver/driver_telemetry.cc driver/entry_applier.cc
    driver/group_audit.cc driver/group_preload.cc driver/heartbeat_repeater.cc
    driver/group_beginning.cc driver/group_driver.cc driver/group_registry.cc driver/group_time.cc
    driver/peer_outbox.cc driver/proposal_gatherer.cc driver/proposals.cc
    driver/proposer.cc driver/ready_writer.cc driver/role_changes.cc
    driver/snapshot_fetch.cc driver/snapshot_installer.cc driver/snapshot_keeper.cc
    driver/snapshot_sender.cc driver/stored_log.cc driver/waits.cc
    fitness/fitness.cc fitness/fitness_judge.cc driver/fitness_monitor.cc
  PUBLIC seshat::base seshat::ports
  PRIVATE seshat::proto fmt::fmt PkgConfig::liblz4 PkgConfig::xxhash
  TESTS
    core/configuration_test.cc core/core_random_test.cc core/core_values_test.cc
    core/election_test.cc core/membership_test.cc core/progress_test.cc core/raft_log_test.cc
    core/quiet_test.cc core/read_index_test.cc core/replication_test.cc core/snapshots_test.cc
    core/transfer_test.cc
    codec/codec_test.cc codec/snapshot_chunk_test.cc
    driver/group_audit_test.cc driver/group_batching_test.cc driver/group_beginning_test.cc
    driver/group_driver_parts_test.cc driver/group_time_test.cc driver/log_sizes_test.cc
    driver/group_preload_test.cc driver/group_stall_test.cc driver/proposal_gatherer_test.cc
    driver/snapshot_keeper_test.cc driver/snapshot_transfer_test.cc
    fitness/fitness_judge_test.cc
    ${SESHAT_SUPPORT}/raft/core_harness.cc
  TEST_LIBRARIES seshat_test_node rapidcheck rapidcheck_gtest)
