chassis_module(NAME rpc LAYER 3
    SOURCES
        actions.c answer.c blocking.c call.c cancel.c child.c context.c decide.c deliver.c deliver_direct.c
        deliver_loop.c grpc_env.c interceptors.c load.c memory.c method_options.c open_calls.c pool.c queue.c
        quota.c recent.c relay.c request.c rules.c server.c span.c
        access/access.c access/actor.c access/guard.c access/guard_caller.c access/guard_needs.c
        access/guard_streams.c access/nonces.c access/proof.c access/user.c
        builtin/health.c builtin/reflection.c
        client/balancer.c client/channel.c client/client.c client/client_call.c client/client_headers.c
        client/client_lane.c client/client_metrics.c client/client_op.c client/client_open.c
        client/client_reply.c client/client_stream.c client/client_sync.c client/cluster.c
        client/cluster_view.c client/cost.c client/denials.c client/ejection.c client/hedge.c
        client/outgoing.c client/reflect.c client/retry.c client/session.c client/stream_states.c
        client/throttle.c
        overload/jam.c overload/queue.c overload/rate.c overload/shed.c
    DEPS base log metrics os proto auth trace access
    LIBS outside::grpc draft_proto_cluster draft_proto_health draft_proto_reflection draft_proto_reflection_v1alpha)
