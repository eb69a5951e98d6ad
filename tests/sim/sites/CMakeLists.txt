add_library(sim_sites_world STATIC cables.c world.c)
target_include_directories(sim_sites_world PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(sim_sites_world PRIVATE draft_options PUBLIC draft_catalyst_site_link chassis_testing)

chassis_test(NAME sites KIND sim SOURCES main.c LIBS sim_sites_world sim_runner
    ARGS ${fewer_long_seeds} --keep ${PROJECT_SOURCE_DIR}/tests/sim/seeds.txt)
add_test(NAME sim/sites-planted COMMAND test_sim_sites --planted 40)
chassis_test_properties(sim sites-planted 300)
