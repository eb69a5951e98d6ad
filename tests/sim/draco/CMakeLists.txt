chassis_test(NAME draco KIND sim SOURCES clients.c instances.c operators.c LIBS draft_sim draco_rig
    ARGS --seeds 16 ${fewer_long_seeds} --keep ${PROJECT_SOURCE_DIR}/tests/sim/seeds.txt)
target_include_directories(test_sim_draco PRIVATE ${PROJECT_SOURCE_DIR}/tests/sim/cluster)
add_test(NAME sim/draco-planted COMMAND test_sim_draco --planted 100)
chassis_test_properties(sim draco-planted 300)
# The broker is away for ten minutes.
add_test(NAME sim/draco-outage COMMAND test_sim_draco --seed 2 --seconds 610)
chassis_test_properties(sim draco-outage 300)
