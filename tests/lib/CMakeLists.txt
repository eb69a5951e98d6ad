add_library(test_support STATIC support.c)
target_include_directories(test_support PUBLIC ${PROJECT_SOURCE_DIR}/tests)
target_link_libraries(test_support PRIVATE draft_options PUBLIC chassis_base chassis_testing draft::cmocka)
if(DRAFT_OUTSIDE_cmocka_VERSION VERSION_GREATER_EQUAL 2) # the successor of assert_in_range is not in release 1
    target_compile_definitions(test_support PUBLIC CMOCKA_DISABLE_DEPRECATION_WARNINGS)
endif()

add_library(test_fakes STATIC fake.c fake_blueprint.c fake_catalyst.c fake_fuse.c
    $<TARGET_OBJECTS:chassis_test_models>)
target_link_libraries(test_fakes PRIVATE draft_options
    PUBLIC chassis_http chassis_broker test_support draft_proto_key_value draft_proto_service_discovery
        draft_proto_cluster draft_proto_events draft_proto_routing)

add_library(test_flags STATIC flags.c)
target_include_directories(test_flags PUBLIC ${PROJECT_SOURCE_DIR}/tests)
target_link_libraries(test_flags PRIVATE draft_options)

add_executable(serve_fakes serve_fakes.c)
target_link_libraries(serve_fakes PRIVATE draft_options test_fakes)

add_library(test_http STATIC raw_http.c)
target_link_libraries(test_http PRIVATE draft_options PUBLIC test_support)

add_library(test_catalyst_forms STATIC event_edit.c sql_print.c)
target_include_directories(test_catalyst_forms PUBLIC ${PROJECT_SOURCE_DIR}/tests)
target_link_libraries(test_catalyst_forms PRIVATE draft_options PUBLIC draft_catalyst_filter)

if(DRAFT_OUTSIDE_cmocka_VERSION VERSION_GREATER 1.1.5) # its assert_string_equal no longer casts
    target_compile_options(test_support INTERFACE -Wno-pointer-sign)
endif()
