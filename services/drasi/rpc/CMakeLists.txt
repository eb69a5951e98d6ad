add_library(draft_drasi_rpc STATIC
    access.c changes.c grpc.c manage.c original.c push.c push_wire.c
    request.c rest.c results.c rules.c watch.c)
target_compile_definitions(draft_drasi_rpc PRIVATE DRAFT_VERSION="${PROJECT_VERSION}")
target_link_libraries(draft_drasi_rpc PRIVATE draft_options
    PUBLIC draft_drasi_node draft_drasi_naive draft_proto_drasi)
