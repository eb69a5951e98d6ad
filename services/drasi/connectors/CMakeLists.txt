# The PostgreSQL plugin takes it from the service.
add_library(draft_drasi_postgres_text STATIC postgres_text.c)
target_link_libraries(draft_drasi_postgres_text PRIVATE draft_options PUBLIC draft_drasi_language chassis_base)

add_library(draft_drasi_envelope STATIC sources/envelope.c sources/envelope_types.c sources/row.c)
target_link_libraries(draft_drasi_envelope PRIVATE draft_options PUBLIC draft_drasi_language chassis_base)

add_library(draft_drasi_connectors STATIC catalyst.c connector.c connectors.c dead.c kinds.c plugin.c secret_hosts.c
    sources/blueprint.c sources/catalyst.c sources/debezium.c sources/feed.c sources/message.c
    sources/backlog.c sources/event.c sources/feed_omissions.c sources/lacks.c
    sources/outages.c sources/payload.c
    sources/query.c sources/repeats.c sources/sites.c sources/snapshots.c sources/texts.c sources/watermark.c
    reactions/catalyst.c reactions/deliver.c reactions/draco.c reactions/grpc.c reactions/log.c)
target_link_libraries(draft_drasi_connectors PRIVATE draft_options
    PUBLIC draft_drasi_envelope draft_drasi_formats draft_drasi_machine draft_drasi_postgres_text chassis_replica chassis_runtime
    chassis_platform draft_proto_drasi draft_proto_events draft_proto_routing draft_proto_key_value
    draft_proto_service_discovery draft_proto_extensions)
