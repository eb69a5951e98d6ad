chassis_test(NAME catalyst-groups-model KIND unit SOURCES model_test.c model_random_test.c
    DEPS base LIBS draft_catalyst_groups_model)
set_source_files_properties(model_random_test.c PROPERTIES COMPILE_OPTIONS -O2) # its reference is slow
chassis_test(NAME catalyst-groups-codec KIND unit SOURCES codec_test.c
    DEPS base LIBS draft_catalyst_groups_rows)
chassis_test(NAME catalyst-groups-delivery KIND unit SOURCES delivery_test.c rig.c
    DEPS base LIBS draft_catalyst_groups)
chassis_test(NAME catalyst-groups-delay KIND unit SOURCES delay_test.c rig.c
    DEPS base LIBS draft_catalyst_groups)
chassis_test(NAME catalyst-groups-durable KIND unit SOURCES durable_test.c rig.c
    DEPS base LIBS draft_catalyst_groups)
chassis_test(NAME catalyst-groups-dead-letters KIND unit SOURCES dead_letter_test.c rig.c
    DEPS base LIBS draft_catalyst_groups)
chassis_test(NAME catalyst-groups-lost-member KIND unit SOURCES lost_member_test.c rig.c
    DEPS base LIBS draft_catalyst_groups)
chassis_test(NAME catalyst-groups-choose KIND unit SOURCES choose_test.c rig.c
    DEPS base LIBS draft_catalyst_groups)
chassis_test(NAME catalyst-groups-lease KIND unit SOURCES lease_test.c rig.c
    DEPS base LIBS draft_catalyst_groups)
chassis_test(NAME catalyst-groups-held-up KIND unit SOURCES held_up_test.c rig.c
    DEPS base LIBS draft_catalyst_groups)
target_link_options(test_unit_catalyst_groups_held_up PRIVATE LINKER:--wrap=chassis_streams_append)
