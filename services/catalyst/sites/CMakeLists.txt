add_subdirectory(link)

# dctl links this one too.
add_library(draft_catalyst_site_file STATIC file.c target.c)
target_include_directories(draft_catalyst_site_file PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(draft_catalyst_site_file PRIVATE draft_options PUBLIC chassis_auth)

# What is pure, so that its tests need no network code.
add_library(draft_catalyst_site_model STATIC records.c centre/model.c)
target_link_libraries(draft_catalyst_site_model PRIVATE draft_options PUBLIC draft_catalyst_broker draft_catalyst_site_file)

add_library(draft_catalyst_sites STATIC centre/calls.c centre/controller.c centre/copying.c centre/feed.c
    centre/notices.c centre/refused.c centre/save.c centre/streams.c centre/table.c centre/watch.c
    site/apply.c site/calls.c site/copies.c site/findings.c site/report.c site/site.c site/trim.c
    site/streams.c site/tunnels.c)
target_compile_definitions(draft_catalyst_sites PRIVATE DRAFT_VERSION="${PROJECT_VERSION}")
target_link_libraries(draft_catalyst_sites PRIVATE draft_options
    PUBLIC draft_catalyst_devices draft_catalyst_groups draft_catalyst_site_link draft_catalyst_site_model chassis_fetch chassis_runtime
        draft_console_survey draft_proto_deploy draft_proto_site_messages)
