if(NOT BENCH_NGHTTP2_FOUND)
    return()
endif()
add_executable(draco_load load.c side_beanstalkd.c side_draco.c ../events/wire.c ../load/h2_client.c)
target_link_libraries(draco_load PRIVATE draft_options bench_lib PkgConfig::BENCH_NGHTTP2 draft_proto_extensions
    chassis_proto draft::ssl)
