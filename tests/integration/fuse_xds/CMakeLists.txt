chassis_test(NAME fuse_xds KIND integration SOURCES xds_test.c LIBS draft_fuse_xds_rpc chassis_http)
