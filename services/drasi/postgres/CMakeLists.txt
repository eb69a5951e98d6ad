# It needs no libpq, so tests can always link it.
add_library(draft_drasi_pgoutput STATIC pgoutput.c)
target_link_libraries(draft_drasi_pgoutput PRIVATE draft_options PUBLIC draft_drasi_postgres_text)

draft_drasi_plugin(postgres libpq
    catalog.c connection.c describe.c load.c pgoutput.c publication.c reaction.c rows.c source.c
    stream.c watch.c)
