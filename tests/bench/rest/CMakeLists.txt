chassis_proto(TARGET bench_items_proto SERVICES PREFIX items PROTOS items.proto IMPORTS ${CMAKE_CURRENT_SOURCE_DIR})
chassis_service(NAME bench_rest_server SOURCES server.c LIBS bench_items_proto)
chassis_service(NAME bench_files_server SOURCES files.c)
