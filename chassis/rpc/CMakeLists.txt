if(NOT TARGET chassis_auth)
    return()
endif()
chassis_module(NAME rpc LAYER 3
    SOURCES access.c call.c call_info.c deliver.c deliver_loop.c health.c interceptors.c
            listen.c memory.c open_calls.c recent.c reflection.c rules.c server.c span.c user.c
            method_options.c
            blocking.c cancel.c context.c

            child.c

            grpc_call.c grpc_env.c grpc_peer.c grpc_pool.c grpc_read.c grpc_server.c
            queue.c quota.c

            client/channel.c client/client.c client/client_call.c client/client_headers.c client/client_op.c
            client/client_open.c client/client_reply.c client/client_stream.c client/retry.c client/session.c
            client/balancer.c client/client_lane.c client/client_metrics.c client/client_sync.c client/cost.c
            client/cluster.c client/cluster_view.c
            client/ejection.c client/hedge.c client/outgoing.c client/stream_states.c client/throttle.c

            socket/accept.c socket/coalesce.c socket/disconnect.c socket/inflow.c socket/window.c
    DEPS base log metrics os proto auth trace access
    LIBS outside::grpc draft_proto_cluster draft_proto_health draft_proto_reflection draft_proto_reflection_v1alpha)
target_sources(chassis_rpc PRIVATE actions.c load.c)
target_sources(chassis_rpc PRIVATE socket/divert.c)
target_sources(chassis_rpc PRIVATE decide.c relay.c overload/jam.c overload/queue.c overload/rate.c overload/shed.c)
target_sources(chassis_rpc PRIVATE actor.c nonces.c client/denials.c client/reflect.c)
target_sources(chassis_rpc PRIVATE guard.c guard_caller.c guard_streams.c)
