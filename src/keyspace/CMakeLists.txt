seshat_layer(keyspace
  SOURCES
    absent_keys.cc applied_state.cc change_table.cc command_budget.cc error_replies.cc
    expiry_index.cc field_expiry.cc garbage.cc key_layout.cc keyspace.cc row_digest.cc
    row_set.cc shard_state.cc transaction.cc tree.cc tree_page.cc value.cc
  PUBLIC seshat::base seshat::ports seshat::resp
  PRIVATE seshat::proto fmt::fmt PkgConfig::xxhash
  TESTS
    absent_keys_test.cc command_budget_test.cc garbage_test.cc keyspace_property_test.cc
    keyspace_test.cc row_format_test.cc transaction_test.cc tree_test.cc
  TEST_LIBRARIES seshat_test_shard rapidcheck_gtest)
