chassis_test(NAME informer KIND integration SOURCES informer_test.c DEPS platform LIBS test_fakes)
