chassis_test(NAME drasi-random KIND sim SOURCES random_test.c grammar.c judge.c world.c
    LIBS drasi_rig draft_drasi_naive sim_runner ARGS --keep ${PROJECT_SOURCE_DIR}/tests/sim/seeds.txt)
chassis_script_test(NAME drasi-random-planted KIND sim COMMAND test_sim_drasi_random --planted 50)
set(seeds 160)
if(DRAFT_SANITIZE OR CMAKE_CROSSCOMPILING)
    set(seeds 28) # each takes five times as long, or more
endif()
target_compile_definitions(test_sim_drasi_random PRIVATE SEEDS=${seeds})
