add_library(drasi_middleware STATIC decoder.c map.c path.c pipeline.c rewrite.c settings.c unwind.c)
target_link_libraries(drasi_middleware PRIVATE draft_options PUBLIC drasi_language)
