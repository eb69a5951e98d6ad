chassis_test(NAME runtime_when KIND unit SOURCES when_test.c DEPS runtime)
chassis_test(NAME runtime_due KIND unit SOURCES due_test.c DEPS runtime)
