chassis_test(NAME drasi KIND sim SOURCES commands.c main.c LIBS draft_sim drasi_rig draft_drasi_naive
    ARGS --seeds 16 ${fewer_long_seeds} --keep ${PROJECT_SOURCE_DIR}/tests/sim/seeds.txt)
chassis_script_test(NAME drasi-planted KIND sim COMMAND test_sim_drasi --planted 40)
