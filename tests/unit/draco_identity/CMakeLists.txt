chassis_test(NAME draco_keys KIND unit SOURCES keys_test.c LIBS draft_draco_identity)
target_compile_definitions(test_unit_draco_keys PRIVATE HERE="${CMAKE_CURRENT_SOURCE_DIR}")
