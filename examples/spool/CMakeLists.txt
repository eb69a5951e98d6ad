chassis_service(NAME spool SOURCES main.c SHORT_NAMES LIBS draft_proto_extensions)
