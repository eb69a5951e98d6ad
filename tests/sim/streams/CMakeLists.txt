chassis_test(NAME streams KIND sim SOURCES damage.c disks.c main.c removals.c truth.c writer.c LIBS draft_sim DEPS streams
    ARGS --seeds 16 ${fewer_long_seeds} --keep ${PROJECT_SOURCE_DIR}/tests/sim/seeds.txt)
add_test(NAME sim/streams-alone COMMAND test_sim_streams --nodes 1 --seeds 4)
add_test(NAME sim/streams-planted COMMAND test_sim_streams --planted 200)
chassis_test_properties(sim streams-alone 600)
chassis_test_properties(sim streams-planted 600)
