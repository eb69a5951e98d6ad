chassis_test(NAME site-time KIND unit SOURCES time_test.c LIBS sim_sites_world draft_catalyst_groups)
