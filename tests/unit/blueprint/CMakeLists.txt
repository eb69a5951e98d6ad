set(model kv_fixture.c ../replica/array_store.c)
set(node ${model} ../replica/fake_consensus.c)
chassis_test(NAME blueprint-kv-model KIND unit SOURCES kv_model_test.c ${model}
    DEPS base LIBS draft_blueprint_core)
chassis_test(NAME blueprint-kv-random KIND unit SOURCES kv_random_test.c ${model}
    DEPS base LIBS draft_blueprint_core)
foreach(subject model expiry lookup)
    chassis_test(NAME blueprint-sd-${subject} KIND unit SOURCES sd_${subject}_test.c sd_fixture.c ${node}
        DEPS base os LIBS draft_blueprint_core)
endforeach()
chassis_test(NAME blueprint-controllers KIND unit SOURCES controller_test.c world.c ${node}
    DEPS base os auth LIBS draft_blueprint_core)
chassis_test(NAME blueprint-events KIND unit SOURCES events_test.c world.c ${node}
    DEPS base os auth LIBS draft_blueprint_rpc)
chassis_test(NAME blueprint-codec KIND unit SOURCES codec_test.c DEPS base LIBS draft_blueprint_core)
chassis_test(NAME blueprint-kv-limits KIND unit SOURCES kv_limits_test.c ${node}
    DEPS base LIBS draft_blueprint_core)
chassis_test(NAME blueprint-health KIND unit SOURCES health_test.c DEPS base LIBS draft_blueprint_health)
chassis_test(NAME blueprint-history KIND unit SOURCES history_test.c ${model}
    DEPS base LIBS draft_blueprint_core)
chassis_test(NAME blueprint-access KIND unit SOURCES access_test.c ${model}
    DEPS base LIBS draft_blueprint_core)
