add_library(catalyst_devices STATIC attempts.c commands.c controller.c events.c exchange.c keys.c save.c settings.c)
target_link_libraries(catalyst_devices PRIVATE draft_options PUBLIC catalyst_groups chassis_auth)
