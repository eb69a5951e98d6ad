chassis_fuzz(NAME drasi_sources SOURCES sources_fuzz.c DEPS base LIBS draft_drasi_binlog
    CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
