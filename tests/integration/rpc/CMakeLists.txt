foreach(name rpc rpc_dispatch rpc_caller_task rpc_limits rpc_resolver rpc_held rpc_tls rpc_calling rpc_certificates rpc_drain)
    string(REGEX REPLACE "^rpc_(.+)$" "\\1" file ${name})
    chassis_test(NAME ${name} KIND integration SOURCES ${file}_test.c rig.c DEPS rpc
        LIBS draft_proto_wkt test_http)
endforeach()
chassis_test(NAME rpc_silence KIND integration SOURCES silence_test.c tunnel.c rig.c DEPS rpc
    LIBS draft_proto_wkt)
pkg_check_modules(NGHTTP2 IMPORTED_TARGET libnghttp2)
if(NGHTTP2_FOUND)
    chassis_test(NAME rpc_foreign KIND integration SOURCES foreign_test.c foreign.c rig.c DEPS rpc
        LIBS draft_proto_wkt PkgConfig::NGHTTP2)
else()
    chassis_missing_test(NAME rpc_foreign KIND integration NEEDS libnghttp2-dev)
endif()
