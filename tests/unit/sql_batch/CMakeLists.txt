chassis_test(NAME sql_batch KIND unit SOURCES batch_test.c DEPS base sql)
