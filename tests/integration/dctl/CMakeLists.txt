foreach(name run exit)
    chassis_script_test(NAME dctl_${name} KIND integration TIMEOUT 120
        COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py)
endforeach()
chassis_test(NAME dctl_commands KIND integration SOURCES commands_test.c LIBS dctl_core test_fakes)
chassis_test(NAME dctl_events KIND integration SOURCES events_test.c LIBS dctl_core test_fakes)
chassis_test(NAME dctl_routes KIND integration SOURCES routes_test.c LIBS dctl_core test_fakes)
