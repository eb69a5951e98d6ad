if(TARGET catalyst_filter)
    add_executable(bench_event event_bench.c)
    target_link_libraries(bench_event PRIVATE draft_options bench_lib catalyst_filter chassis_base)
endif()
