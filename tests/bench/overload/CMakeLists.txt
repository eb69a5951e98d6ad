chassis_service(NAME bench_overload_server SOURCES server.c LIBS bench_proto)

if(CMAKE_CXX_COMPILER AND BENCH_GRPCPP_FOUND)
    enable_language(CXX)
    add_executable(bench_cpp_overload EXCLUDE_FROM_ALL ../peers/cpp_overload.cc)
    add_dependencies(bench_peers bench_cpp_overload)
    target_compile_features(bench_cpp_overload PRIVATE cxx_std_23)
    target_link_libraries(bench_cpp_overload PRIVATE PkgConfig::BENCH_GRPCPP absl_synchronization)
endif()
