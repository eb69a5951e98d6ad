chassis_test(NAME blueprint_link KIND integration SOURCES link_test.c
    ../../unit/blueprint/kv_fixture.c ../../unit/replica/array_store.c DEPS loop
    LIBS draft_blueprint_rpc test_fakes)
