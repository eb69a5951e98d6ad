chassis_test(NAME console-rules KIND unit SOURCES rules_test.c
    DEPS base proto LIBS draft_console_rules draft_proto_key_value draft_proto_actors draft_proto_events
    draft_proto_extensions)
