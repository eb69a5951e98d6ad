chassis_test(NAME fuse-haproxy-agree KIND integration TIMEOUT 900 SOURCES agree_test.c lab.c
    DEPS os LIBS fuse_haproxy_render test_http)
# At its size, mold 1.10 begins RELRO in an unmapped page, and the program does not load.
if(NOT DRAFT_SANITIZE)
    target_link_options(test_integration_fuse_haproxy_agree PRIVATE -fuse-ld=bfd)
endif()
chassis_test(NAME fuse-haproxy-adapter KIND integration SOURCES adapter_test.c lab.c site.c
    DEPS os LIBS fuse_haproxy test_http)
chassis_test(NAME fuse-haproxy-policy KIND integration SOURCES policy_test.c lab.c site.c
    DEPS os LIBS fuse_haproxy test_http)
chassis_test(NAME fuse-haproxy-traffic KIND integration
    SOURCES traffic_test.c lab.c site.c
    DEPS os LIBS fuse_haproxy rpc_rig test_http)
