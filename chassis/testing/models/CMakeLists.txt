# An object library, so that its code is part of the kit's archive.
add_library(chassis_test_models OBJECT EXCLUDE_FROM_ALL broker.c filters.c readers.c records.c)
target_link_libraries(chassis_test_models PRIVATE draft_options chassis)
