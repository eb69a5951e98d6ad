add_library(drasi_operators STATIC
    group.c history.c match.c remember.c result.c row_cache.c rows.c run.c search.c slice.c sum.c)
target_link_libraries(drasi_operators PRIVATE draft_options
    PUBLIC drasi_plan)
