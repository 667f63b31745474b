# Every message that goes on a wire or a disk.
set(protos storage raft command peer join forward snapshot shard balance cut question format1
           archive archive_call top)
set(sources)
set(headers)
foreach(proto ${protos})
  set(stem ${CMAKE_CURRENT_BINARY_DIR}/seshat/v1/${proto})
  add_custom_command(
    OUTPUT ${stem}.pb.cc ${stem}.pb.h
    COMMAND protobuf::protoc --proto_path=${CMAKE_CURRENT_SOURCE_DIR}
            --cpp_out=${CMAKE_CURRENT_BINARY_DIR} seshat/v1/${proto}.proto
    WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR}
    DEPENDS seshat/v1/${proto}.proto
    VERBATIM)
  list(APPEND sources ${stem}.pb.cc)
  list(APPEND headers ${stem}.pb.h)
endforeach()

add_library(seshat_proto STATIC ${sources} ${headers})
add_library(seshat::proto ALIAS seshat_proto)
target_include_directories(seshat_proto SYSTEM PUBLIC ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(seshat_proto PUBLIC protobuf::libprotobuf)

# What is served over gRPC.
set(service_protos key_value inquiry cluster snapshots console)
set(service_sources)
foreach(proto ${service_protos})
  set(stem ${CMAKE_CURRENT_BINARY_DIR}/seshat/v1/${proto})
  add_custom_command(
    OUTPUT ${stem}.pb.cc ${stem}.pb.h ${stem}.grpc.pb.cc ${stem}.grpc.pb.h
    COMMAND protobuf::protoc --proto_path=${CMAKE_CURRENT_SOURCE_DIR}
            --cpp_out=${CMAKE_CURRENT_BINARY_DIR} --grpc_out=${CMAKE_CURRENT_BINARY_DIR}
            --plugin=protoc-gen-grpc=${SESHAT_GRPC_CPP_PLUGIN} seshat/v1/${proto}.proto
    WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR}
    DEPENDS seshat/v1/${proto}.proto
    VERBATIM)
  list(APPEND service_sources ${stem}.pb.cc ${stem}.grpc.pb.cc)
endforeach()

add_library(seshat_service_proto STATIC ${service_sources})
add_library(seshat::service_proto ALIAS seshat_service_proto)
target_include_directories(seshat_service_proto SYSTEM PUBLIC ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(seshat_service_proto PUBLIC seshat_proto gRPC::grpc++ protobuf::libprotobuf)

# Each generated file has two static arrays with the same names, which a unity batch must tell apart.
set(unique_names [[
#define SESHAT_PASTE(name, id) name##id
#define SESHAT_UNIQUE(name, id) SESHAT_PASTE(name, id)
#include <google/protobuf/generated_message_reflection.h>
#define schemas SESHAT_UNIQUE(schemas, SESHAT_UNITY_ID)
#define file_default_instances SESHAT_UNIQUE(file_default_instances, SESHAT_UNITY_ID)]])
foreach(target seshat_proto seshat_service_proto)
  target_compile_options(${target} PRIVATE -w)
  set_target_properties(${target} PROPERTIES
    VERIFY_INTERFACE_HEADER_SETS OFF
    UNITY_BUILD_UNIQUE_ID SESHAT_UNITY_ID
    UNITY_BUILD_CODE_BEFORE_INCLUDE "${unique_names}")
endforeach()
