add_library(drasi_zones STATIC tzdata.c)
target_link_libraries(drasi_zones PRIVATE draft_options PUBLIC drasi_language chassis_log chassis_os)
