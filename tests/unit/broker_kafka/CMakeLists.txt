chassis_test(NAME broker_kafka KIND unit SOURCES rules_test.c LIBS draft_broker_kafka_rules)
