# The corpus: encoded routes (each begins with a byte that is not '~'), and regular expressions
# behind a '~'.
chassis_fuzz(NAME fuse-route SOURCES fuse_route_fuzz.c
    DEPS base LIBS draft_fuse_control_plane CORPUS ${CMAKE_CURRENT_SOURCE_DIR}/corpus)
