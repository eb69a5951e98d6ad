chassis_service(NAME sql_ledger SOURCES ledger.c PROTOS ledger/v1/ledger.proto PREFIX ledger
    MIGRATIONS migrations TESTS ledger_test.c)
