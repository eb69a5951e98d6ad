# A library of everything but main(), so that tests can run commands without a process.
add_library(dctl_core STATIC
    agent_command.c agent_guard.c agents.c execution_digest.c execution_run.c executions.c extensions.c
    call.c cluster.c cluster_members.c commands.c completion.c connect.c context.c devices.c dlq.c document.c duplex.c event.c event_ask.c
    events_consume.c events_produce.c events_send.c groups.c help.c json.c kv.c kv_txn.c kv_watch.c listing.c main.c message.c message_file.c meter.c
    options.c output.c probe.c probe_command.c project.c proxies.c queries.c queries_results.c sources_push.c reflect.c
    route_add.c route_explain.c route_file.c route_options.c route_show.c routes.c run.c services.c streams.c supervisor.c systemd.c
    trace.c trace_ask.c trace_tree.c value.c)
target_sources(dctl_core PRIVATE builder.c instance.c project_environment.c proxies_bootstrap.c stamp.c supervisor_output.c)
target_sources(dctl_core PRIVATE register.c register_run.c registration.c route_filters.c)
target_link_libraries(dctl_core PUBLIC chassis_probe)
target_compile_definitions(dctl_core PRIVATE DRAFT_VERSION="${PROJECT_VERSION}")
target_include_directories(dctl_core PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(dctl_core PRIVATE draft_options)
target_link_libraries(dctl_core PUBLIC draft_proto_key_value draft_proto_service_discovery
    draft_proto_cluster draft_proto_events draft_proto_routing draft_proto_health draft_proto_reflection draft_proto_crud
    draft_proto_process draft_proto_device_admin draft_proto_queries chassis_rpc chassis_config chassis_loop)
target_link_libraries(dctl_core PUBLIC chassis_extension)
target_sources(dctl_core PRIVATE machine.c machine_certificate.c machine_config.c machine_data.c machine_host.c
    machine_init.c machine_join.c machine_leftovers.c machine_survey.c)
target_link_libraries(dctl_core PUBLIC draft_proto_certificates)
target_sources(dctl_core PRIVATE history.c)
target_sources(dctl_core PRIVATE execution_logs.c limits.c schedules.c)
target_link_libraries(dctl_core PUBLIC draft_proto_history)
target_sources(dctl_core PRIVATE status.c status_tree.c top.c top_views.c)
target_link_libraries(dctl_core PUBLIC console_survey)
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
target_sources(dctl_core PRIVATE new.c new_entry.c new_plan.c)
target_link_libraries(dctl_core PUBLIC console_traces draft_proto_console)
target_sources(dctl_core PRIVATE console.c)
target_sources(dctl_core PRIVATE access.c)
target_link_libraries(dctl_core PUBLIC draft_proto_access chassis_access)
