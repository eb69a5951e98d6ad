chassis_test(NAME session KIND integration SOURCES session_test.c DEPS rpc loop http
    LIBS draft_proto_key_value)
