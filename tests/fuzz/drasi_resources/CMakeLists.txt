chassis_fuzz(NAME drasi-resources SOURCES drasi_resources_fuzz.c
    DEPS base LIBS draft_drasi_rpc CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
