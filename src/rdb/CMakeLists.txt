seshat_layer(rdb
  SOURCES
    aof_reader.cc cbor_document.cc compact_block.cc crc64.cc quoted_text.cc rdb_decoder.cc
    rdb_reader.cc stream_reader.cc value_reader.cc
  PUBLIC seshat::base
  PRIVATE seshat::resp fmt::fmt PkgConfig::isal
  TESTS rdb_reader_test.cc)

seshat_fuzzer(rdb_fuzz SOURCES rdb_fuzz.cc LIBRARIES seshat::rdb seshat_test_support fmt::fmt)
