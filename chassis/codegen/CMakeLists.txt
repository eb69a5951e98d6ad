# The plugin of protoc: a program of the build, also installed.
add_executable(protoc-gen-chassis main.c names.c header.c source.c
    types.c options.c scalar_rules.c rules.c rules_source.c bindings.c json_schema.c openapi.c
    message_code.c message_request.c warnings.c api_options.c functions.c short_names.c schema_variants.c)
target_include_directories(protoc-gen-chassis PRIVATE ${PROJECT_SOURCE_DIR}/chassis)
set_source_files_properties(main.c PROPERTIES COMPILE_DEFINITIONS DRAFT_VERSION="${PROJECT_VERSION}")
target_link_libraries(protoc-gen-chassis PRIVATE draft_options chassis_base chassis_proto draft_proto_wkt)
