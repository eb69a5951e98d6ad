chassis_fuzz(NAME publish SOURCES publish_fuzz.c DEPS base
    LIBS draft_catalyst_rpc draft_proto_actors draft_proto_events
    CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
