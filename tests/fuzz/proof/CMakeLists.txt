chassis_fuzz(NAME proof SOURCES proof_fuzz.c DEPS consensus testing
    CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
