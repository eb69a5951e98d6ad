if(TARGET outside::wslay)
    chassis_module(NAME websocket LAYER 7
        SOURCES frames.c handlers.c handshake.c queue.c route.c socket.c topics.c
        DEPS base log os auth rpc http runtime
        LIBS outside::wslay)
    target_include_directories(chassis_websocket SYSTEM PRIVATE ${DRAFT_WSLAY_INCLUDE})
endif()
