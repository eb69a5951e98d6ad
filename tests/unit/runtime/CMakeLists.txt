chassis_test(NAME runtime_when KIND unit SOURCES when_test.c DEPS runtime)
