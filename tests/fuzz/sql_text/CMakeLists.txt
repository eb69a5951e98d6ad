chassis_fuzz(NAME sql-text SOURCES sql_text_fuzz.c DEPS base sql CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
