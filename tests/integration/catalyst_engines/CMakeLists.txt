if(TARGET catalyst-engine-nats AND TARGET catalyst-engine-kafka)
    set(sources engines_test.c)
    if(DRAFT_SANITIZE MATCHES thread)
        list(APPEND sources c11_threads.c)
    endif()
    chassis_test(NAME catalyst-engines KIND integration SOURCES ${sources} DEPS os log
        LIBS draft_catalyst_engines PkgConfig::DRAFT_ENGINE_kafka)
    set_target_properties(test_integration_catalyst_engines PROPERTIES ENABLE_EXPORTS TRUE)
    target_link_options(test_integration_catalyst_engines PRIVATE LINKER:-u,lex_init) # for the plugin
    target_compile_definitions(test_integration_catalyst_engines PRIVATE
        ENGINES_DIRECTORY="${PROJECT_BINARY_DIR}/lib/draft")
    add_dependencies(test_integration_catalyst_engines catalyst-engine-nats catalyst-engine-kafka)
else()
    chassis_missing_test(NAME catalyst-engines KIND integration NEEDS "libnats-dev and librdkafka-dev")
endif()
