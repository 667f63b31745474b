seshat_layer(types
  SOURCES
    consumer_group.cc geohash.cc trigonometry.cc hash.cc hyperloglog.cc list.cc redis_dump.cc sorted_set.cc
    redis_dump_reading.cc stream.cc stream_id.cc string_value.cc value_dump.cc value_size.cc
    json_arithmetic.cc json_document.cc json_edit.cc json_parser.cc json_path.cc json_printer.cc
    json_regex.cc json_scanner.cc json_selection.cc json_value.cc
  PUBLIC seshat::keyspace
  PRIVATE seshat::rdb fmt::fmt PkgConfig::mpfr PkgConfig::xxhash seshat_utf8
  TESTS
    hash_field_ttl_test.cc hash_test.cc hyperloglog_test.cc redis_dump_test.cc
    sorted_set_test.cc stored_numbers_test.cc stream_test.cc string_value_test.cc
  TEST_LIBRARIES seshat_test_shard rapidcheck_gtest)

seshat_fuzzer(restore_fuzz SOURCES restore_fuzz.cc LIBRARIES seshat::proto seshat_test_shard)
