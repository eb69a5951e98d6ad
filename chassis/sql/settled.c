#include "sql/settled.h"

#include <sys/param.h>

enum { OPEN_TOLERATED_MS = 10000 }; /* of a transaction that writes to the table */
enum column {
    COLUMN_HIGHEST,
    COLUMN_SEQUENCE,
    COLUMN_EPOCH,
    COLUMN_WRITERS,
    COLUMN_EARLIER_WRITERS
};

#define HIGHEST "SELECT (SELECT coalesce(max(n), 0) FROM draft_outbox)"

static const char of_sqlite[] =
    HIGHEST ", (SELECT seq FROM sqlite_sequence WHERE name = 'draft_outbox'), '', '', 0";

/* A writer locks the table before it takes a number, and the locks are read after the snapshot.
 * Recovery from a crash resets the statistics, also if the postmaster has lived on. */
static const char of_postgres[] = HIGHEST
    ", (SELECT pg_sequence_last_value(s::regclass) FROM pg_get_serial_sequence('draft_outbox', "
    "'n') s"
    " WHERE has_sequence_privilege(s, 'SELECT, USAGE'))"
    ", concat_ws(' ', extract(epoch FROM pg_postmaster_start_time()),"
    " (SELECT extract(epoch FROM stats_reset) FROM pg_stat_bgwriter),"
    " pg_relation_filenode('draft_outbox')), coalesce(string_agg(virtualtransaction, ' '), ''),"
    " count(*) FILTER (WHERE virtualtransaction = ANY (string_to_array($1, ' ')))"
    " FROM pg_locks WHERE relation = 'draft_outbox'::regclass AND mode = 'RowExclusiveLock'"
    " AND database = (SELECT oid FROM pg_database WHERE datname = current_database())";

static void set_text(struct chassis_buf *buf, struct chassis_view text)
{
    chassis_buf_clear(buf);
    chassis_buf_append_view(buf, text);
}

static bool note_answer(struct sql_settled *s, const struct chassis_sql_value *row)
{
    if (s->epoch.len != 0 &&
        !chassis_view_eq(chassis_buf_view(&s->epoch), row[COLUMN_EPOCH].view)) {
        return false;
    }
    if (row[COLUMN_SEQUENCE].type != CHASSIS_SQL_NULL &&
        row[COLUMN_SEQUENCE].i64 < MAX(s->number, s->candidate)) {
        return false;
    }
    set_text(&s->epoch, row[COLUMN_EPOCH].view);
    if (row[COLUMN_EARLIER_WRITERS].i64 == 0) {
        s->number = MAX(s->number, s->candidate);
        s->candidate = row[COLUMN_HIGHEST].i64;
        set_text(&s->writers, row[COLUMN_WRITERS].view);
        s->warns_ns = chassis_os_monotonic_ns() + OPEN_TOLERATED_MS * CHASSIS_NS_PER_MS;
    }
    if (s->writers.len == 0) {
        s->number = MAX(s->number, s->candidate);
    }
    return true;
}

/* The relay is right without a number too, only slow. So a failure is not that of the relay. */
bool sql_settled_update(struct sql_settled *s, struct sql_wait *wait)
{
    struct chassis_sql_result rows = {0};
    struct chassis_error why = {0};
    struct chassis_arena arena;
    const char *writers = s->writers.len != 0 ? (const char *)s->writers.data : "";
    chassis_arena_init(&arena, NULL, 0, 0);
    struct chassis_sql_query query = CHASSIS_SQL(of_postgres, writers);
    if (!wait->db->engine->remote) {
        query.text = of_sqlite;
        query.n_values = 0;
    }
    int rc = sql_run(wait, query, &arena, &rows, &why);
    bool holds = rc == 0 ? note_answer(s, rows.cells) : s->number == 0;
    chassis_arena_fini(&arena);
    if (rc != 0 && rc != CHASSIS_CANCELLED && !s->has_failed) {
        chassis_log_warn(wait->db->log,
                         "the outbox cannot find its writers, so it reads all waiting events again",
                         chassis_f_str("database", wait->db->name), chassis_f_err(&why));
    }
    if (s->writers.len != 0 && chassis_os_monotonic_ns() > s->warns_ns) {
        chassis_log_warn(
            wait->db->log,
            "a transaction with an event stays open, so the outbox reads waiting events again",
            chassis_f_str("database", wait->db->name));
        s->warns_ns = UINT64_MAX;
    }
    s->was_asked = true;
    s->has_failed = rc != 0;
    return holds;
}

void sql_settled_clear(struct sql_settled *s)
{
    chassis_buf_fini(&s->writers);
    chassis_buf_fini(&s->epoch);
    *s = (struct sql_settled){0};
}
