add_library(drasi_node STATIC dead.c health.c leader.c metrics.c node.c supervisor.c)
target_link_libraries(drasi_node PRIVATE draft_options PUBLIC drasi_resources chassis_replica)
