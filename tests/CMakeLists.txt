# What tests share (support/), and the tests that drive real processes with real clients.
if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/support/CMakeLists.txt)
  add_subdirectory(support)
endif()

if(SESHAT_TESTS AND TARGET seshat)
  pkg_check_modules(hiredis REQUIRED IMPORTED_TARGET hiredis)
  add_executable(hiredis_test clients/hiredis_test.cc)
  target_link_libraries(hiredis_test PRIVATE PkgConfig::hiredis)

  # Debian's own Python: its packages are the ones that scripts/setup installs.
  set(SESHAT_PYTHON /usr/bin/python3)
  file(GLOB process_tests CONFIGURE_DEPENDS process/test_*.py)
  foreach(file ${process_tests})
    get_filename_component(name ${file} NAME_WE)
    add_test(NAME process.${name}
             COMMAND ${SESHAT_PYTHON} -B -m pytest -q -p no:cacheprovider ${file}
             WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
    # The longest begin first, so that no core idles at the end: these, then COST in seshat_test.
    set_tests_properties(process.${name} PROPERTIES
      LABELS process TIMEOUT 600 COST 1000
      ENVIRONMENT "SESHAT_BINARY=$<TARGET_FILE:seshat>;SESHAT_SIMULATOR=$<TARGET_FILE:seshat-sim>")
    # Chromium aborts its requests when the machine gains or loses an address (ERR_NETWORK_CHANGED).
    file(STRINGS ${file} changes_addresses REGEX "^from network import")
    if(changes_addresses)
      set_tests_properties(process.${name} PROPERTIES RESOURCE_LOCK addresses_of_${name})
      list(APPEND address_locks addresses_of_${name})
    endif()
  endforeach()
  set_tests_properties(process.test_console PROPERTIES RESOURCE_LOCK "${address_locks}")
  # These need most of two cores, so only one other test runs beside them. They start before the
  # other process tests, so that this one is a simulation, which yields to them.
  set_tests_properties(
    # Their clients must get the CPU within the timeout for eviction.
    process.test_client_memory process.test_client_memory_shards
    # Its nodes must copy an entry of 49 MiB within the default election timeout.
    process.test_large_elements
    # They move gigabytes, each request of which must end within the request timeout.
    process.test_job_delivery process.test_long_pipelines
    # One of its RENAMEs takes up to 9 s of CPU, and must end within the request timeout of 30 s.
    process.test_across_shards
    PROPERTIES PROCESSORS 4 COST 2000)
  # Its 39 paced clients and five nodes would starve any test beside them but a simulation.
  # With half a core it takes nine minutes.
  set_tests_properties(process.test_chaos PROPERTIES PROCESSORS 4 COST 3000 TIMEOUT 1800)
endif()

if(SESHAT_TESTS)
  add_test(NAME tidy COMMAND /usr/bin/python3 -B ${CMAKE_SOURCE_DIR}/scripts/tidy)
  add_test(NAME qualify COMMAND /usr/bin/python3 -B -m pytest -q -p no:cacheprovider
                                ${CMAKE_CURRENT_SOURCE_DIR}/qualify)
  set_tests_properties(qualify PROPERTIES TIMEOUT 300)
endif()
