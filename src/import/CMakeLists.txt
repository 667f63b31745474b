seshat_layer(import
  SOURCES
    batch_queue.cc checkpoint.cc command_list.cc command_replay.cc command_spool.cc
    held_expiry.cc import.cc import_batch.cc import_report.cc import_run.cc import_target.cc
    key_digest.cc key_reader.cc key_writer.cc redis_endpoint.cc replica_link.cc
    server_client.cc server_link.cc source_files.cc source_primaries.cc verify.cc
    clock_check.cc command_split.cc source_state.cc
    follow/cutover.cc follow/follow.cc follow/primary_follower.cc follow/source_pause.cc
    follow/source_watch.cc
  PUBLIC seshat::base
  PRIVATE seshat::net seshat::rdb seshat::resp seshat::types fmt::fmt PkgConfig::xxhash
          Threads::Threads
  TESTS import_test.cc)

seshat_fuzzer(aof_fuzz SOURCES aof_fuzz.cc
              LIBRARIES seshat::import seshat::net seshat::rdb seshat::resp seshat_test_support
                        fmt::fmt)
