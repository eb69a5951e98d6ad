chassis_test(NAME rpc KIND unit SOURCES rpc_test.c DEPS rpc)
chassis_test(NAME rpc_coalesce KIND unit SOURCES coalesce_test.c DEPS rpc)
chassis_test(NAME rpc_deliver KIND unit SOURCES deliver_test.c DEPS rpc)
chassis_test(NAME rpc_context KIND unit SOURCES context_test.c DEPS rpc)
