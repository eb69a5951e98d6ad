if(TARGET draft_device)
    chassis_fuzz(NAME device SOURCES device_fuzz.c DEPS base LIBS draft_device
        CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
endif()
