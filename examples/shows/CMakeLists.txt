set_source_files_properties(shows.c PROPERTIES COMPILE_OPTIONS -Wno-missing-prototypes)
chassis_service(NAME shows SOURCES shows.c PROTOS shows/v1/shows.proto PREFIX shows SHORT_NAMES
    MIGRATIONS migrations TESTS shows_test.c)
