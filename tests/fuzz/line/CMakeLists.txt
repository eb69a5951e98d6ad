chassis_fuzz(NAME line SOURCES line.c DEPS http LIBS draft::nghttp2 MUTATIONS 3000 CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
