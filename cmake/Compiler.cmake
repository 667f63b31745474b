# Seshat is built with GCC 16 or later. Clang serves the checks and the sanitizers, and uses the
# standard library of that GCC. The cross compiler of scripts/check-arm64 may be older.
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  execute_process(COMMAND g++ -print-libgcc-file-name OUTPUT_VARIABLE libgcc
                  OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
  cmake_path(GET libgcc PARENT_PATH gcc_directory)
  cmake_path(NORMAL_PATH gcc_directory)
  add_compile_options(--gcc-install-dir=${gcc_directory})
  add_link_options(--gcc-install-dir=${gcc_directory})
elseif(CMAKE_CXX_COMPILER_VERSION VERSION_LESS 16 AND NOT CMAKE_CROSSCOMPILING)
  message(FATAL_ERROR "Seshat needs GCC 16 or later, but ${CMAKE_CXX_COMPILER} is version "
                      "${CMAKE_CXX_COMPILER_VERSION}. See docs/install.md.")
endif()

# gRPC's CMake files name some fifty libraries that Seshat does not call. Listing them in the program
# makes the loader search them for every symbol, which adds a quarter to the time of a start.
add_link_options(LINKER:--as-needed)

# A GCC that was configured for a glibc before 2.30, as conda-forge's is, measures the timeouts of
# condition variables and mutexes by the wall clock. Setting that clock back would stall a node.
add_compile_definitions(_GLIBCXX_USE_PTHREAD_COND_CLOCKWAIT=1 _GLIBCXX_USE_PTHREAD_MUTEX_CLOCKLOCK=1
                        _GLIBCXX_USE_PTHREAD_RWLOCK_CLOCKLOCK=1)
