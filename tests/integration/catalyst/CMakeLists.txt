if(TARGET catalyst_rpc)
    foreach(name groups http produce push push_permission subscribe)
        set(hook)
        if(name MATCHES "^push")
            set(hook hook.c)
        endif()
        chassis_test(NAME catalyst_${name} KIND integration
            SOURCES ${name}_test.c ${hook} rig.c
            LIBS catalyst_rpc catalyst_core catalyst_push test_http)
        target_compile_definitions(test_integration_catalyst_${name} PRIVATE
            DRAFT_BUILD_DIR="${PROJECT_BINARY_DIR}")
        if(TARGET catalyst-push)
            add_dependencies(test_integration_catalyst_${name} catalyst-push)
        endif()
    endforeach()
    if(TARGET chassis_broker)
        chassis_test(NAME catalyst_plugin KIND integration SOURCES plugin_test.c rig.c
            LIBS catalyst_rpc catalyst_core catalyst_push chassis_broker)
        target_compile_definitions(test_integration_catalyst_plugin PRIVATE
            DRAFT_BUILD_DIR="${PROJECT_BINARY_DIR}")
    endif()
endif()
