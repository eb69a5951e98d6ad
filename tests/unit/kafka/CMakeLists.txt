if(TARGET draft_kafka_connection)
    chassis_test(NAME kafka KIND unit SOURCES handshake_test.c DEPS base
        LIBS draft_kafka_connection draft::ssl draft::crypto)
    chassis_test(NAME kafka_member KIND unit SOURCES member_test.c DEPS base LIBS draft_kafka_connection)
endif()
