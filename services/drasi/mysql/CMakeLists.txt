# They need no client library, so tests can always link them.
set(parsers binlog.c json.c statement.c values.c)
add_library(drasi_binlog STATIC EXCLUDE_FROM_ALL ${parsers})
target_link_libraries(drasi_binlog PRIVATE draft_options PUBLIC drasi_envelope)

drasi_plugin(mysql libmariadb ${parsers} cascade.c catalog.c connection.c describe.c foreign_keys.c load.c monitor.c
    replication.c row_index.c rows.c snapshot.c source.c stream.c texts.c)
