chassis_fuzz(NAME drasi_value SOURCES value_fuzz.c LIBS draft_drasi_language
    CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
