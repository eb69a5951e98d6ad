add_subdirectory(survey)

# dctl links this one too.
add_library(console_traces STATIC traces/gather.c)
target_include_directories(console_traces PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(console_traces PRIVATE draft_options PUBLIC chassis_rpc draft_proto_process)

# A library, so that tests link the very same objects.
add_library(console_rules STATIC sessions/browser.c sessions/model.c targets/described.c targets/redact.c)
target_include_directories(console_rules PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(console_rules PRIVATE draft_options PUBLIC chassis_rpc)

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

chassis_service(NAME console
    SOURCES main.c rpc/caller.c rpc/files.c rpc/overview.c rpc/relay.c rpc/service.c rpc/trace.c
        targets/contract.c targets/plan.c targets/registry.c targets/targets.c
    LIBS console_rules console_survey console_traces console_web draft_proto_console)
target_compile_definitions(console PRIVATE DRAFT_VERSION="${PROJECT_VERSION}")
