# They need no client library, so tests can always link them.
set(parsers binlog.c json.c statement.c values.c)
add_library(draft_drasi_binlog STATIC EXCLUDE_FROM_ALL ${parsers})
target_link_libraries(draft_drasi_binlog PRIVATE draft_options PUBLIC draft_drasi_envelope)

draft_drasi_plugin(mysql libmariadb ${parsers} cascade.c catalog.c connection.c describe.c foreign_keys.c load.c monitor.c
    replication.c row_index.c rows.c snapshot.c source.c stream.c texts.c)
