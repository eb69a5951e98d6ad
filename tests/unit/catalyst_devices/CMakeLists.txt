chassis_test(NAME catalyst-devices KIND unit SOURCES devices_test.c LIBS draft_catalyst_devices)
chassis_test(NAME catalyst-devices-crash KIND unit SOURCES crash_test.c ../catalyst_groups/rig.c
    DEPS base LIBS draft_catalyst_devices draft_catalyst_groups)
