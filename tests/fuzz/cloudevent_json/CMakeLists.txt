chassis_fuzz(NAME cloudevent_json SOURCES cloudevent_json_fuzz.c DEPS base LIBS draft_catalyst_event
    CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
