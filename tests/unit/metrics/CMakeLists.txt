chassis_test(NAME metrics KIND unit SOURCES metrics_test.c DEPS metrics)
chassis_test(NAME handlers KIND unit SOURCES handlers_test.c DEPS metrics)
