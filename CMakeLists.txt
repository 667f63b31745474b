cmake_minimum_required(VERSION 4.4)

# The version is written only in the chart, because Helm cannot read it from another file.
set(chart ${CMAKE_CURRENT_SOURCE_DIR}/deploy/helm/seshat/Chart.yaml)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${chart})
file(STRINGS ${chart} version_line REGEX "^version:")
if(NOT version_line MATCHES "^version: &version ([0-9]+\\.[0-9]+\\.[0-9]+)$")
  message(FATAL_ERROR "${chart} needs a line 'version: &version MAJOR.MINOR.PATCH'")
endif()
project(seshat VERSION ${CMAKE_MATCH_1} LANGUAGES CXX)

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
set(CMAKE_VERIFY_INTERFACE_HEADER_SETS ON)

option(SESHAT_TESTS "Build the test suite" ON)
set(SESHAT_SANITIZE "" CACHE STRING "Sanitizers for every target: 'address,undefined', 'thread' or empty")
option(SESHAT_FUZZERS "Build the libFuzzer targets (clang only)" OFF)
set(SESHAT_PROFILE "" CACHE STRING "The step of scripts/build-profiled: 'generate', 'use' or empty")
option(SESHAT_COVERAGE "Instrument for coverage reports" OFF)

include(cmake/Compiler.cmake)
include(cmake/Warnings.cmake)
include(cmake/Dependencies.cmake)
include(cmake/SeshatLayer.cmake)

enable_testing()

# Bottom up: a layer may depend only on the ones above it in this list.
add_subdirectory(proto)
add_subdirectory(src/base)
add_subdirectory(src/ports)
foreach(layer telemetry net objects protocol scripting transport storage raft rdb keyspace types
              commands apply replica cluster clients routing cross_shard service balance archive
              admin rpc config runtime operations node offline import)
  if(EXISTS ${CMAKE_SOURCE_DIR}/src/${layer}/CMakeLists.txt)
    add_subdirectory(src/${layer})
  endif()
endforeach()
if(CMAKE_UNITY_BUILD AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  # In a batch of files, g++'s default budget for inlining ends before the smallest functions.
  # Raising it costs compile time, so only the layers that every command passes get more.
  foreach(layer protocol storage storage_no_rtti raft keyspace types commands apply replica clients
                routing cross_shard service)
    target_compile_options(seshat_${layer} PRIVATE --param=inline-unit-growth=150
                                                   --param=max-inline-insns-auto=30)
  endforeach()
endif()
foreach(part sim cmd/seshat tests bench/native)
  if(EXISTS ${CMAKE_SOURCE_DIR}/${part}/CMakeLists.txt)
    add_subdirectory(${part})
  endif()
endforeach()

# No command of a client passes through these, and -O1 compiles them a third faster.
if(CMAKE_BUILD_TYPE STREQUAL "RelWithDebInfo")
  foreach(target seshat seshat_admin seshat_balance seshat_config seshat_node seshat_operations)
    if(TARGET ${target})
      target_compile_options(${target} PRIVATE -O1)
    endif()
  endforeach()
endif()

# scripts/find-seeded-bugs builds a copy that has only the simulator.
if(TARGET seshat)
  include(cmake/Install.cmake)
endif()
