# The loader belongs to the service. The plugin takes the functions of engines/exports.list from it.
add_library(draft_catalyst_mqtt STATIC mqtt.c)
target_compile_definitions(draft_catalyst_mqtt PRIVATE DRAFT_VERSION="${PROJECT_VERSION}")
target_link_libraries(draft_catalyst_mqtt PRIVATE draft_options PUBLIC draft_catalyst_groups chassis_runtime)

if(NOT TARGET draft_mqtt_client)
    draft_leave_out("the plugin catalyst-mqtt" libmosquitto)
    return()
endif()
draft_plugin(catalyst-mqtt bridge.c commands.c messages.c session.c)
target_compile_definitions(${DRAFT_GUEST}catalyst-mqtt PRIVATE DRAFT_VERSION="${PROJECT_VERSION}")
target_include_directories(${DRAFT_GUEST}catalyst-mqtt PRIVATE ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(${DRAFT_GUEST}catalyst-mqtt PRIVATE draft_mqtt_client)
