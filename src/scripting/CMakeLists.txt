seshat_layer(scripting
  SOURCES
    bit_library.cc
    json_library.cc
    lua_state.cc
    message_pack_library.cc
    pattern_library.cc
    redis_functions.cc
    reply_conversion.cc
    sandbox.cc
    script_engine.cc
    script_text.cc
    string_pattern.cc
    struct_library.cc
    table_library.cc
  PUBLIC seshat::base seshat::resp
  PRIVATE absl::inlined_vector absl::strings fmt::fmt PkgConfig::lua seshat_utf8
  TESTS garbage_test.cc script_engine_test.cc script_golden_test.cc sandbox_test.cc
  TEST_LIBRARIES seshat_test_support)

seshat_fuzzer(lua_libraries_fuzz
  SOURCES libraries_fuzz.cc
  LIBRARIES seshat::scripting seshat::test_support)
