# Everything of Catalyst that knows protobuf and calls.
add_library(draft_catalyst_rpc STATIC access.c admit.c consume.c convert.c convert_group.c dead_letters.c device_port.c
    devices.c diversion.c groups.c producer_batch.c join.c post.c produce.c publish.c pull.c
    query.c read.c reading.c reply.c rpc.c sse.c start.c streams.c
    subscribe.c tail.c template.c gate.c leader.c measure.c relay.c site_port.c site_relay.c site_role.c
    site_connect.c sites.c tunnel.c)
target_link_libraries(draft_catalyst_rpc PRIVATE draft_options
    PUBLIC draft_catalyst_devices chassis_runtime draft_proto_actors draft_proto_events draft_proto_device
        draft_proto_device_admin draft_catalyst_sites draft_proto_site_link)
