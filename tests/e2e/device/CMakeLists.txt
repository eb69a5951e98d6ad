if(TARGET sensor)
    foreach(name size)
        chassis_script_test(NAME device_${name} KIND e2e
            COMMAND ${CMAKE_COMMAND} -E env NANOPB=${DRAFT_NANOPB_ROOT} MBEDTLS=${DRAFT_MBEDTLS_ROOT}
                /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/${name}.py)
    endforeach()
    chassis_script_test(NAME device_generated KIND e2e
        COMMAND ${PROJECT_SOURCE_DIR}/chassis/device/generate.sh --check)
endif()
