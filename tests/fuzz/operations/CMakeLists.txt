chassis_fuzz(NAME operations SOURCES operations_fuzz.c DEPS journal
    CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
