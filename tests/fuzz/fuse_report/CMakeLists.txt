chassis_fuzz(NAME fuse-report SOURCES fuse_report_fuzz.c LIBS draft_fuse_haproxy_render CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
