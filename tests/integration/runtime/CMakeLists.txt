chassis_test(NAME runtime KIND integration SOURCES runtime_test.c
    DEPS runtime LIBS draft_proto_echo test_http)
add_dependencies(test_integration_runtime echo)

chassis_test(NAME runtime_boot KIND integration SOURCES boot_test.c
    DEPS runtime LIBS draft_proto_echo)
chassis_test(NAME runtime_embed KIND integration SOURCES embed_test.c
    DEPS runtime LIBS draft_proto_echo)
chassis_test(NAME runtime_plugins KIND integration SOURCES plugins_test.c DEPS runtime)
chassis_test(NAME runtime_fetch KIND integration SOURCES fetch_test.c DEPS runtime)

# Real processes; each file is one test.
set(PROJECT_VERSION 4.5.6) # a service has its own
chassis_service(NAME probe_service SOURCES probe_service.c LIBS draft_proto_echo)
file(GLOB scripts RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} *_test.py)
foreach(script IN LISTS scripts)
    string(REPLACE "_test.py" "" name ${script})
    chassis_script_test(NAME runtime_${name} KIND integration TIMEOUT 180
        COMMAND /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/${script})
endforeach()
