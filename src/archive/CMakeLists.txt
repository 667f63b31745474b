seshat_layer(archive
  SOURCES
    archive_format.cc archive_leader.cc archiver.cc catalog.cc inventory.cc ledger.cc pruning.cc
    shard_chain.cc upload.cc upload_slot.cc
    clock_readings.cc cut_collector.cc cut_rounds.cc download_queue.cc replay.cc
  PUBLIC seshat::base seshat::ports seshat::cluster seshat::proto seshat::raft
  PRIVATE seshat::keyspace seshat::replica fmt::fmt
  TESTS
    cut_rounds_test.cc download_queue_test.cc ledger_test.cc replay_test.cc
  TEST_LIBRARIES seshat::objects seshat::test_support)
