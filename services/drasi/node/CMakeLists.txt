add_library(draft_drasi_node STATIC dead.c health.c leader.c metrics.c node.c supervisor.c)
target_link_libraries(draft_drasi_node PRIVATE draft_options PUBLIC draft_drasi_resources chassis_replica)
