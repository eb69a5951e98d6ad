chassis_module(NAME platform LAYER 4
    SOURCES informer.c member.c nodes.c registry.c resolver.c route_message.c routes.c routing.c
            tokens.c withdraw.c
    DEPS base log config metrics os auth proto rpc access
    LIBS draft_proto_key_value draft_proto_networking draft_proto_routing draft_proto_routing_policy
         draft_proto_service_discovery)
