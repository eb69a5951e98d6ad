add_library(draft_drasi_formats STATIC json.c protobuf.c)
target_include_directories(draft_drasi_formats PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(draft_drasi_formats PRIVATE draft_options
    PUBLIC draft_drasi_machine chassis_base draft_proto_queries)
