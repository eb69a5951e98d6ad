chassis_test(NAME fuse-haproxy-agree KIND integration TIMEOUT 1800 SOURCES agree_test.c lab.c
    DEPS os LIBS draft_fuse_haproxy_render test_http)
chassis_test(NAME fuse-haproxy-adapter KIND integration SOURCES adapter_test.c lab.c site.c
    DEPS os LIBS draft_fuse_haproxy test_http)
chassis_test(NAME fuse-haproxy-policy KIND integration SOURCES policy_test.c lab.c site.c
    DEPS os LIBS draft_fuse_haproxy test_http)
chassis_test(NAME fuse-haproxy-traffic KIND integration
    SOURCES traffic_test.c lab.c site.c
    DEPS os LIBS draft_fuse_haproxy rpc_rig test_http)
