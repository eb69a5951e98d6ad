add_library(draft_drasi_plan STATIC
    plan.c predicates.c print.c)
target_link_libraries(draft_drasi_plan PRIVATE draft_options
    PUBLIC draft_drasi_indexes)
