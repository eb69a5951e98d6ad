chassis_fuzz(NAME pgoutput SOURCES pgoutput_fuzz.c DEPS base LIBS draft_drasi_pgoutput
    CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
