# The model is a library of its own, so that its tests need no network code.
add_library(draft_console_survey_model STATIC
    model.c model_access.c model_causes.c model_clusters.c model_crashes.c model_deployments.c
    model_handlers.c model_jobs.c model_machines.c
    model_processes.c model_services.c model_sites.c model_trust.c model_upkeep.c model_work.c)
target_include_directories(draft_console_survey_model PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(draft_console_survey_model PRIVATE draft_options PUBLIC chassis_base)

add_library(draft_console_survey STATIC
    ask.c ask_access.c ask_clusters.c ask_deployments.c ask_history.c ask_jobs.c ask_processes.c
    ask_sites.c ask_trust.c ask_upkeep.c ask_work.c peers.c survey.c)
target_link_libraries(draft_console_survey PRIVATE draft_options
    PUBLIC draft_console_survey_model chassis_access chassis_rpc draft_proto_access draft_proto_certificates
        draft_proto_cluster draft_proto_deploy draft_proto_events draft_proto_extensions draft_proto_key_value
        draft_proto_history draft_proto_machines
        draft_proto_networking draft_proto_process draft_proto_queries
        draft_proto_routing draft_proto_service_discovery draft_proto_sites)
