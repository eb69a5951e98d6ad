add_library(drasi_resources STATIC fields.c forms.c spec.c status.c status_debezium.c)
target_link_libraries(drasi_resources PRIVATE draft_options
    PUBLIC drasi_formats drasi_connectors drasi_zones chassis_config chassis_proto)
