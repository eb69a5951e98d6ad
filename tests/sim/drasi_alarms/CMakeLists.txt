chassis_test(NAME drasi-alarms KIND sim SOURCES alarms_test.c model.c LIBS drasi_rig sim_runner
    ARGS ${fewer_seeds} --keep ${PROJECT_SOURCE_DIR}/tests/sim/seeds.txt)
chassis_script_test(NAME drasi-alarms-planted KIND sim COMMAND test_sim_drasi_alarms --planted 500)
