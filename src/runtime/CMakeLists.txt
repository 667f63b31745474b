seshat_layer(runtime
  SOURCES
    certificate_monitor.cc clock_lag_file.cc data_directory.cc disk_guard.cc file_reloader.cc
    group_host.cc node_archive.cc node_memory.cc open_files.cc real_ports.cc secret_monitor.cc
    server_calls.cc throttled_executor.cc
  PUBLIC
    seshat::archive seshat::config seshat::net seshat::storage
  PRIVATE
    seshat::objects fmt::fmt
  TESTS
    data_directory_test.cc disk_guard_test.cc node_memory_test.cc open_files_test.cc retry_test.cc
    thread_executor_test.cc throttled_executor_test.cc
  TEST_LIBRARIES seshat::test_support)
