# It needs no libpq, so tests can always link it.
add_library(drasi_pgoutput STATIC pgoutput.c)
target_link_libraries(drasi_pgoutput PRIVATE draft_options PUBLIC drasi_postgres_text)

pkg_check_modules(LIBPQ QUIET IMPORTED_TARGET libpq)
if(NOT LIBPQ_FOUND)
    message(STATUS "no drasi-postgres.so: libpq is not installed")
    return()
endif()
add_library(drasi-postgres MODULE
    catalog.c connection.c describe.c load.c pgoutput.c publication.c reaction.c rows.c source.c
    stream.c watch.c)
set_target_properties(drasi-postgres PROPERTIES PREFIX ""
    LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/lib/draft)
target_include_directories(drasi-postgres PRIVATE ${PROJECT_SOURCE_DIR}/services
    ${PROJECT_SOURCE_DIR}/chassis ${PROJECT_SOURCE_DIR}/chassis/include)
target_link_libraries(drasi-postgres PRIVATE draft_options PkgConfig::LIBPQ)
