chassis_test(NAME fuse-proxies KIND unit SOURCES proxies_test.c DEPS base os LIBS draft_fuse_proxies)
chassis_test(NAME fuse-controller KIND unit SOURCES controller_test.c memory_store.c
    DEPS base os LIBS draft_fuse_controller)
chassis_test(NAME fuse-diff KIND unit SOURCES diff_test.c LIBS draft_fuse_rpc)
chassis_test(NAME fuse-store KIND unit SOURCES store_test.c LIBS draft_fuse_blueprint)
chassis_test(NAME fuse-statics KIND unit SOURCES statics_test.c DEPS base os LIBS draft_fuse_statics)
chassis_test(NAME fuse-acme KIND unit SOURCES acme_test.c LIBS draft_fuse_acme)
