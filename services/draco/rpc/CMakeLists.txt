draft_draco_part(rpc
    agent_service.c answer.c authenticate.c beat.c continue.c convert.c convert_catalog.c create.c
    execution_service.c executions.c extension_service.c file_peer_service.c inspect.c job.c limit_service.c
    list.c many.c op.c report.c request.c schedule_service.c schedule_times.c schedules.c search.c take.c
    takers.c tokens.c validate.c warnings.c
    LIBS draft_draco_node draft_draco_hooks draft_draco_http_json)
target_link_libraries(draft_draco_rpc PUBLIC draft_draco_adapters)
