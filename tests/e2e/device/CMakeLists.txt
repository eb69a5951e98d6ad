if(TARGET sensor)
    foreach(name size sensor)
        chassis_script_test(NAME device_${name} KIND e2e
            COMMAND ${CMAKE_COMMAND} -E env NANOPB=${DRAFT_NANOPB_ROOT} MBEDTLS=${DRAFT_MBEDTLS_ROOT}
                /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/${name}.py)
    endforeach()
    chassis_script_test(NAME device_generated KIND e2e
        COMMAND ${PROJECT_SOURCE_DIR}/chassis/device/generate.sh --check)
endif()

add_library(clock_ahead MODULE clock_ahead.c)
target_link_libraries(clock_ahead PRIVATE draft_options)
set_target_properties(clock_ahead PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
chassis_script_test(NAME device_exchange KIND e2e
    COMMAND /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/exchange.py)
