draft_drasi_plugin(mqtt libmosquitto client.c filters.c message.c retained.c source.c)
if(TARGET ${DRAFT_GUEST}drasi-mqtt)
    target_link_libraries(${DRAFT_GUEST}drasi-mqtt PRIVATE draft_mqtt_client)
endif()
