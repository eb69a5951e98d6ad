chassis_test(NAME config KIND unit SOURCES config_test.c DEPS config)
chassis_test(NAME yaml KIND unit SOURCES yaml_test.c DEPS config)
chassis_test(NAME config_keys KIND unit SOURCES keys_test.c DEPS config)
