if(TARGET draft::wslay)
    chassis_module(NAME websocket LAYER 7
        SOURCES frames.c handlers.c handshake.c queue.c route.c socket.c topics.c
        DEPS base log os auth rpc http runtime
        LIBS draft::wslay)
    target_include_directories(chassis_websocket SYSTEM PRIVATE ${DRAFT_WSLAY_INCLUDE})
endif()
