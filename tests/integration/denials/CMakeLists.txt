chassis_test(NAME denials KIND integration SOURCES denials_test.c DEPS broker platform loop LIBS test_fakes)
