chassis_module(NAME rpc LAYER 3
    SOURCES access.c actions.c actor.c answer.c blocking.c call.c cancel.c child.c context.c decide.c
        deliver.c deliver_direct.c deliver_loop.c grpc_env.c guard.c guard_caller.c guard_needs.c
        guard_streams.c health.c interceptors.c load.c memory.c method_options.c nonces.c open_calls.c pool.c
        proof.c queue.c quota.c recent.c reflection.c relay.c request.c rules.c server.c span.c user.c
        client/balancer.c client/channel.c client/client.c client/client_call.c client/client_headers.c
        client/client_lane.c client/client_metrics.c client/client_op.c client/client_open.c
        client/client_reply.c client/client_stream.c client/client_sync.c client/cluster.c
        client/cluster_view.c client/cost.c client/denials.c client/ejection.c client/hedge.c
        client/outgoing.c client/reflect.c client/retry.c client/session.c client/stream_states.c
        client/throttle.c overload/jam.c overload/queue.c overload/rate.c overload/shed.c
    DEPS base log metrics os proto auth trace access
    LIBS outside::grpc draft_proto_cluster draft_proto_health draft_proto_reflection draft_proto_reflection_v1alpha)
