if(TARGET chassis_platform)
    chassis_test(NAME routing KIND integration SOURCES routing_test.c fake.c DEPS platform loop)
endif()
