# Pure, as catalyst_event.
add_library(draft_catalyst_filter STATIC filter.c filter_json.c scratch.c sql_eval.c sql_function.c
    sql_parse.c)
target_include_directories(draft_catalyst_filter PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(draft_catalyst_filter PRIVATE draft_options PUBLIC draft_catalyst_event)
