if(NOT BENCH_NGHTTP2_FOUND)
    return()
endif()
add_executable(events_load events_load.c wire.c side_catalyst.c side_jetstream.c side_kafka.c
    side_redis.c)
target_link_libraries(events_load PRIVATE draft_options bench_lib chassis_base PkgConfig::BENCH_NGHTTP2)
