draft_drasi_plugin(kafka rdkafka>=2.0 client.c heartbeats.c source.c)
if(TARGET ${DRAFT_GUEST}drasi-kafka)
    target_link_libraries(${DRAFT_GUEST}drasi-kafka PRIVATE draft_kafka_connection)
endif()
