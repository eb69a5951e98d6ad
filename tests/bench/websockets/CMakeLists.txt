if(TARGET chassis_websocket)
    chassis_service(NAME bench_websocket_server SOURCES server.c)
endif()
