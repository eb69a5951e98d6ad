set(example ${PROJECT_SOURCE_DIR}/examples/counter/main.c)
set_source_files_properties(${example} PROPERTIES
    COMPILE_DEFINITIONS chassis_with_rpc_handler=with_handler_on_loop)
chassis_service(NAME counter_on_loop SOURCES on_loop.c ${example} SHORT_NAMES LIBS counter_proto)
