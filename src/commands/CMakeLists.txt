# Read when the build is configured, so a change of it does that anew. Each line becomes a literal.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS command_docs.json)
file(READ command_docs.json docs)
string(REPLACE "\n" "\n)json\",\nR\"json(" docs "R\"json(${docs})json\"")
file(GENERATE OUTPUT command_docs.inc CONTENT "${docs}")
# It only parses that text, which is not worth the time that -O2 takes for the JSON library.
set_source_files_properties(command_docs.cc PROPERTIES INCLUDE_DIRECTORIES ${CMAKE_CURRENT_BINARY_DIR}
                                                       COMPILE_OPTIONS $<$<CONFIG:RelWithDebInfo>:-O1>)

seshat_layer(commands
  SOURCES
    argument_reading.cc bitmap_commands.cc collections.cc command_docs.cc command_inspection.cc
    command_table.cc geo_commands.cc hash_commands.cc hash_field_ttl_commands.cc
    hyperloglog_commands.cc key_commands.cc key_events.cc list_commands.cc revision_commands.cc
    set_commands.cc sort_commands.cc sorted_set_algebra.cc sorted_set_commands.cc stream_commands.cc
    stream_group_commands.cc stream_references.cc string_commands.cc string_condition.cc
    value_types.cc expiry_hold.cc
    json_call.cc json_read_commands.cc json_write_commands.cc
  PUBLIC seshat::types
  PRIVATE fmt::fmt nlohmann_json::nlohmann_json PkgConfig::xxhash
  TESTS
    command_golden_test.cc command_inspection_test.cc command_table_test.cc geo_commands_test.cc
    key_commands_test.cc list_commands_test.cc moved_trees_test.cc set_commands_test.cc
    json_commands_test.cc json_model_test.cc
  TEST_LIBRARIES seshat_test_shard rapidcheck_gtest nlohmann_json::nlohmann_json)

seshat_fuzzer(commands_fuzz SOURCES commands_fuzz.cc LIBRARIES seshat::proto seshat_test_shard)
seshat_fuzzer(json_path_fuzz SOURCES json_path_fuzz.cc LIBRARIES seshat::proto seshat_test_shard)

if(SESHAT_TESTS)
  seshat_test(redis_comparison_test SOURCES redis_comparison_test.cc LIBRARIES seshat_test_shard)
endif()
