# A library of everything but main(), so that tests can run commands without a process.
add_library(dctl_core STATIC
    blueprint/access.c blueprint/history.c blueprint/kv.c blueprint/kv_txn.c blueprint/kv_watch.c
    blueprint/register.c blueprint/register_run.c blueprint/registration.c blueprint/services.c
    catalyst/devices.c catalyst/dlq.c catalyst/event.c catalyst/event_ask.c catalyst/events_consume.c
    catalyst/events_produce.c catalyst/events_send.c catalyst/groups.c catalyst/sites.c
    catalyst/sites_show.c catalyst/streams.c
    cli/commands.c cli/completion.c cli/connect.c cli/context.c cli/document.c cli/duplex.c cli/help.c
    cli/json.c cli/listing.c cli/main.c cli/message.c cli/message_file.c cli/meter.c cli/options.c
    cli/output.c cli/reflect.c cli/stop.c cli/value.c
    cluster/cluster.c cluster/members.c cluster/verify.c
    draco/agent_command.c draco/agent_guard.c draco/agents.c draco/execution_digest.c
    draco/execution_logs.c draco/execution_run.c draco/executions.c draco/extensions.c draco/limits.c
    draco/schedules.c
    drasi/queries.c drasi/queries_results.c drasi/sources_push.c
    fuse/proxies.c fuse/proxies_bootstrap.c fuse/route_add.c fuse/route_explain.c fuse/route_file.c
    fuse/route_certificates.c fuse/route_filters.c fuse/route_options.c fuse/route_show.c fuse/routes.c
    machine/certificate.c machine/config.c machine/data.c machine/host.c machine/init.c machine/join.c
    machine/acme_secret.c machine/leftovers.c machine/machine.c machine/members.c machine/secrets.c machine/survey.c
    machine/archive.c machine/authority.c machine/backup.c machine/manifest.c machine/records.c
    machine/expiry.c machine/renew.c machine/renew_context.c machine/restore.c machine/upkeep.c
    project/builder.c project/environment.c project/instance.c project/new.c project/new_entry.c
    project/new_plan.c project/project.c project/run.c project/stamp.c project/supervisor.c
    project/supervisor_output.c project/systemd.c
    release/binary.c release/blob.c release/build.c release/cmake.c release/command.c release/contents.c
    release/contract.c release/descriptors.c release/files.c release/layout.c release/pack.c
    release/parts.c release/target.c release/tree.c release/unpack.c
    status/call.c status/console.c status/probe_command.c status/status.c
    status/status_tree.c status/top.c status/top_views.c status/trace.c status/trace_ask.c
    status/trace_tree.c
    trust/files.c trust/list.c trust/plan.c trust/processes.c trust/remote.c trust/removal.c trust/revoke.c
    trust/rotate.c trust/steps.c)
target_compile_definitions(dctl_core PRIVATE DRAFT_VERSION="${PROJECT_VERSION}")
target_include_directories(dctl_core PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(dctl_core PRIVATE draft_options PUBLIC
    chassis_access chassis_config chassis_extension chassis_loop chassis_probe chassis_rpc console_survey
    console_traces draft_proto_access draft_proto_certificates draft_proto_cluster draft_proto_console
    draft_proto_crud draft_proto_device_admin draft_proto_events draft_proto_health draft_proto_history
    draft_proto_key_value draft_proto_machines draft_proto_process draft_proto_queries draft_proto_reflection draft_proto_routing
    draft_proto_service_discovery)
target_sources(dctl_core PRIVATE
    apps/certificate.c apps/commands.c apps/damage.c apps/detach.c apps/gate.c apps/log.c
    apps/packages.c apps/prepare.c apps/state.c apps/state_file.c apps/store.c apps/systemd.c
    apps/trial.c apps/unit.c apps/watch.c
    deploy/commands.c deploy/deployment.c deploy/environment.c deploy/history.c deploy/list.c
    deploy/lock.c deploy/plan.c deploy/progress.c deploy/remote.c deploy/rollback.c deploy/rollout.c
    deploy/registry.c deploy/routes.c deploy/ssh.c)
target_link_libraries(dctl_core PUBLIC catalyst_site_file draft_proto_deploy draft_proto_sites)
add_executable(dctl program.c)
target_link_libraries(dctl PRIVATE draft_options dctl_core)
set_property(TARGET dctl PROPERTY STATIC_GRPC ON)

# What dctl new writes: templates/a.b.in becomes the text dctl_template_a_b.
file(GLOB templates CONFIGURE_DEPENDS templates/*.in)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${templates})
set(texts "")
foreach(template IN LISTS templates)
    get_filename_component(name ${template} NAME_WLE)
    string(MAKE_C_IDENTIFIER ${name} name)
    file(READ ${template} bytes HEX)
    string(REGEX REPLACE ".." "\\\\x\\0" bytes "${bytes}")
    string(APPEND texts "static const char dctl_template_${name}[] = \"${bytes}\";\n")
endforeach()
file(CONFIGURE OUTPUT templates.h CONTENT "@texts@" @ONLY)
target_include_directories(dctl_core SYSTEM PRIVATE ${CMAKE_CURRENT_BINARY_DIR})

target_sources(dctl_core PRIVATE
    update/download.c update/follow.c update/follower.c update/publish.c update/pull.c update/report.c
    update/update.c
    upgrade/backup.c upgrade/gate.c upgrade/packages.c upgrade/restart.c upgrade/rolling.c
    upgrade/upgrade.c)

# The script that dctl machine upgrade sends to each machine.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS upgrade/step.sh)
file(READ upgrade/step.sh bytes HEX)
string(REGEX REPLACE ".." "\\\\x\\0" bytes "${bytes}")
file(CONFIGURE OUTPUT upgrade_step.h CONTENT "static const char dctl_upgrade_step[] = \"@bytes@\";\n" @ONLY)
