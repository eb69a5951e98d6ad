chassis_test(NAME cache KIND unit SOURCES cache_test.c DEPS cache)
