# Blueprint's side: what Fuse keeps there and what it follows.
add_library(draft_fuse_blueprint STATIC address.c envoys.c link.c salvage.c store.c)
target_include_directories(draft_fuse_blueprint PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(draft_fuse_blueprint PRIVATE draft_options
    PUBLIC draft_fuse_control_plane draft_fuse_controller draft_fuse_proxies chassis_platform draft_proto_key_value draft_proto_service_discovery)
