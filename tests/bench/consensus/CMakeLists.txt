add_executable(bench_consensus consensus_bench.c)
target_link_libraries(bench_consensus PRIVATE draft_options chassis_consensus chassis_http)

find_library(BENCH_LZ4 liblz4.so.1)
if(NOT BENCH_LZ4)
    return()
endif()
# The peer needs what raft_uv needs besides: libuv, and lz4 by its run-time name (no -dev package).
add_executable(bench_raft_uv ${PROJECT_SOURCE_DIR}/tests/bench/peers/raft_uv_peer.c)
target_include_directories(bench_raft_uv SYSTEM PRIVATE ${DRAFT_RAFT_INCLUDE})
target_link_libraries(bench_raft_uv PRIVATE draft_options ${DRAFT_RAFT_LIBRARY} draft::uv -l:liblz4.so.1)
