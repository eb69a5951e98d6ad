# The short forms of tests on the machines of lab.py. ./dev test --packages runs the long ones.
if(DRAFT_SANITIZE OR CMAKE_CROSSCOMPILING OR CMAKE_C_FLAGS MATCHES "--coverage")
    return()
endif()
foreach(name
        real_programs ports isolation mixed stored_program
)
    chassis_script_test(NAME ${name} KIND packages TIMEOUT 2400
        COMMAND /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/${name}.py)
    set_tests_properties(packages/${name} PROPERTIES COST 300)
endforeach()
