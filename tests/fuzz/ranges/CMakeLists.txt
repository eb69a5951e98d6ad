chassis_fuzz(NAME ranges SOURCES ranges_fuzz.c DEPS journal
    CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
