chassis_test(NAME consensus KIND integration SOURCES nodes_test.c DEPS consensus)
chassis_test(NAME consensus_space KIND integration SOURCES space_test.c DEPS consensus)
chassis_test(NAME consensus_health KIND integration SOURCES health_test.c DEPS consensus)
chassis_test(NAME consensus_tables KIND integration SOURCES tables_test.c DEPS consensus)
