chassis_test(NAME http2_session_memory KIND unit SOURCES session_memory_test.c
    LIBS chassis_http draft::nghttp2)
