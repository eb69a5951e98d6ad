chassis_module(NAME broker LAYER 4
    SOURCES catalyst.c convert.c data.c filters.c publish.c publisher.c received.c subscription.c tracing.c
    DEPS base log metrics os proto rpc LIBS draft_proto_events draft_proto_actors)
