if(NOT BENCH_NGHTTP2_FOUND)
    return()
endif()
add_executable(xds_load xds_load.c ../load/h2_stream.c)
target_link_libraries(xds_load PRIVATE draft_options bench_lib draft_proto_envoy draft_proto_service_discovery
    PkgConfig::BENCH_NGHTTP2)
