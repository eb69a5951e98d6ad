# Routes and what is decided about them. No thread, clock or wire but in controller and proxies.
add_library(draft_fuse_control_plane STATIC
    decide.c dots.c effects.c encode.c filters.c forwarding.c hosts.c logins.c match.c model.c order.c pattern.c
    reach.c regex.c route.c services.c snapshot.c template.c tree.c checks/ambiguous.c checks/bypass.c
    checks/methods.c checks/overlap.c checks/shadow.c checks/validate.c checks/warnings.c checks/weaker.c checks/wrong_case.c
    convert/auth.c convert/convert.c convert/filters.c
    convert/headers.c convert/invalid.c convert/match.c convert/policy.c)
target_include_directories(draft_fuse_control_plane PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(draft_fuse_control_plane PRIVATE draft_options draft::pcre2
    PUBLIC chassis_config chassis_proto draft_proto_networking)

add_library(draft_fuse_proxies STATIC proxies.c)
target_include_directories(draft_fuse_proxies PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(draft_fuse_proxies PRIVATE draft_options PUBLIC chassis_base chassis_os draft_proto_routing)

add_library(draft_fuse_controller STATIC controller.c guards.c record.c)
target_include_directories(draft_fuse_controller PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(draft_fuse_controller PRIVATE draft_options
    PUBLIC draft_fuse_control_plane chassis_log chassis_metrics chassis_proto chassis_os)

# The RPC services: what knows messages and calls.
add_library(draft_fuse_rpc STATIC
    rpc/access.c rpc/certificates.c rpc/diff.c rpc/explain.c rpc/messages.c rpc/proxies.c rpc/routes.c rpc/rpc.c rpc/watch.c)
target_include_directories(draft_fuse_rpc PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(draft_fuse_rpc PRIVATE draft_options
    PUBLIC draft_fuse_controller draft_fuse_proxies chassis_rpc draft_proto_networking draft_proto_routing)
