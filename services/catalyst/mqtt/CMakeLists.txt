# The loader belongs to the service. The plugin takes the functions of engines/exports.list from it.
add_library(draft_catalyst_mqtt STATIC mqtt.c)
target_compile_definitions(draft_catalyst_mqtt PRIVATE DRAFT_VERSION="${PROJECT_VERSION}")
target_link_libraries(draft_catalyst_mqtt PRIVATE draft_options PUBLIC draft_catalyst_groups chassis_runtime)

if(NOT TARGET draft_mqtt_client)
    message(STATUS "no catalyst-mqtt.so: libmosquitto is not installed")
    return()
endif()
add_library(catalyst-mqtt MODULE bridge.c commands.c messages.c session.c)
set_target_properties(catalyst-mqtt PROPERTIES PREFIX ""
    LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/lib/draft)
target_compile_definitions(catalyst-mqtt PRIVATE DRAFT_VERSION="${PROJECT_VERSION}")
target_include_directories(catalyst-mqtt PRIVATE ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(catalyst-mqtt PRIVATE draft_options draft_mqtt_client)
