add_library(draft_drasi_middleware STATIC decoder.c map.c path.c pipeline.c rewrite.c settings.c unwind.c)
target_link_libraries(draft_drasi_middleware PRIVATE draft_options PUBLIC draft_drasi_language)
