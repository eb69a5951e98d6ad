# The loader belongs to the service; each engine is a plugin beside it, lib/draft in the build
# directory as after installation. A plugin takes the functions of exports.list from the service.
add_library(draft_catalyst_engines STATIC engines.c load.c)
target_include_directories(draft_catalyst_engines PUBLIC ${PROJECT_SOURCE_DIR}/services)
target_link_libraries(draft_catalyst_engines PRIVATE draft_options
    PUBLIC draft_catalyst_broker chassis_auth chassis_base chassis_config chassis_log chassis_os)

function(draft_catalyst_engine name pkg)
    pkg_check_modules(DRAFT_ENGINE_${name} QUIET IMPORTED_TARGET GLOBAL ${pkg})
    if(NOT DRAFT_ENGINE_${name}_FOUND)
        draft_leave_out("the plugin catalyst-engine-${name}" ${pkg})
        return()
    endif()
    draft_plugin(catalyst-engine-${name} ${ARGN} remote.c remote_append.c remote_check.c)
    target_include_directories(${DRAFT_GUEST}catalyst-engine-${name} PRIVATE ${PROJECT_SOURCE_DIR}/services
        ${PROJECT_SOURCE_DIR}/chassis ${PROJECT_SOURCE_DIR}/chassis/include)
    target_link_libraries(${DRAFT_GUEST}catalyst-engine-${name} PRIVATE
        PkgConfig::DRAFT_ENGINE_${name})
endfunction()
draft_catalyst_engine(nats libnats nats.c nats_api.c nats_claim.c nats_store.c)
draft_catalyst_engine(kafka rdkafka>=2.0 kafka.c kafka_claims.c kafka_client.c kafka_topic.c)
if(TARGET ${DRAFT_GUEST}catalyst-engine-kafka)
    target_link_libraries(${DRAFT_GUEST}catalyst-engine-kafka PRIVATE draft_kafka_connection)
endif()
