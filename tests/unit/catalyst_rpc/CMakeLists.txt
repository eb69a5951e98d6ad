chassis_test(NAME catalyst-delivery KIND unit SOURCES delivery_test.c DEPS base LIBS draft_catalyst_rpc)
