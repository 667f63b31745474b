# Each file of console/ becomes a row of console_files.inc when the build is configured.
file(GLOB_RECURSE files CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR}
     console/*.html console/*.js console/*.css console/*.svg console/*.txt)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${files})
set(type.html text/html)
set(type.js text/javascript)
set(type.css text/css)
set(type.svg image/svg+xml)
set(type.txt text/plain)
set(rows "")
foreach(file ${files})
  get_filename_component(suffix ${file} LAST_EXT)
  file(SIZE ${CMAKE_CURRENT_SOURCE_DIR}/${file} size)
  file(READ ${file} bytes HEX)
  string(REGEX REPLACE "(..)" "\\\\x\\1" bytes "${bytes}")
  string(REPLACE console/index.html "" path ${file})
  string(APPEND rows "{\"/${path}\", \"${type${suffix}}; charset=utf-8\", {\"${bytes}\", ${size}}},\n")
endforeach()
file(GENERATE OUTPUT console_files.inc CONTENT "${rows}")
set_source_files_properties(console_files.cc PROPERTIES INCLUDE_DIRECTORIES ${CMAKE_CURRENT_BINARY_DIR})
# It is compiled alone, because it changes with the console.
set_source_files_properties(console_files.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)

seshat_layer(admin
  SOURCES
    admin_server.cc console_access.cc console_files.cc http_message.cc
    http_server.cc operator_output.cc request_pool.cc top_output.cc route_audit.cc
  PUBLIC seshat::base seshat::ports
  PRIVATE
    seshat::net seshat::service_proto absl::strings Boost::headers fmt::fmt
    nlohmann_json::nlohmann_json
  TESTS admin_server_test.cc console_access_test.cc group_names_test.cc http_message_test.cc)
