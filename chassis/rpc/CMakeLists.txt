chassis_module(NAME rpc LAYER 3
    SOURCES
        actions.c answer.c answer_headers.c blocking.c run_time.c call.c cancel.c child.c context.c decide.c deliver.c deliver_direct.c
        deliver_loop.c exceptions.c fiber.c functions.c interceptors.c lists.c load.c memory.c method_options.c open_calls.c peer.c pool.c
        quota.c reader.c recent.c relay.c request.c resource.c rules.c server.c slow_clients.c span.c stack_log.c
        access/access.c access/actor.c access/authenticator.c access/guard.c access/guard_caller.c access/guard_needs.c
        access/guard_streams.c access/nonces.c access/proof.c access/user.c
        builtin/health.c builtin/reflection.c
        client/balancer.c client/batch.c client/channel.c client/client.c client/client_call.c client/client_callback.c
        client/client_headers.c
        client/client_lane.c client/client_metrics.c client/client_op.c client/client_open.c
        client/client_reply.c client/client_retry.c client/client_stream.c client/client_sync.c client/cluster.c
        client/cluster_view.c client/cost.c client/declared.c client/denials.c client/ejection.c client/failure_log.c client/hedge.c
        client/outgoing.c client/queue.c client/reflect.c client/retry.c client/session.c
        client/stream_states.c client/throttle.c client/transport.c client/window.c
        grpc/call.c grpc/channel.c grpc/library.c grpc/poller.c
        overload/jam.c overload/queue.c overload/rate.c overload/shed.c
    DEPS base log metrics os proto auth trace access
    LIBS draft::grpc draft_proto_cluster draft_proto_health draft_proto_reflection draft_proto_reflection_v1alpha)

# From 1.65 (core 42) on, gRPC logs through Abseil and takes no function for its log.
if(DRAFT_OUTSIDE_grpc_VERSION VERSION_LESS 42)
    set_property(SOURCE grpc/library.c APPEND PROPERTY COMPILE_DEFINITIONS DRAFT_GRPC_LOG_FUNCTION)
endif()

# The one function in C++ is optional, and needs nothing of C++'s library. As a source of the target it
# would make every project that uses the chassis one of C++.
set(compile_cxx ${CMAKE_C_COMPILER} -x c++ -std=c++17 -O2 -fPIC -fno-exceptions ${DRAFT_OUTSIDE_grpc_CFLAGS})
execute_process(COMMAND ${compile_cxx} -E ${CMAKE_CURRENT_SOURCE_DIR}/grpc/abseil.cc
    RESULT_VARIABLE failed OUTPUT_QUIET ERROR_QUIET)
if(failed OR CMAKE_CROSSCOMPILING OR NOT absl_synchronization IN_LIST DRAFT_OUTSIDE_grpc_LIBRARIES)
    message(STATUS "No C++ compiler or no Abseil for this target: its checks of locks stay as they are")
    return()
endif()
set(object ${CMAKE_CURRENT_BINARY_DIR}/abseil.o)
add_custom_command(OUTPUT ${object} DEPENDS grpc/abseil.cc DEPFILE ${object}.d VERBATIM
    COMMAND ${compile_cxx} -MD -MF ${object}.d -c ${CMAKE_CURRENT_SOURCE_DIR}/grpc/abseil.cc -o ${object})
target_sources(chassis_rpc PRIVATE ${object})
set_property(GLOBAL APPEND PROPERTY CHASSIS_OBJECTS ${object})
set_property(SOURCE grpc/library.c APPEND PROPERTY COMPILE_DEFINITIONS DRAFT_GRPC_ABSEIL)
