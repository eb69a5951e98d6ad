add_subdirectory(link)

# dctl links this one too.
add_library(catalyst_site_file STATIC file.c target.c)
target_include_directories(catalyst_site_file PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(catalyst_site_file PRIVATE draft_options PUBLIC chassis_auth)

# What is pure, so that its tests need no network code.
add_library(catalyst_site_model STATIC records.c centre/model.c)
target_link_libraries(catalyst_site_model PRIVATE draft_options PUBLIC catalyst_broker catalyst_site_file)

add_library(catalyst_sites STATIC centre/calls.c centre/controller.c centre/copying.c centre/feed.c
    centre/notices.c centre/refused.c centre/save.c centre/streams.c centre/table.c centre/watch.c
    site/apply.c site/calls.c site/copies.c site/findings.c site/report.c site/site.c site/trim.c
    site/streams.c site/tunnels.c)
target_compile_definitions(catalyst_sites PRIVATE DRAFT_VERSION="${PROJECT_VERSION}")
target_link_libraries(catalyst_sites PRIVATE draft_options
    PUBLIC catalyst_devices catalyst_groups catalyst_site_link catalyst_site_model chassis_fetch chassis_runtime
        console_survey draft_proto_deploy draft_proto_site_messages)
