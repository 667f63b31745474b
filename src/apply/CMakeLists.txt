seshat_layer(apply
  SOURCES
    clock_steps.cc cluster_password.cc command_scope.cc data_command.cc executor.cc
    gathered_rows.cc read_hints.cc row_prefetch.cc script_round.cc shard_commands.cc
    shard_messages.cc shard_reads.cc shard_writes.cc staged_trees.cc
    preload_rows.cc rdb_records.cc slot_copy.cc slot_import.cc
    replies/kept_reply.cc replies/served_replies.cc replies/sessions.cc replies/stage_replies.cc
    rounds/round_reads.cc script_leases.cc user_digests.cc
    waiting/wait_conditions.cc waiting/wait_queues.cc waiting/waiting_clients.cc
    atomic_exec.cc command_read_ahead.cc import_fence.cc pipelined_commands.cc
    bundles/bundled_commands.cc bundles/guards.cc bundles/orders.cc bundles/parts.cc
    census/census_read.cc
    moves/foreign_listing.cc moves/slot_sweep.cc
  PUBLIC seshat::commands
  PRIVATE seshat::proto seshat::rdb fmt::fmt PkgConfig::xxhash
  TESTS
    command_levels_test.cc command_rows_test.cc data_command_test.cc executor_test.cc
    gathered_rows_test.cc script_round_test.cc replies/sessions_test.cc store_scope_test.cc
    waiting/waiting_clients_test.cc
    clock_steps_test.cc expiry_hold_test.cc slot_move_test.cc
  TEST_LIBRARIES seshat::proto seshat_test_shard rapidcheck_gtest)

seshat_fuzzer(commands_decoders_fuzz
  SOURCES decoders_fuzz.cc
  LIBRARIES seshat::proto seshat_test_shard)
seshat_fuzzer(shard_messages_fuzz
  SOURCES shard_messages_fuzz.cc
  LIBRARIES seshat::proto seshat_test_shard)
