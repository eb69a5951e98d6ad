add_library(bench_lib STATIC bench.c)
target_link_libraries(bench_lib PRIVATE draft_options PUBLIC test_flags)
