chassis_test(NAME catalyst KIND sim SOURCES consumers.c main.c producers.c truth.c world.c LIBS draft_catalyst_core sim_runner
    ARGS --seeds 40 ${fewer_seeds} --keep ${PROJECT_SOURCE_DIR}/tests/sim/seeds.txt)
add_test(NAME sim/catalyst-planted COMMAND test_sim_catalyst --planted 60)
chassis_test_properties(sim catalyst-planted 300)

chassis_test(NAME catalyst-cluster KIND sim SOURCES cluster.c consumers.c producers.c terms.c truth.c
    LIBS draft_catalyst_core draft_sim ARGS --seeds 8 ${fewer_long_seeds}
    --keep ${PROJECT_SOURCE_DIR}/tests/sim/seeds.txt)
add_test(NAME sim/catalyst-cluster-alone COMMAND test_sim_catalyst_cluster --nodes 1 --seeds 2)
add_test(NAME sim/catalyst-cluster-planted COMMAND test_sim_catalyst_cluster --planted 200)
chassis_test_properties(sim catalyst-cluster-alone 600)
chassis_test_properties(sim catalyst-cluster-planted 600)
