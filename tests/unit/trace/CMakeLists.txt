chassis_test(NAME trace KIND unit SOURCES trace_test.c DEPS trace)
