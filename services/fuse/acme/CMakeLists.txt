# Automatic certificates by ACME.
add_library(draft_fuse_acme STATIC
    cache.c client.c controller.c exchange.c keyring.c model.c orderer.c status.c store.c)
target_include_directories(draft_fuse_acme PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(draft_fuse_acme PRIVATE draft_options
    PUBLIC draft_fuse_blueprint chassis_auth chassis_fetch chassis_record)
