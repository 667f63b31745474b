seshat_layer(offline
  SOURCES
    archive_restore.cc archive_source.cc archive_verification.cc backup_objects.cc
    cluster_backup.cc directory_inspection.cc directory_recovery.cc directory_rewrite.cc
    format1_conversion.cc key_extraction.cc migration.cc replay_directory.cc restore_time.cc
    snapshot_inspection.cc snapshot_restore.cc state_inspection.cc
    tarball.cc
  PUBLIC seshat::archive seshat::cluster seshat::runtime
  PRIVATE seshat::proto seshat::rpc seshat::service_proto seshat::storage
          absl::strings absl::time fmt::fmt PkgConfig::libarchive
  TESTS
    directory_inspection_test.cc offline_commands_test.cc restore_time_test.cc
    state_inspection_test.cc
  TEST_LIBRARIES seshat::net seshat::node seshat_faulty_disk seshat_test_node)
if(TARGET offline_test)
  target_include_directories(offline_test PRIVATE ${SESHAT_SUPPORT}/node)
endif()
