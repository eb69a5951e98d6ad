chassis_test(NAME catalyst-devices KIND unit SOURCES devices_test.c LIBS catalyst_devices)
