drasi_plugin(mqtt libmosquitto client.c filters.c message.c retained.c source.c)
if(TARGET drasi-mqtt)
    target_link_libraries(drasi-mqtt PRIVATE mqtt_client)
endif()
