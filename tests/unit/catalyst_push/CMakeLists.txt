chassis_test(NAME catalyst-push-permit KIND unit SOURCES permit_test.c DEPS base LIBS draft_catalyst_push)
