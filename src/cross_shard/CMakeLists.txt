seshat_layer(cross_shard
  SOURCES
    batch.cc batch_run.cc bundle.cc bundle_calls.cc bundler.cc census_walk.cc clock_upkeep.cc
    coordinator.cc fan_out_stage.cc
    gathered_writes.cc guarded_round.cc guarded_runner.cc
    key_scanner.cc obstacles.cc routing_stage.cc scattered_reads.cc
    shard_reader.cc shard_transaction.cc shard_upkeep.cc shard_views.cc
    spanning_read_stage.cc waiting_task.cc
    moves/shard_preload.cc moves/slot_mover.cc
  PUBLIC
    seshat::routing
  PRIVATE
    fmt::fmt
  TESTS
    batches_test.cc bundles_test.cc guards_test.cc
    script_leases_test.cc shards_test.cc spanning_reads_test.cc
    moves/busy_move_test.cc moves/chunk_window_test.cc moves/move_clocks_test.cc
  TEST_LIBRARIES seshat_test_node seshat_test_shard)
