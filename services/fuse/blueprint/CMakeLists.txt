# Blueprint's side: what Fuse keeps there and what it follows.
add_library(fuse_blueprint STATIC address.c link.c salvage.c store.c)
target_include_directories(fuse_blueprint PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(fuse_blueprint PRIVATE draft_options
    PUBLIC fuse_control_plane fuse_controller chassis_platform draft_proto_key_value draft_proto_service_discovery)
