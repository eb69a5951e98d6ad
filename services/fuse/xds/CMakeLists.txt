add_subdirectory(resources)

# The server without its wires.
add_library(fuse_xds STATIC
    accuse.c delta.c feed.c group.c judge.c measure.c order.c past.c quarantine.c server.c session.c sotw.c status.c)
target_include_directories(fuse_xds PUBLIC ${CMAKE_SOURCE_DIR}/services)
target_link_libraries(fuse_xds PRIVATE draft_options
    PUBLIC fuse_resources fuse_control_plane fuse_proxies chassis_log chassis_metrics chassis_proto
        draft_proto_envoy_messages draft_proto_routing)

# Its wires.
add_library(fuse_xds_views STATIC rpc.c)
target_include_directories(fuse_xds_views PUBLIC ${CMAKE_SOURCE_DIR}/services)
target_link_libraries(fuse_xds_views PRIVATE draft_options
    PUBLIC fuse_xds chassis_rpc draft_proto_envoy)
