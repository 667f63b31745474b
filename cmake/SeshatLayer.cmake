# What only tests use, a folder for each layer.
set(SESHAT_SUPPORT ${CMAKE_SOURCE_DIR}/tests/support)

# seshat_layer(<name> SOURCES ... PUBLIC ... PRIVATE ... TESTS ...
#              TEST_LIBRARIES ...)
#
# Declares the static library seshat_<name> (alias seshat::<name>) whose public headers live in
# include/, and, when TESTS are given, one test executable <name>_test registered with CTest.
# A layer sees the headers of what it links and nothing else: the link graph enforces the design.
function(seshat_layer name)
  cmake_parse_arguments(ARG "" "" "SOURCES;PUBLIC;PRIVATE;TESTS;TEST_LIBRARIES" ${ARGN})
  set(target seshat_${name})
  if(ARG_SOURCES)
    add_library(${target} STATIC ${ARG_SOURCES})
    set(scope PUBLIC)
    target_include_directories(${target} PRIVATE ${CMAKE_CURRENT_SOURCE_DIR})
    target_link_libraries(${target} PRIVATE ${ARG_PRIVATE})
  else()
    add_library(${target} INTERFACE)
    set(scope INTERFACE)
  endif()
  add_library(seshat::${name} ALIAS ${target})
  file(GLOB_RECURSE headers CONFIGURE_DEPENDS include/*.h)
  target_sources(${target} ${scope} FILE_SET HEADERS BASE_DIRS include FILES ${headers})
  target_link_libraries(${target} ${scope} ${ARG_PUBLIC})
  if(SESHAT_TESTS AND ARG_TESTS)
    seshat_test(${name}_test SOURCES ${ARG_TESTS} LIBRARIES ${target} ${ARG_PRIVATE} ${ARG_TEST_LIBRARIES})
  endif()
endfunction()

# What the tests without real processes need.
add_custom_target(unit_tests)

# seshat_test(<name> SOURCES ... LIBRARIES ... [LABELS ...] [TIMEOUT seconds])
# One googletest executable, one CTest entry for each TEST in it.
function(seshat_test name)
  cmake_parse_arguments(ARG "" "TIMEOUT" "SOURCES;LIBRARIES;LABELS" ${ARGN})
  if(NOT ARG_TIMEOUT)
    set(ARG_TIMEOUT 300)
  endif()
  if(SESHAT_SANITIZE)
    math(EXPR ARG_TIMEOUT "4 * ${ARG_TIMEOUT}")
  endif()
  add_executable(${name} ${ARG_SOURCES})
  add_dependencies(unit_tests ${name})
  get_filename_component(layer ${CMAKE_CURRENT_SOURCE_DIR} NAME)
  target_include_directories(${name} PRIVATE ${CMAKE_CURRENT_SOURCE_DIR} ${SESHAT_SUPPORT}/${layer})
  # Relative to the root of the checkout, where CTest runs the tests: an absolute path would make
  # every clone compile its tests anew.
  file(RELATIVE_PATH testdata ${CMAKE_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR}/testdata)
  target_compile_definitions(${name} PRIVATE SESHAT_TESTDATA_DIR="${testdata}")
  # What is tested is optimized, and watched for undefined behaviour. To do that to the tests takes
  # longer than they run.
  target_compile_options(${name} PRIVATE -O0)
  if(SESHAT_SANITIZE MATCHES undefined)
    target_compile_options(${name} PRIVATE -fno-sanitize=undefined)
  endif()
  target_link_libraries(${name} PRIVATE ${ARG_LIBRARIES} GTest::gmock GTest::gtest_main)
  # Tests that begin first: those of real disks take longest.
  set(cost 0)
  if(layer MATCHES "^(storage|node|offline|runtime)$")
    set(cost 100)
  endif()
  include(GoogleTest)
  gtest_discover_tests(${name} DISCOVERY_MODE PRE_TEST DISCOVERY_TIMEOUT 60
                       WORKING_DIRECTORY ${CMAKE_SOURCE_DIR}
                       PROPERTIES TIMEOUT ${ARG_TIMEOUT} COST ${cost} LABELS "${ARG_LABELS}")
endfunction()

# seshat_fuzzer(<name> SOURCES ... LIBRARIES ...)
# One libFuzzer executable, built only with SESHAT_FUZZERS (clang): `<name> -max_total_time=30`.
function(seshat_fuzzer name)
  cmake_parse_arguments(ARG "" "" "SOURCES;LIBRARIES" ${ARGN})
  if(NOT SESHAT_FUZZERS)
    return()
  endif()
  add_executable(${name} ${ARG_SOURCES})
  target_include_directories(${name} PRIVATE ${CMAKE_CURRENT_SOURCE_DIR})
  target_compile_options(${name} PRIVATE -fsanitize=fuzzer)
  target_link_options(${name} PRIVATE -fsanitize=fuzzer)
  target_link_libraries(${name} PRIVATE ${ARG_LIBRARIES})
endfunction()
