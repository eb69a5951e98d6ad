chassis_fuzz(NAME drasi_middleware SOURCES middleware_fuzz.c LIBS draft_drasi_middleware
    CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
