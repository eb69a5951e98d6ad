if(NOT TARGET chassis_http OR NOT TARGET chassis_platform OR NOT TARGET chassis_consensus
        OR NOT TARGET chassis_broker)
    return()
endif()
chassis_module(NAME runtime LAYER 6
    SOURCES access.c background.c boot.c brokers.c caches.c chassis.c checks.c claim.c cluster.c cluster_checks.c
            cluster_backup.c cluster_join.c cluster_members.c cluster_service.c cluster_status.c cluster_watch.c
            command_line.c contract_routes.c extensions.c fetch.c fit.c hung.c life.c listeners.c lost_member.c notify.c
            origin.c plugins.c process.c reachable.c ready.c record_watch.c records.c recover.c registered.c routes.c
            run.c schedules.c settings.c stages.c streams.c tracing.c urls.c users.c when.c
            arguments.c founding.c look.c series.c streams_backup.c streams_offline.c
    DEPS base log metrics os config loop store journal proto auth fetch verifier trace access otlp rpc http
         consensus streams broker platform extension cache probe
    LIBS draft_proto_access draft_proto_process draft_proto_cluster)
target_compile_definitions(chassis_runtime PRIVATE DRAFT_VERSION="${PROJECT_VERSION}")
set_source_files_properties(plugins.c PROPERTIES
    COMPILE_DEFINITIONS PLUGINS_INSTALLED="${CMAKE_INSTALL_PREFIX}/lib/draft")
target_sources(chassis_runtime PRIVATE clock_check.c console_url.c)
