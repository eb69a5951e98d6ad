chassis_test(NAME blueprint KIND sim SOURCES blueprint_workload.c clients.c main.c reads.c
    replicas.c truth.c watches.c LIBS draft_sim draft_blueprint_core DEPS consensus
    ARGS --seeds 50 ${fewer_seeds} --keep ${PROJECT_SOURCE_DIR}/tests/sim/seeds.txt)
target_include_directories(test_sim_blueprint PRIVATE ${PROJECT_SOURCE_DIR}/tests/sim/cluster)
add_test(NAME sim/blueprint-planted COMMAND test_sim_blueprint --planted 100)
chassis_test_properties(sim blueprint-planted 300)
