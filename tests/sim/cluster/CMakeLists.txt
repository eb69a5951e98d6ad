# The harness as a library, so that services plug their own workloads in.
add_library(draft_sim STATIC client.c clocks.c cluster.c copies.c faults.c history.c members.c network.c node.c program.c
    flips.c register.c stores.c verify.c)
target_include_directories(draft_sim PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(draft_sim PUBLIC chassis_consensus sim_runner PRIVATE draft_options)
chassis_test(NAME cluster KIND sim SOURCES main.c LIBS draft_sim DEPS consensus
    ARGS ${fewer_seeds} --keep ${PROJECT_SOURCE_DIR}/tests/sim/seeds.txt)
chassis_test(NAME sim-history KIND unit SOURCES history_test.c LIBS draft_sim DEPS consensus)
chassis_test(NAME sim-failover KIND unit SOURCES failover_test.c LIBS draft_sim DEPS consensus)
chassis_test(NAME sim-results KIND unit SOURCES results_test.c LIBS draft_sim DEPS consensus)
chassis_test(NAME sim-members KIND unit SOURCES members_test.c LIBS draft_sim DEPS consensus)
add_test(NAME sim/planted COMMAND test_sim_cluster --planted 200)
chassis_test_properties(sim planted 300)
