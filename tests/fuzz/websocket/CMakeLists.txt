if(TARGET chassis_websocket)
    chassis_fuzz(NAME websocket SOURCES websocket.c DEPS websocket MUTATIONS 1000 CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
endif()
