chassis_test(NAME line KIND unit SOURCES line_test.c LIBS chassis_http draft::nghttp2)
