# The consumer state of a group: pure.
add_library(draft_catalyst_groups_model STATIC keys.c model.c model_query.c model_rebuild.c ranges.c)
target_include_directories(draft_catalyst_groups_model PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(draft_catalyst_groups_model PRIVATE draft_options PUBLIC chassis_base)

# Rows and dead letters as bytes: pure too.
add_library(draft_catalyst_groups_rows STATIC codec.c dead_letter.c)
target_link_libraries(draft_catalyst_groups_rows PRIVATE draft_options
    PUBLIC draft_catalyst_groups_model draft_catalyst_broker)

# Groups, members, dead letters.
add_library(draft_catalyst_groups STATIC change.c choose.c config.c controller.c dead_lettering.c leases.c
    measure.c member.c origins.c pulled.c replay.c save.c work.c)
target_link_libraries(draft_catalyst_groups PRIVATE draft_options
    PUBLIC draft_catalyst_groups_rows draft_catalyst_broker chassis_config)
