# Routes and what is decided about them. No thread, clock or wire but in controller and proxies.
# One source a line.
add_library(fuse_control_plane STATIC
    warnings.c
    ambiguous.c
    bypass.c
    convert.c
    convert_auth.c
    convert_filters.c
    convert_headers.c
    convert_invalid.c
    convert_match.c
    convert_policy.c
    decide.c
    dots.c
    effects.c
    encode.c
    filters.c
    forwarding.c
    hosts.c
    match.c
    model.c
    order.c
    pattern.c
    reach.c
    regex.c
    route.c
    services.c
    shadow.c
    template.c
    tree.c
    validate.c
    snapshot.c
)
target_include_directories(fuse_control_plane PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(fuse_control_plane PRIVATE draft_options outside::pcre2
    PUBLIC chassis_config chassis_proto draft_proto_networking)

add_library(fuse_proxies STATIC proxies.c)
target_include_directories(fuse_proxies PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(fuse_proxies PRIVATE draft_options PUBLIC chassis_base chassis_os draft_proto_routing)

add_library(fuse_controller STATIC controller.c record.c)
target_include_directories(fuse_controller PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(fuse_controller PRIVATE draft_options
    PUBLIC fuse_control_plane chassis_log chassis_metrics chassis_proto chassis_os)

# The RPC services: what knows messages and calls.
add_library(fuse_rpc STATIC diff.c rpc.c rpc_access.c rpc_explain.c rpc_messages.c rpc_proxies.c rpc_routes.c
    rpc_watch.c)
target_include_directories(fuse_rpc PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(fuse_rpc PRIVATE draft_options
    PUBLIC fuse_controller fuse_proxies chassis_rpc draft_proto_networking draft_proto_routing)
