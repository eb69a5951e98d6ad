chassis_fuzz(NAME fuse_discovery
    SOURCES fuse_discovery_fuzz.c ${PROJECT_SOURCE_DIR}/tests/unit/fuse_xds_server/rig.c
    LIBS draft_fuse_xds chassis_os test_support
    CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
