chassis_proto(TARGET bench_proto SERVICES PREFIX bench PROTOS bench.proto
    IMPORTS ${CMAKE_CURRENT_SOURCE_DIR})
add_executable(bench_server bench_server.c)
target_link_libraries(bench_server PRIVATE draft_options bench_proto chassis_rpc chassis_http)

chassis_proto(TARGET bench_relay_proto SERVICES PREFIX relay PROTOS relay.proto
    IMPORTS ${PROJECT_SOURCE_DIR}/tests/bench/peers)
chassis_service(NAME bench_relay SOURCES relay.c LIBS bench_relay_proto)

add_executable(bench_core_echo ../peers/core_echo.c)
target_link_libraries(bench_core_echo PRIVATE draft_options draft::grpc)

if(CMAKE_CXX_COMPILER AND BENCH_GRPCPP_FOUND AND GRPC_CPP_PLUGIN)
    enable_language(CXX)
    set(out ${CMAKE_CURRENT_BINARY_DIR})
    add_custom_command(
        OUTPUT ${out}/bench.pb.cc ${out}/bench.grpc.pb.cc
        COMMAND ${PROTOC_EXECUTABLE} -I${CMAKE_CURRENT_SOURCE_DIR} --cpp_out=${out} --grpc_out=${out}
            --plugin=protoc-gen-grpc=${GRPC_CPP_PLUGIN} bench.proto
        DEPENDS bench.proto VERBATIM)
    add_executable(bench_cpp_async EXCLUDE_FROM_ALL ../peers/cpp_async.cc
        ${out}/bench.pb.cc ${out}/bench.grpc.pb.cc)
    add_dependencies(bench_peers bench_cpp_async)
    target_include_directories(bench_cpp_async PRIVATE ${out})
    target_compile_features(bench_cpp_async PRIVATE cxx_std_23)
    target_link_libraries(bench_cpp_async PRIVATE PkgConfig::BENCH_GRPCPP protobuf
        absl_synchronization)
endif()
