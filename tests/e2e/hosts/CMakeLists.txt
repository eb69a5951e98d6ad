add_library(sick_disk MODULE sick_disk.c)
target_link_libraries(sick_disk PRIVATE draft_options)
set_target_properties(sick_disk PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)

add_executable(writers writers.c)
target_link_libraries(writers PRIVATE draft_options chassis_rpc draft_proto_key_value draft_proto_events
    draft_proto_extensions draft_proto_queries)
set_target_properties(writers PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
