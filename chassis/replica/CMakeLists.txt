chassis_module(NAME replica LAYER 7
    SOURCES call.c catalyst.c feed.c feed_groups.c main.c offline.c publish.c recover.c replica.c schema.c
            request_digest.c step.c store.c watch.c
    DEPS base log metrics os record store proto auth journal rpc http consensus broker runtime
    LIBS draft_proto_cluster draft_proto_events)
target_compile_definitions(chassis_replica PRIVATE DRAFT_VERSION="${PROJECT_VERSION}")
