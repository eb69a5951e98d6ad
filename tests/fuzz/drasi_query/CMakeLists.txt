chassis_fuzz(NAME drasi_query SOURCES query_fuzz.c LIBS draft_drasi_naive
    CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
