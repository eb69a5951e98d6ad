# Snapshots of the model as xDS resources: pure, no thread, no clock, no gRPC.
add_library(draft_fuse_resources STATIC
    action.c auth.c cluster.c endpoint.c filters.c guards.c http_filters.c listener.c match.c message.c names.c workaround.c
    resources.c routes.c secret.c tls.c)
target_include_directories(draft_fuse_resources PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(draft_fuse_resources PRIVATE draft_options
    PUBLIC draft_fuse_control_plane chassis_base chassis_proto draft_proto_envoy_messages)
