chassis_test(NAME loop KIND unit SOURCES loop_test.c DEPS loop)
chassis_test(NAME loop-dispatch KIND unit SOURCES dispatch_test.c DEPS loop)
chassis_test(NAME loop-socket KIND unit SOURCES socket_test.c DEPS loop net)
