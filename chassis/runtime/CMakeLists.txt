if(NOT TARGET chassis_http OR NOT TARGET chassis_platform OR NOT TARGET chassis_consensus
        OR NOT TARGET chassis_broker)
    return()
endif()
chassis_module(NAME runtime LAYER 5
    SOURCES boot.c brokers.c chassis.c checks.c cluster.c cluster_checks.c contract_routes.c command_line.c fit.c hung.c life.c listeners.c notify.c ready.c reachable.c
            extensions.c origin.c registered.c routes.c run.c settings.c stages.c urls.c users.c
            fetch.c
    DEPS base log metrics os config loop store journal proto auth fetch verifier trace otlp rpc http consensus broker platform extension
    LIBS draft_proto_process)
target_sources(chassis_runtime PRIVATE background.c claim.c schedules.c when.c)
target_sources(chassis_runtime PRIVATE record_watch.c records.c)
target_sources(chassis_runtime PRIVATE process.c tracing.c)
target_compile_definitions(chassis_runtime PRIVATE DRAFT_VERSION="${PROJECT_VERSION}")
