seshat_layer(import
  SOURCES
    batch_queue.cc checkpoint.cc checks/clock_check.cc checks/server_identity.cc command_list.cc
    command_replay.cc command_split.cc command_spool.cc command_words.cc files/source_files.cc
    files/source_path.cc files/temporary_file.cc filter/command_filter.cc filter/import_filter.cc
    follow/cutover.cc follow/cutover_receipt.cc follow/follow.cc follow/key_repair.cc
    follow/primary_follower.cc follow/source_pause.cc follow/source_statistics.cc
    follow/source_watch.cc held_expiry.cc import.cc import_batch.cc import_report.cc import_run.cc
    import_target.cc key_digest.cc key_reader.cc key_writer.cc redis_endpoint.cc replica_link.cc
    checks/scan_check.cc server_client.cc server_link.cc source_primaries.cc source_state.cc verify.cc
    restore/key_publisher.cc restore/key_restore.cc staging_key.cc checks/source_document.cc
  PUBLIC seshat::base
  PRIVATE seshat::net seshat::rdb seshat::resp seshat::types fmt::fmt PkgConfig::xxhash
          OpenSSL::Crypto Threads::Threads ZLIB::ZLIB
  TESTS import_test.cc)

seshat_fuzzer(aof_fuzz SOURCES aof_fuzz.cc
              LIBRARIES seshat::import seshat::net seshat::rdb seshat::resp seshat_test_support
                        fmt::fmt)
