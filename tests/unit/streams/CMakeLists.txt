chassis_test(NAME streams KIND unit SOURCES streams_test.c DEPS streams)
