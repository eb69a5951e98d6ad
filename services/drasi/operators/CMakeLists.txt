add_library(draft_drasi_operators STATIC
    group.c history.c match.c remember.c result.c row_cache.c rows.c run.c search.c slice.c sum.c)
target_link_libraries(draft_drasi_operators PRIVATE draft_options
    PUBLIC draft_drasi_plan)
