# What the layers' tests share: in-memory ports and readers of test data. Never linked into a node.
if(NOT SESHAT_TESTS)
  return()
endif()

add_library(seshat_test_support STATIC
  golden_file.cc golden_file.h memory_snapshot_store.cc memory_snapshot_store.h
  memory_state_store.cc memory_state_store.h)
add_library(seshat::test_support ALIAS seshat_test_support)
target_include_directories(seshat_test_support PUBLIC ${CMAKE_SOURCE_DIR}/tests)
target_link_libraries(seshat_test_support PUBLIC seshat::base seshat::ports GTest::gtest)

# One shard without Raft, and random commands for it.
add_library(seshat_test_shard STATIC commands/random_commands.cc commands/test_shard.cc)
target_include_directories(seshat_test_shard PUBLIC commands PRIVATE ${CMAKE_SOURCE_DIR}/src/commands)
target_link_libraries(seshat_test_shard PUBLIC seshat::apply seshat::test_support fmt::fmt)

# One node's service on one thread and simulated time.
add_library(seshat_test_node STATIC service/test_node.cc service/test_ports.cc)
target_include_directories(seshat_test_node PUBLIC service ${CMAKE_SOURCE_DIR}/src/service)
target_link_libraries(seshat_test_node
  PUBLIC seshat::cross_shard seshat::service seshat::test_support fmt::fmt)

foreach(library seshat_test_shard seshat_test_node)
  target_compile_options(${library} PRIVATE -O0)
endforeach()
