chassis_test(NAME record KIND unit SOURCES record_test.c DEPS base record)
