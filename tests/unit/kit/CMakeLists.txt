chassis_service(NAME bank SOURCES bank.c PROTOS kit/v1/bank.proto PREFIX kit TESTS bank_test.c)
add_executable(bank_mistakes mistakes.c $<TARGET_OBJECTS:bank>)
target_link_libraries(bank_mistakes PRIVATE draft_options bank_proto chassis::test)
chassis_service(NAME ledger SOURCES ledger.c LIBS bank_proto MIGRATIONS migrations TESTS ledger_test.c)
