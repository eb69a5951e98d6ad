chassis_fuzz(NAME subject SOURCES subject_fuzz.c DEPS base LIBS draft_catalyst_event
    CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
