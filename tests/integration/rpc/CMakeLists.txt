add_library(rpc_rig STATIC probe_service.c rig.c)
target_link_libraries(rpc_rig PRIVATE draft_options
    PUBLIC chassis_rpc chassis_http chassis_loop draft_proto_wkt test_support)

foreach(name rpc rpc_dispatch rpc_caller_task rpc_limits rpc_resolver rpc_held rpc_tls rpc_calling rpc_certificates rpc_drain
        rpc_metadata rpc_access rpc_retries rpc_waiting)
    string(REGEX REPLACE "^rpc_(.+)$" "\\1" file ${name})
    chassis_test(NAME ${name} KIND integration SOURCES ${file}_test.c
        LIBS rpc_rig test_http draft::nghttp2)
endforeach()
target_link_options(test_integration_rpc_held PRIVATE
    LINKER:--wrap=rpc_client_op_cancel,--wrap=chassis_stream_half_close)
chassis_test(NAME rpc_batches KIND integration SOURCES batches_test.c tunnel.c LIBS rpc_rig)
chassis_test(NAME rpc_silence KIND integration SOURCES silence_test.c tunnel.c LIBS rpc_rig)
chassis_test(NAME rpc_connecting KIND integration SOURCES connecting_test.c tunnel.c LIBS rpc_rig)
chassis_test(NAME rpc_foreign KIND integration SOURCES foreign_test.c foreign.c
    LIBS rpc_rig draft::nghttp2)
chassis_test(NAME rpc_lines KIND integration SOURCES lines_test.c tunnel.c LIBS rpc_rig)

# The tests of clients run a second time, with their calls on lines.
foreach(name rpc rpc_access rpc_batches rpc_calling rpc_certificates rpc_connecting rpc_drain rpc_held
        rpc_limits rpc_metadata rpc_resolver rpc_retries rpc_tls rpc_waiting)
    add_test(NAME integration/${name}-on-lines COMMAND test_integration_${name})
    chassis_test_properties(integration ${name}-on-lines "" test_integration_${name})
    set_property(TEST integration/${name}-on-lines APPEND PROPERTY ENVIRONMENT RIG_LINES=1)
endforeach()
