seshat_layer(import
  SOURCES
    batch_queue.cc checkpoint.cc command_list.cc command_replay.cc command_spool.cc follow.cc
    held_expiry.cc import.cc import_batch.cc import_report.cc import_run.cc import_target.cc
    key_digest.cc key_reader.cc key_writer.cc primary_follower.cc redis_endpoint.cc replica_link.cc
    server_client.cc server_link.cc source_files.cc source_primaries.cc verify.cc
  PUBLIC seshat::base
  PRIVATE seshat::net seshat::rdb seshat::resp seshat::types fmt::fmt PkgConfig::xxhash
          Threads::Threads
  TESTS import_test.cc)

seshat_fuzzer(aof_fuzz SOURCES aof_fuzz.cc
              LIBRARIES seshat::import seshat::net seshat::rdb seshat::resp seshat_test_support
                        fmt::fmt)
