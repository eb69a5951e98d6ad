add_library(draft_catalyst_devices STATIC attempts.c commands.c controller.c events.c exchange.c keys.c save.c settings.c)
target_link_libraries(draft_catalyst_devices PRIVATE draft_options PUBLIC draft_catalyst_groups chassis_auth)
