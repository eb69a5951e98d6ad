chassis_module(NAME runtime LAYER 6
    SOURCES
        access.c arguments.c background.c backup_sender.c boot.c brokers.c caches.c chassis.c checks.c claim.c
        clock_check.c command_line.c console_url.c consumers.c contract_routes.c cron.c due.c extensions.c fetch.c hung.c kafka_keys.c life.c listeners.c
        notify.c origin.c plugins.c reachable.c ready.c record_watch.c records.c registered.c routes.c run.c
        schedules.c settings.c size_defaults.c stages.c streams.c streams_backup.c tracing.c
        platform_service.c secrets.c stop.c trust.c urls.c users.c validate.c web.c
        callee.c clients.c embed.c local_routes.c owner.c paths.c socket_file.c targets.c
        cluster/backup.c cluster/checks.c cluster/cluster.c cluster/founding.c cluster/join.c
        cluster/lost_member.c cluster/members.c cluster/service.c cluster/sizes.c cluster/succession.c cluster/status.c
        cluster/node.c cluster/watch.c
        children.c crash/ends.c crash/handler.c crash/record.c
        repair/auto_join.c repair/calls.c repair/checks.c repair/enter.c repair/files.c repair/rules.c
        repair/scrub.c repair/waiting.c
        offline/commands.c offline/key_digests.c offline/project.c offline/recover.c offline/streams.c
        process/fields.c process/look.c process/process.c process/series.c
    DEPS base log metrics os config loop store journal proto auth fetch verifier trace access otlp rpc http
         net consensus streams broker platform extension cache probe
    LIBS draft_proto_access draft_proto_certificates draft_proto_process draft_proto_cluster)
target_compile_definitions(chassis_runtime PRIVATE DRAFT_VERSION="${PROJECT_VERSION}")
set_source_files_properties(plugins.c PROPERTIES
    COMPILE_DEFINITIONS PLUGINS_INSTALLED="${CMAKE_INSTALL_PREFIX}/lib/draft")
