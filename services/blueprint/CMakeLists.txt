# What knows neither protobuf nor calls. Tests and the simulation link these very objects.
add_library(draft_blueprint_core STATIC
    machine.c offset.c schema.c
    key_value/controller.c key_value/history.c key_value/lease.c key_value/model.c key_value/prefix.c
    key_value/read.c key_value/rules.c key_value/watch.c
    access/advice.c access/controller.c access/model.c access/platform.c
    history/changes.c history/controller.c history/model.c
    service_discovery/controller.c service_discovery/expiry.c service_discovery/silent.c
    service_discovery/key_ids.c service_discovery/lookup.c
    service_discovery/model.c service_discovery/watch.c)
target_include_directories(draft_blueprint_core PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(draft_blueprint_core PRIVATE draft_options PUBLIC chassis_replica chassis_auth)

add_library(draft_blueprint_rpc STATIC
    access/list.c access/rpc.c certificates/controller.c certificates/list.c certificates/rpc.c
    events.c history/rpc.c raft.c
    key_value/convert.c key_value/list.c key_value/rpc.c
    service_discovery/convert.c service_discovery/query.c service_discovery/rpc.c
    service_discovery/hosts.c service_discovery/refusals.c service_discovery/synchronize.c)
target_link_libraries(draft_blueprint_rpc PRIVATE draft_options PUBLIC draft_blueprint_core
    draft_proto_key_value draft_proto_service_discovery draft_proto_raft draft_proto_networking
    draft_proto_routing draft_proto_certificates draft_proto_access draft_proto_history)

add_library(draft_blueprint_dns STATIC dns/controller.c dns/message.c dns/zone.c)
target_link_libraries(draft_blueprint_dns PRIVATE draft_options PUBLIC draft_blueprint_core chassis_loop)

add_library(draft_blueprint_health STATIC health/controller.c health/instance.c health/model.c)
target_link_libraries(draft_blueprint_health PRIVATE draft_options PUBLIC draft_blueprint_core chassis_probe)

add_library(draft_blueprint_monitoring STATIC monitoring/controller.c monitoring/model.c monitoring/rpc.c
    monitoring/upkeep.c)
target_link_libraries(draft_blueprint_monitoring PRIVATE draft_options PUBLIC draft_blueprint_core)

chassis_service(NAME blueprint SOURCES main.c LIBS draft_blueprint_rpc draft_blueprint_dns draft_blueprint_health
    draft_blueprint_monitoring)
draft_order_functions(blueprint)
