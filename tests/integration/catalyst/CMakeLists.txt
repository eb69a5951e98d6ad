foreach(name groups http produce push push_permission subscribe)
    set(hook)
    if(name MATCHES "^push")
        set(hook hook.c)
    endif()
    chassis_test(NAME catalyst_${name} KIND integration
        SOURCES ${name}_test.c ${hook} rig.c
        LIBS draft_catalyst_rpc draft_catalyst_core draft_catalyst_push test_http)
endforeach()
chassis_test(NAME catalyst_plugin KIND integration SOURCES plugin_test.c rig.c ../rpc/tunnel.c
    LIBS draft_catalyst_rpc draft_catalyst_core draft_catalyst_push chassis_broker)
