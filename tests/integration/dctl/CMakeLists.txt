foreach(name run exit)
    chassis_script_test(NAME dctl_${name} KIND integration TIMEOUT 120
        COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py)
endforeach()
chassis_test(NAME dctl_commands KIND integration SOURCES commands_test.c LIBS draft_dctl_core test_fakes)
chassis_test(NAME dctl_events KIND integration SOURCES events_test.c LIBS draft_dctl_core test_fakes)
chassis_test(NAME dctl_routes KIND integration SOURCES routes_test.c LIBS draft_dctl_core test_fakes)
if(DRAFT_STATIC_DCTL AND DRAFT_HAS_STATIC_GRPC)
    chassis_script_test(NAME dctl_linking KIND integration COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/linking_test.sh)
elseif(DRAFT_STATIC_DCTL)
    chassis_script_test(NAME dctl_linking KIND integration
        COMMAND sh -c "echo skipped: gRPC cannot be linked statically here && exit 77")
endif()
