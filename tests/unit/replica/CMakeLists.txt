chassis_test(NAME replica KIND unit SOURCES replica_test.c array_store.c fake_consensus.c
    DEPS replica)
chassis_test(NAME replica_rows KIND unit SOURCES rows_test.c fake_consensus.c DEPS replica)
chassis_test(NAME replica_digest KIND unit SOURCES digest_test.c DEPS replica LIBS draft_proto_events)
