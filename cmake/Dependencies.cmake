# Every third-party library, found once. Layers link what they need, PRIVATE (docs/style.md#dependencies says why each is here).
find_package(Threads REQUIRED)
find_package(fmt REQUIRED)
find_package(spdlog REQUIRED)
find_package(Protobuf 3.21 REQUIRED)
find_package(gRPC 1.51 REQUIRED)
find_program(SESHAT_GRPC_CPP_PLUGIN grpc_cpp_plugin REQUIRED)
# RocksDB's own version check accepts only one major version. From 10.2 a database does not open
# without an OPTIONS file, which src/storage refuses to write.
find_package(RocksDB REQUIRED)
if(RocksDB_VERSION VERSION_LESS 7.8 OR RocksDB_VERSION VERSION_GREATER_EQUAL 10)
  message(FATAL_ERROR "Seshat needs RocksDB 7.8 to 9.x, but found ${RocksDB_VERSION}")
endif()
find_package(OpenSSL 3.0 REQUIRED)
find_package(tomlplusplus 3.3 REQUIRED)
find_package(prometheus-cpp REQUIRED)
find_package(opentelemetry-cpp REQUIRED)
find_package(nlohmann_json 3.11 REQUIRED)
find_package(ZLIB REQUIRED)
find_package(CLI11 2.1 QUIET)
find_package(PkgConfig REQUIRED)
pkg_check_modules(jemalloc REQUIRED IMPORTED_TARGET jemalloc)
pkg_check_modules(liblz4 REQUIRED IMPORTED_TARGET liblz4)
# Lua compiled as C++: its errors are exceptions, so destructors run.
pkg_check_modules(lua REQUIRED IMPORTED_TARGET lua5.1-c++)
pkg_check_modules(xxhash REQUIRED IMPORTED_TARGET libxxhash)

find_path(SESHAT_ASIO_INCLUDE_DIR asio.hpp REQUIRED)
add_library(seshat_asio INTERFACE)
target_compile_definitions(seshat_asio INTERFACE ASIO_STANDALONE ASIO_NO_DEPRECATED)
target_link_libraries(seshat_asio INTERFACE Threads::Threads)

find_library(SESHAT_HTTP_PARSER_LIBRARY http_parser REQUIRED)
add_library(seshat_http_parser INTERFACE)
target_link_libraries(seshat_http_parser INTERFACE ${SESHAT_HTTP_PARSER_LIBRARY})

find_path(SESHAT_PROTOZERO_INCLUDE_DIR protozero/varint.hpp REQUIRED)
add_library(seshat_protozero INTERFACE)
target_include_directories(seshat_protozero SYSTEM INTERFACE ${SESHAT_PROTOZERO_INCLUDE_DIR})

if(SESHAT_TESTS)
  find_package(GTest REQUIRED)
  find_package(rapidcheck REQUIRED)
endif()
