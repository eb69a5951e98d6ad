# The plugin of protoc: a program of the build, also installed.
add_executable(protoc-gen-chassis main.c names.c header.c source.c)
target_include_directories(protoc-gen-chassis PRIVATE ${PROJECT_SOURCE_DIR}/chassis)
target_link_libraries(protoc-gen-chassis PRIVATE draft_options chassis_base draft_proto_wkt)
