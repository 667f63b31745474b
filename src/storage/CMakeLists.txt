seshat_layer(storage
  SOURCES
    files/crc32c.cc files/directory_lock.cc files/disk_reserve.cc
    files/framed_file.cc files/identity_file.cc files/posix_file.cc
    files/disk_probe.cc
    recovery/rocksdb_files.cc recovery/wal_check.cc recovery/wal_reader.cc
    rows/changed_keys.cc rows/key_filter.cc rows/new_range.cc rows/row_index.cc rows/row_table.cc
    rows/row_table_filter.cc rows/table_row.cc rows/table_view.cc
    db/database.cc db/family_layout.cc db/family_view.cc
    db/read_only_database.cc db/rocks_options.cc db/table_counts.cc db/table_files.cc
    db/small_files.cc db/tombstone_compactor.cc
    db/family_reaper.cc db/sliced_compaction.cc db/write_out.cc db/write_throttle.cc
    stores/log_writer.cc stores/reader_threads.cc
    stores/rocks_incoming_state.cc stores/rocks_log_store.cc stores/rocks_snapshot.cc
    stores/rocks_snapshot_store.cc stores/rocks_state_store.cc
    offline/directory_reader.cc offline/scratch_directory.cc
    offline/snapshot_source.cc
    storage_engine.cc
  PUBLIC seshat::base seshat::ports
  PRIVATE seshat::proto RocksDB::rocksdb-shared fmt::fmt PkgConfig::isal PkgConfig::xxhash
          Threads::Threads
  TESTS
    files/disk_reserve_test.cc files/info_log_test.cc
    recovery/manifest_check_test.cc recovery/manifest_growth_test.cc recovery/wal_check_test.cc
    recovery/wal_file_system_test.cc
    rows/row_table_test.cc
    db/cold_read_test.cc db/compaction_delay_test.cc db/deleted_rows_test.cc
    db/ingestion_gate_test.cc db/small_files_test.cc db/write_out_test.cc db/write_throttle_test.cc
    stores/log_compaction_test.cc stores/snapshot_crash_test.cc stores/snapshot_test.cc
    stores/read_ahead_test.cc stores/state_installation_test.cc
    offline/directory_reader_test.cc offline/new_beginning_test.cc
    bit_flip_test.cc disk_failure_test.cc failing_operation_test.cc faulty_disk_test.cc
    formats_test.cc power_failure_test.cc storage_engine_test.cc
    ${SESHAT_SUPPORT}/storage/random_workload.cc
  TEST_LIBRARIES seshat_faulty_disk)

# The packaged RocksDB is built without type information: a class that inherits from one of its
# classes must be too, and UBSan's vptr check has nothing to look at in any file that uses them.
target_compile_options(seshat_storage PRIVATE -fno-sanitize=vptr)
# These have a target of their own, because a file with its own options cannot join a unity batch.
add_library(seshat_storage_no_rtti OBJECT
  db/compaction_delay.cc db/ingestion_gate.cc files/bounded_file.cc files/metered_file_system.cc
  files/rocks_status.cc recovery/manifest_check.cc recovery/wal_file_system.cc recovery/wal_record.cc)
target_compile_options(seshat_storage_no_rtti PRIVATE -fno-rtti -fno-sanitize=vptr)
target_include_directories(seshat_storage_no_rtti PRIVATE . include)
target_link_libraries(seshat_storage_no_rtti PRIVATE $<TARGET_PROPERTY:seshat_storage,LINK_LIBRARIES>)
target_sources(seshat_storage PRIVATE $<TARGET_OBJECTS:seshat_storage_no_rtti>)
if(TARGET storage_test)
  target_compile_options(storage_test PRIVATE -fno-sanitize=vptr)
  # The disk of these tests, and of others that need one which fails: they link it, and are given
  # the headers here that have to do with it.
  add_library(seshat_faulty_disk STATIC
    ${SESHAT_SUPPORT}/storage/faulty_disk.cc
    ${SESHAT_SUPPORT}/storage/faulty_file_system.cc
    ${SESHAT_SUPPORT}/storage/faulty_system_calls.cc
    ${SESHAT_SUPPORT}/storage/unsynced_changes.cc)
  target_compile_options(seshat_faulty_disk PRIVATE -fno-sanitize=vptr)
  target_include_directories(seshat_faulty_disk
    PUBLIC ${SESHAT_SUPPORT}/storage ${CMAKE_CURRENT_SOURCE_DIR})
  target_link_libraries(seshat_faulty_disk
    PUBLIC seshat::base seshat::ports PRIVATE RocksDB::rocksdb-shared fmt::fmt)
  foreach(call open write fsync ftruncate rename link unlink mkdir rmdir)
    target_link_options(seshat_faulty_disk INTERFACE LINKER:--wrap=${call})
  endforeach()
endif()
set_source_files_properties(${SESHAT_SUPPORT}/storage/faulty_file_system.cc
  PROPERTIES COMPILE_OPTIONS -fno-rtti)
