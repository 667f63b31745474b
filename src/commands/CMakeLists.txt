# Read when the build is configured, so a change of it does that anew. Each line becomes a literal.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS command_docs.json)
file(READ command_docs.json docs)
string(REPLACE "\n" "\n)json\",\nR\"json(" docs "R\"json(${docs})json\"")
file(GENERATE OUTPUT command_docs.inc CONTENT "${docs}")
set_source_files_properties(command_docs.cc PROPERTIES INCLUDE_DIRECTORIES ${CMAKE_CURRENT_BINARY_DIR})

seshat_layer(commands
  HEADERS
    include/seshat/commands/applied_state.h
    include/seshat/commands/client_events.h
    include/seshat/commands/command_budget.h
    include/seshat/commands/command_inspection.h
    include/seshat/commands/command_spec.h
    include/seshat/commands/command_table.h
    include/seshat/commands/data_command.h
    include/seshat/commands/encoding_limits.h
    include/seshat/commands/error_replies.h
    include/seshat/commands/executor.h
    include/seshat/commands/expiry_index.h
    include/seshat/commands/glob_pattern.h
    include/seshat/commands/integer_text.h
    include/seshat/commands/key_layout.h
    include/seshat/commands/keyspace.h
    include/seshat/commands/replicated_limits.h
    include/seshat/commands/script_round.h
    include/seshat/commands/row_digest.h
    include/seshat/commands/gathered_rows.h
    include/seshat/commands/read_hints.h
    include/seshat/commands/shard_state.h
    include/seshat/commands/slot_copy.h
    include/seshat/commands/cluster_password.h
    include/seshat/commands/command_scope.h
    include/seshat/commands/data_command_table.h
  SOURCES
    applied_state.cc
    argument_reading.cc
    bitmap_commands.cc
    collection_scan.cc
    command_docs.cc
    command_inspection.cc
    command_table.cc
    consumer_group.cc
    data_command.cc
    dump_bytes.cc
    dump_commands.cc
    error_replies.cc
    executor.cc
    expiry_index.cc
    geo_commands.cc
    geohash.cc
    glob_pattern.cc
    hash.cc
    hash_commands.cc
    hyperloglog.cc
    hyperloglog_commands.cc
    integer_text.cc
    key_commands.cc
    key_events.cc
    key_layout.cc
    keyspace.cc
    list.cc
    list_commands.cc
    longest_subsequence.cc
    number_text.cc
    random_picks.cc
    redis_dump.cc revision_commands.cc
    row_digest.cc
    script_round.cc
    sessions.cc
    set.cc
    set_commands.cc
    sort_commands.cc
    sorted_set.cc
    sorted_set_algebra.cc
    sorted_set_commands.cc
    sorted_set_ranges.cc
    stream.cc
    stream_commands.cc
    stream_group_commands.cc
    stream_id.cc
    stream_pending_commands.cc
    stream_reading.cc
    string_commands.cc
    string_value.cc
    transaction.cc
    tree.cc
    tree_page.cc
    value.cc
    waiting_clients.cc
    wire_format.cc
    gathered_rows.cc
    read_hints.cc
    shard_commands.cc
    shard_state.cc
    slot_copy.cc
    slot_commands.cc
    absent_keys.cc
    cluster_password.cc
    command_budget.cc
    wait_conditions.cc
    wait_queues.cc
    command_scope.cc
    data_command_table.cc
  PUBLIC seshat::base seshat::ports seshat::resp
  PRIVATE seshat::proto fmt::fmt nlohmann_json::nlohmann_json PkgConfig::xxhash
  TESTS
    argument_text_test.cc
    command_golden_test.cc
    command_inspection_test.cc
    command_table_test.cc
    data_command_test.cc
    executor_test.cc
    geo_commands_test.cc
    hash_test.cc
    hyperloglog_test.cc
    key_commands_test.cc
    keyspace_property_test.cc
    keyspace_test.cc
    list_commands_test.cc
    number_text_test.cc
    ${SESHAT_SUPPORT}/commands/random_commands.cc
    redis_dump_test.cc
    row_format_test.cc
    script_round_test.cc
    sessions_test.cc
    set_commands_test.cc
    sorted_set_test.cc
    stream_test.cc
    string_value_test.cc
    ${SESHAT_SUPPORT}/commands/test_shard.cc
    transaction_test.cc
    tree_test.cc
    waiting_clients_test.cc
    store_scope_test.cc
    absent_keys_test.cc
    command_budget_test.cc
    command_levels_test.cc
    moved_trees_test.cc
  TEST_LIBRARIES seshat::test_support rapidcheck_gtest)

if(SESHAT_TESTS)
  seshat_test(redis_comparison_test
    SOURCES
      redis_comparison_test.cc
      ${SESHAT_SUPPORT}/commands/random_commands.cc
      ${SESHAT_SUPPORT}/commands/test_shard.cc
    LIBRARIES seshat::commands seshat::test_support fmt::fmt)
endif()

seshat_fuzzer(commands_decoders_fuzz
  SOURCES decoders_fuzz.cc
  LIBRARIES seshat::commands seshat::test_support)

seshat_fuzzer(restore_fuzz
  SOURCES restore_fuzz.cc ${SESHAT_SUPPORT}/commands/test_shard.cc
  LIBRARIES seshat::commands seshat::proto seshat::test_support fmt::fmt)
seshat_fuzzer(shard_messages_fuzz
  SOURCES shard_messages_fuzz.cc ${SESHAT_SUPPORT}/commands/test_shard.cc
  LIBRARIES seshat::commands seshat::proto seshat::test_support fmt::fmt)
