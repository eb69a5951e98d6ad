if(TARGET chassis_platform)
    chassis_test(NAME registry KIND integration SOURCES registry_test.c fake.c DEPS platform loop)
endif()
