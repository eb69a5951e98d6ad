chassis_test(NAME access-rules KIND unit SOURCES rules_test.c DEPS base access)
