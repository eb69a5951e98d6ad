chassis_test(NAME log KIND unit SOURCES log_test.c DEPS log LIBS draft::jansson)
