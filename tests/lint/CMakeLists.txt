foreach(check self outside layers order messages steps folders sources size words sleep cases changelog format)
    chassis_script_test(NAME ${check} KIND lint TIMEOUT 600
        COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/check.py ${check} ${PROJECT_SOURCE_DIR})
endforeach()
chassis_script_test(NAME docs KIND lint TIMEOUT 600
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/docs.py all ${PROJECT_SOURCE_DIR})
chassis_script_test(NAME docs-self KIND lint TIMEOUT 600
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/docs.py self)
chassis_script_test(NAME docs-reference KIND lint TIMEOUT 600
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/docs.py reference ${PROJECT_SOURCE_DIR})
chassis_script_test(NAME names KIND lint
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/names.py ${CMAKE_NM} ${PROJECT_BINARY_DIR})
