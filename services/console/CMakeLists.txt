add_subdirectory(survey)

# dctl links this one too.
add_library(draft_console_traces STATIC traces/gather.c)
target_include_directories(draft_console_traces PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(draft_console_traces PRIVATE draft_options PUBLIC chassis_rpc draft_proto_process)

# A library, so that tests link the very same objects.
add_library(draft_console_rules STATIC sessions/browser.c sessions/model.c targets/described.c targets/redact.c)
target_include_directories(draft_console_rules PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(draft_console_rules PRIVATE draft_options PUBLIC chassis_config chassis_rpc)

set(pairs "")
foreach(folder web login)
    set(from ${CMAKE_CURRENT_SOURCE_DIR}/${folder})
    file(GLOB_RECURSE names CONFIGURE_DEPENDS RELATIVE ${from}
        ${from}/*.html ${from}/*.css ${from}/*.js ${from}/*.svg ${from}/*.png)
    foreach(name IN LISTS names)
        list(APPEND pairs /${name}=${from}/${name})
    endforeach()
endforeach()
draft_web_files(console_web ${pairs})

chassis_service(NAME ${DRAFT_GUEST}console
    SOURCES main.c rpc/caller.c rpc/files.c rpc/overview.c rpc/relay.c rpc/service.c rpc/trace.c
        targets/contract.c targets/plan.c targets/registry.c targets/targets.c
    LIBS draft_console_rules draft_console_survey draft_console_traces draft_console_web draft_proto_console)
target_compile_definitions(${DRAFT_GUEST}console PRIVATE DRAFT_VERSION="${PROJECT_VERSION}")
