chassis_test(NAME catalyst-devices KIND unit SOURCES devices_test.c LIBS catalyst_devices)
chassis_test(NAME catalyst-devices-crash KIND unit SOURCES crash_test.c ../catalyst_groups/rig.c
    DEPS base LIBS catalyst_devices catalyst_groups)
