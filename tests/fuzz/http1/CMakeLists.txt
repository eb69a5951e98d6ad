if(TARGET chassis_websocket)
    chassis_fuzz(NAME http1 SOURCES http1.c DEPS http websocket LIBS test_service MUTATIONS 1000
        CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
endif()
