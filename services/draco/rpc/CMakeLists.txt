draco_part(rpc agent_service.c answer.c authenticate.c beat.c continue.c convert.c convert_catalog.c
    create.c execution_service.c executions.c extension_service.c file_peer_service.c job.c list.c op.c
    report.c search.c take.c takers.c tokens.c validate.c warnings.c
    LIBS draco_node draco_hooks draco_http_json)
target_sources(draco_rpc PRIVATE inspect.c limit_service.c many.c request.c schedule_service.c
    schedule_times.c schedules.c)
target_link_libraries(draco_rpc PUBLIC draco_adapters)
