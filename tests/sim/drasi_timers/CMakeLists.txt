chassis_test(NAME drasi-timers KIND sim SOURCES timers_test.c LIBS drasi_rig sim_runner
    ARGS ${fewer_seeds} --keep ${PROJECT_SOURCE_DIR}/tests/sim/seeds.txt)
chassis_script_test(NAME drasi-timers-planted KIND sim COMMAND test_sim_drasi_timers --planted 10)
