# Only plugins link it. They take the functions of base and os from their program.
pkg_check_modules(MOSQUITTO QUIET IMPORTED_TARGET GLOBAL libmosquitto)
if(MOSQUITTO_FOUND)
    add_library(mqtt_client STATIC client.c)
    set_target_properties(mqtt_client PROPERTIES POSITION_INDEPENDENT_CODE ON)
    target_include_directories(mqtt_client PUBLIC ${PROJECT_SOURCE_DIR}/chassis
        ${PROJECT_SOURCE_DIR}/chassis/include)
    target_link_libraries(mqtt_client PRIVATE draft_options PkgConfig::MOSQUITTO)
endif()
