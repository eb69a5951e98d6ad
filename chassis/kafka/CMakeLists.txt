# Only plugins link it. They take the functions of base and os from their program, or have a copy.
pkg_check_modules(DRAFT_RDKAFKA QUIET IMPORTED_TARGET GLOBAL rdkafka>=2.0)
if(DRAFT_RDKAFKA_FOUND)
    add_library(draft_kafka_connection STATIC connection.c handshake.c pace.c)
    set_target_properties(draft_kafka_connection PROPERTIES POSITION_INDEPENDENT_CODE ON
        C_VISIBILITY_PRESET hidden)
    target_include_directories(draft_kafka_connection PUBLIC ${PROJECT_SOURCE_DIR}/chassis
        ${PROJECT_SOURCE_DIR}/chassis/include)
    target_link_libraries(draft_kafka_connection PRIVATE draft_options PkgConfig::DRAFT_RDKAFKA
        draft::ssl draft::crypto)
endif()
