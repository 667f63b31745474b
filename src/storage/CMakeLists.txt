seshat_layer(storage
  HEADERS
    include/seshat/storage/directory_reader.h
    include/seshat/storage/identity_file.h
    include/seshat/storage/replace_file.h
    include/seshat/storage/scratch_directory.h
    include/seshat/storage/snapshot_source.h
    include/seshat/storage/storage_engine.h
    include/seshat/storage/storage_options.h
  SOURCES
    bounded_file.cc checkpoint.cc crc32c.cc database.cc directory_lock.cc
    directory_reader.cc disk_reserve.cc
    family_names.cc framed_file.cc hash_memtable.cc identity_file.cc info_log.cc log_rows.cc log_writer.cc
    manifest_check.cc new_beginning.cc posix_file.cc read_only_database.cc rocks_incoming_state.cc rocks_log_store.cc
    rocks_options.cc rocks_snapshot.cc rocks_snapshot_store.cc rocks_state_store.cc
    rocks_status.cc rocksdb_files.cc row_cache.cc snapshot_folder.cc snapshot_source.cc state_reads.cc
    storage_engine.cc synced_manifest.cc torn_tail.cc wal_check.cc wal_file_system.cc
    wal_reader.cc wal_record.cc scratch_directory.cc
    table_files.cc tombstone_compactor.cc write_throttle.cc
  PUBLIC seshat::base seshat::ports
  PRIVATE seshat::proto RocksDB::rocksdb-shared fmt::fmt PkgConfig::xxhash Threads::Threads
  TESTS
    bit_flip_test.cc directory_reader_test.cc disk_failure_test.cc disk_reserve_test.cc failing_operation_test.cc
    faulty_disk_test.cc formats_test.cc hash_memtable_test.cc info_log_test.cc log_compaction_test.cc manifest_check_test.cc
    new_beginning_test.cc power_failure_test.cc row_cache_test.cc ${SESHAT_SUPPORT}/storage/random_workload.cc
    snapshot_crash_test.cc snapshot_test.cc state_installation_test.cc storage_engine_test.cc
    wal_check_test.cc wal_file_system_test.cc
    cold_read_test.cc
    deleted_rows_test.cc manifest_growth_test.cc write_throttle_test.cc
  TEST_LIBRARIES seshat_faulty_disk)

# The packaged RocksDB is built without type information: a class that inherits from one of its
# classes must be too, and UBSan's vptr check has nothing to look at in any file that uses them.
target_compile_options(seshat_storage PRIVATE -fno-sanitize=vptr)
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
set_source_files_properties(
  bounded_file.cc hash_memtable.cc info_log.cc manifest_check.cc rocks_status.cc synced_manifest.cc
  wal_file_system.cc wal_record.cc ${SESHAT_SUPPORT}/storage/faulty_file_system.cc
  PROPERTIES COMPILE_OPTIONS -fno-rtti)
