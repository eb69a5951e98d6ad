add_subdirectory(resources)

# The server without its wires.
add_library(draft_fuse_xds STATIC
    candidates.c delta.c subscriptions.c group.c nack.c measure.c order.c accepted.c quarantine.c server.c session.c sotw.c status.c)
target_include_directories(draft_fuse_xds PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(draft_fuse_xds PRIVATE draft_options
    PUBLIC draft_fuse_resources draft_fuse_control_plane draft_fuse_proxies chassis_log chassis_metrics chassis_proto
        draft_proto_envoy_messages draft_proto_routing)

# Its wires.
add_library(draft_fuse_xds_rpc STATIC rpc.c)
target_include_directories(draft_fuse_xds_rpc PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(draft_fuse_xds_rpc PRIVATE draft_options
    PUBLIC draft_fuse_xds chassis_rpc draft_proto_envoy)
