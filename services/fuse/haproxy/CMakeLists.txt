# The data plane where there is no Envoy: render is pure, the adapter lives on the loop.
add_library(draft_fuse_haproxy_render STATIC auth.c automatic.c choice.c claims.c condition.c lookup.c backend.c deadline.c
    early_answer.c files.c filters.c guards.c handover.c no_answer.c releases.c render.c report.c rule_list.c text.c)
foreach(script auth.lua body_limit.lua early_answer.lua handover.lua no_answer.lua)
    file(READ ${script} bytes HEX)
    string(REGEX REPLACE "(..)" "0x\\1," bytes "${bytes}")
    file(CONFIGURE OUTPUT ${script}.inc CONTENT "${bytes}\n")
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${script})
endforeach()
target_include_directories(draft_fuse_haproxy_render PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
target_include_directories(draft_fuse_haproxy_render PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(draft_fuse_haproxy_render PRIVATE draft_options PUBLIC draft_fuse_control_plane)

add_library(draft_fuse_haproxy STATIC
    access_log.c
    adapter.c
    apply.c
    describe.c
    drain.c
    nack.c
    live.c
    process.c
    requests.c
    resume.c
    runtime.c
    servers.c
    withdraw.c
)
target_include_directories(draft_fuse_haproxy PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(draft_fuse_haproxy PRIVATE draft_options
    PUBLIC draft_fuse_haproxy_render draft_fuse_proxies chassis_log chassis_loop chassis_metrics chassis_os)
