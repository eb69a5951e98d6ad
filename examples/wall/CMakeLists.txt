if(TARGET chassis_websocket)
    chassis_service(NAME picture_wall SOURCES main.c login.c FOLDERS web)
endif()
