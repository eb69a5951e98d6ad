add_library(draft_drasi_language STATIC
    codec.c decimal.c element.c json.c key.c temporal.c temporal_parts.c temporal_text.c value.c
    check_zones.c elementary.c function_list.c function_math.c function_time.c temporal_zoned.c
    arithmetic.c eval.c function.c function_operators.c function_text.c
    lex.c tree.c parse_call.c parse_expr.c parse_query.c check_expr.c check_pattern.c query.c
    check_projection.c function_rows.c function_versions.c parse_statistics.c parse_subquery.c
    clock.c interest.c review.c review_call.c review_causes.c review_windows.c)
target_include_directories(draft_drasi_language PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(draft_drasi_language PRIVATE draft_options PUBLIC chassis_base chassis_zones m)
