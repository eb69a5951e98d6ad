if(TARGET chassis_websocket)
    chassis_service(NAME picture_wall SOURCES main.c FOLDERS web)
endif()
