add_library(draft_catalyst_push STATIC permit.c push.c pusher.c)
target_include_directories(draft_catalyst_push PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(draft_catalyst_push PRIVATE draft_options
    PUBLIC draft_catalyst_groups draft_catalyst_engines draft_catalyst_event chassis_fetch chassis_log chassis_metrics)
