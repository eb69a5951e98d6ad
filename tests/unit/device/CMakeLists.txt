if(NOT TARGET draft_device)
    if(NOT CMAKE_CROSSCOMPILING)
        chassis_missing_test(NAME device KIND unit NEEDS "the sources of nanopb and mbedTLS")
    endif()
    return()
endif()
get_target_property(sources draft_device SOURCES)
list(TRANSFORM sources PREPEND ${PROJECT_SOURCE_DIR}/chassis/device/)
foreach(unit 4 8 32) # bytes that the flash programs at once
    chassis_test(NAME device-${unit} KIND unit SOURCES device_test.c ${sources} DEPS base
        LIBS draft_outside_nanopb draft_proto_device)
    target_compile_definitions(test_unit_device_${unit} PRIVATE DRAFT_UNIT=${unit})
endforeach()
