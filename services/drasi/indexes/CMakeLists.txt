add_library(draft_drasi_indexes STATIC
    cache.c graph.c sorted.c tables.c versions.c)
target_link_libraries(draft_drasi_indexes PRIVATE draft_options
    PUBLIC draft_drasi_language chassis_replica chassis_auth)
