# Literals, lists and readers at their edges, and the mistakes that they refuse.
chassis_service(NAME short_names SOURCES service.c PROTOS edges.proto PREFIX edges SHORT_NAMES
    TESTS short_names_test.c)
set_source_files_properties(service.c PROPERTIES COMPILE_OPTIONS -Wno-missing-prototypes)
