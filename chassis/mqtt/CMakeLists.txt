# Only plugins link it. They take the functions of base and os from their program.
pkg_check_modules(DRAFT_MOSQUITTO QUIET IMPORTED_TARGET GLOBAL libmosquitto)
if(DRAFT_MOSQUITTO_FOUND)
    add_library(draft_mqtt_client STATIC client.c)
    set_target_properties(draft_mqtt_client PROPERTIES POSITION_INDEPENDENT_CODE ON)
    target_include_directories(draft_mqtt_client PUBLIC ${PROJECT_SOURCE_DIR}/chassis
        ${PROJECT_SOURCE_DIR}/chassis/include)
    target_link_libraries(draft_mqtt_client PRIVATE draft_options PkgConfig::DRAFT_MOSQUITTO)
endif()
