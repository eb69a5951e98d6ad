chassis_test(NAME catalyst-event KIND unit SOURCES event_test.c DEPS base
    LIBS test_catalyst_forms draft_proto_actors)
chassis_test(NAME catalyst-subject KIND unit SOURCES subject_test.c DEPS base LIBS draft_catalyst_event)
chassis_test(NAME catalyst-event-forms KIND unit SOURCES json_test.c DEPS base LIBS draft_catalyst_event)
chassis_test(NAME catalyst-event-texts KIND unit SOURCES text_test.c DEPS base LIBS draft_catalyst_event)
