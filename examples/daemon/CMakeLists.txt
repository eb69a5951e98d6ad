if(TARGET chassis_runtime)
    chassis_service(NAME example_daemon SOURCES main.c SHORT_NAMES LIBS draft_proto_echo)
endif()
