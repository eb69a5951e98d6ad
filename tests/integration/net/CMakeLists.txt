chassis_test(NAME net_tls KIND integration SOURCES tls_test.c DEPS net LIBS draft::ssl draft::crypto)
