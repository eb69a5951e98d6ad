chassis_test(NAME fuse-haproxy-render KIND unit SOURCES render_test.c DEPS os LIBS draft_fuse_haproxy)
