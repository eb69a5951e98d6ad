add_library(draft_drasi_resources STATIC fields.c forms.c spec.c status.c status_debezium.c)
target_link_libraries(draft_drasi_resources PRIVATE draft_options
    PUBLIC draft_drasi_formats draft_drasi_connectors draft_drasi_zones chassis_config chassis_proto)
