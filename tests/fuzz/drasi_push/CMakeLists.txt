chassis_fuzz(NAME drasi-push SOURCES push_fuzz.c
    DEPS base LIBS draft_drasi_rpc CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
