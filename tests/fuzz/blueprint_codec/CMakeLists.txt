# The corpus holds a message of every kind and version: golden files, see codec_test.c.
chassis_fuzz(NAME blueprint-codec
    SOURCES blueprint_codec_fuzz.c ${PROJECT_SOURCE_DIR}/tests/unit/replica/array_store.c
    DEPS base LIBS draft_blueprint_core CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
