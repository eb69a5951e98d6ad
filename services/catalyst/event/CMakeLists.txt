# Pure: no thread, no I/O, no gRPC, no protobuf-c; of the chassis only base and the texts and the JSON
# reader of proto.
add_library(draft_catalyst_event STATIC attribute.c build.c check.c event.c http.c json_read.c json_write.c subject.c subject_index.c value.c)
target_include_directories(draft_catalyst_event PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(draft_catalyst_event PRIVATE draft_options PUBLIC chassis_base chassis_proto)
