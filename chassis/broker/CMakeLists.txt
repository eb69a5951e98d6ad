chassis_module(NAME broker LAYER 4
    SOURCES catalyst.c convert.c data.c engines.c filters.c kafka.c kafka/settings.c kafka/validate.c
        metrics.c publish.c publisher.c received.c subscription.c tracing.c
    DEPS base log config metrics os auth proto rpc LIBS draft_proto_events draft_proto_actors)

# The rules of the engine for Kafka, which need no librdkafka.
add_library(draft_broker_kafka_rules STATIC kafka/filters.c kafka/lag.c kafka/losses.c kafka/record.c
    kafka/settings.c kafka/validate.c kafka/window.c)
set_target_properties(draft_broker_kafka_rules PROPERTIES POSITION_INDEPENDENT_CODE ON)
target_link_libraries(draft_broker_kafka_rules PRIVATE draft_options PUBLIC chassis_base)

pkg_check_modules(DRAFT_BROKER_kafka QUIET IMPORTED_TARGET GLOBAL rdkafka>=2.0)
if(NOT DRAFT_BROKER_kafka_FOUND)
    draft_leave_out("the plugin broker-kafka" "librdkafka 2")
    return()
endif()
draft_plugin(broker-kafka kafka/client.c kafka/fetch.c kafka/gauges.c kafka/group.c kafka/health.c
    kafka/member.c kafka/monitor.c kafka/plugin.c kafka/probe.c kafka/producer.c kafka/start.c)
set_target_properties(${DRAFT_GUEST}broker-kafka PROPERTIES C_VISIBILITY_PRESET hidden)
target_link_options(${DRAFT_GUEST}broker-kafka PRIVATE -Wl,--exclude-libs,ALL)
target_link_libraries(${DRAFT_GUEST}broker-kafka PRIVATE draft_broker_kafka_rules draft_kafka_connection chassis_os
    PkgConfig::DRAFT_BROKER_kafka)
