chassis_fuzz(NAME cache_url SOURCES cache_url.c DEPS cache CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
