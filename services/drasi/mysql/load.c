/* Snapshots of all tables or of some, and what is stored of them.
 *
 * The state is the time of the log's file, then for each table the hash of its label, its
 * definition and the position of its snapshot. Until the stream has passed the second bound of a
 * snapshot, an entry without a name has that. Release 0.5.0 then loads the source.
 */
#include <sys/param.h>

#include "base/hash.h"
#include "drasi/mysql/source.h"

enum { LIMIT_FACTOR = 9, LIMIT_MIN_MS = 1000, LIMIT_MAX_MS = 600000 }; /* see my_doubts */

static uint64_t hash_of(const struct my_table *t)
{
    return chassis_fnv1a(t->label, strlen(t->label));
}

void my_remember(struct my_source *s)
{
    struct chassis_buf *state = &s->feed.state;
    if (s->feed.labels == NULL) {
        s->feed.labels = DRS_NEW(&s->arena, struct drs_feed_label, s->catalog.n);
    }
    s->feed.n_labels = s->catalog.n;
    chassis_buf_clear(state);
    chassis_buf_append_le64(state, s->file_time_s);
    for (size_t i = 0; i < s->catalog.n; i++) {
        const struct my_table *t = &s->catalog.tables[i];
        s->feed.labels[i] = (struct drs_feed_label){t->label, t->problem != NULL,
                                                    t->copied != 0 ? t->consistent : UINT64_MAX};
        chassis_buf_append_le64(state, hash_of(t));
        /* With another definition the next attempt copies it again. */
        chassis_buf_append_le64(state, t->definition ^ t->doubted);
        chassis_buf_append_le64(state, t->copied);
    }
    if (s->consistent != 0) {
        chassis_buf_append_le64(state, 0);
        chassis_buf_append_le64(state, 0);
        chassis_buf_append_le64(state, s->consistent);
    }
}

/* Its queries first get what came before, or a table that is altered often would never be seen. */
int my_set_altered(struct my_source *s, struct my_table *t, const char *why,
                   struct chassis_error *err)
{
    if (!my_is_current(s, t)) {
        return 0;
    }
    int rc = drs_feed_commit(&s->feed, false, err);
    rc = rc == 0 ? drs_feed_await_queries(&s->feed, t->label, err) : rc;
    chassis_log_info(s->connector->log, "a table has to be copied again",
                     chassis_f_str("table", t->label), chassis_f_str("reason", why));
    t->copied = 0;
    s->altered = true;
    my_remember(s);
    return rc;
}

/* Gives the tables that are as they were their snapshots, and returns their number.
 * It returns 0 if a stored table is no longer wanted. */
static size_t recall(struct my_source *s)
{
    struct chassis_reader in = chassis_reader(chassis_buf_view(&s->feed.state));
    struct my_table *end = s->catalog.tables + s->catalog.n;
    size_t n = 0;
    s->file_time_s = chassis_read_le64(&in);
    while (!in.bad && chassis_reader_left(&in) != 0) {
        uint64_t name = chassis_read_le64(&in);
        uint64_t definition = chassis_read_le64(&in);
        uint64_t copied = chassis_read_le64(&in);
        struct my_table *t = s->catalog.tables;
        if (name == 0) {
            s->consistent = copied;
            continue;
        }
        while (t < end && hash_of(t) != name) {
            t++;
        }
        if (t == end) {
            return 0;
        }
        t->copied = t->problem == NULL && t->definition == definition ? copied : 0;
        n += t->copied != 0;
    }
    for (struct my_table *t = s->catalog.tables; t < end; t++) {
        t->consistent = MAX(t->copied, s->consistent);
    }
    return n;
}

/* --- snapshots --- */

static int copy_table(struct my_source *s, struct my_table *t, struct chassis_error *err)
{
    struct my_cell *row = DRS_NEW(&s->arena, struct my_cell, t->n_columns);
    struct chassis_buf sql = {0};
    for (size_t i = 0; i < t->n_columns; i++) {
        const struct my_column *column = &t->columns[i];
        chassis_buf_printf(&sql, "%s %s", i == 0 ? "SELECT" : ",",
                           column->is_virtual ? "NULL" : my_column_expression(column, &s->arena));
    }
    chassis_buf_printf(&sql, " FROM %s", t->quoted);
    int rc = my_scan(&s->db, (const char *)sql.data, err);
    chassis_buf_fini(&sql);
    if (rc == 0 && s->feed.copying) {
        chassis_log_info(s->connector->log, "copying a table", chassis_f_str("table", t->label));
        rc = drs_feed_add(&s->feed, &(struct drs_feed_change){.truncate = true, .label = t->label},
                          err);
    }
    while (rc == 0 && (rc = my_next(&s->db, err)) > 0) {
        for (size_t i = 0; i < t->n_columns; i++) {
            struct chassis_view text = my_field(&s->db, i);
            row[i] = (struct my_cell){text.data != NULL ? MY_PRESENT : MY_NULL, .bytes = text};
        }
        rc = my_add_row(s, t, NULL, row, 0, err);
    }
    return rc == 0 ? 0 : chassis_error_wrap(err, "copy table '%s'", t->label);
}

/* The transaction keeps the copied tables as they are, so now their definitions are certain. */
static int compare_catalog(struct my_source *s, struct chassis_error *err)
{
    struct my_catalog now = {0};
    int rc = my_catalog_read(s, &now, err);
    for (size_t i = 0; i < now.n; i++) {
        s->altered |= my_needs_copy(&s->catalog.tables[i]) &&
                      now.tables[i].definition != s->catalog.tables[i].definition;
    }
    return rc;
}

static int copy_tables(struct my_source *s, uint64_t *ret_position, struct chassis_error *err)
{
    struct my_table *tables = s->catalog.tables;
    struct my_snapshot snapshot;
    int rc = my_snapshot(s, s->feed.copying ? s->feed.committed.offset : 0, &snapshot, err);
    if (rc == 0) {
        drs_connector_report_start(s->connector);
    }
    for (size_t i = 0; rc == 0 && i < s->catalog.n; i++) {
        rc = my_needs_copy(&tables[i]) ? copy_table(s, &tables[i], err) : 0;
    }
    s->altered = rc != 0 && s->db.error == MY_TABLE_CHANGED;
    rc = rc == 0 ? compare_catalog(s, err) : rc;
    if (rc != 0 || s->altered) {
        return s->altered ? 0 : rc;
    }
    for (struct my_table *t = tables; t < tables + s->catalog.n; t++) {
        if (my_needs_copy(t)) {
            t->copied = snapshot.from;
            t->consistent = snapshot.to;
            t->doubted = snapshot.doubted;
        }
    }
    s->consistent = snapshot.to != snapshot.from ? snapshot.to : s->consistent;
    *ret_position = snapshot.from;
    my_remember(s);
    return my_run(&s->db, err, "COMMIT");
}

static int load_all(struct my_source *s, struct chassis_error *err)
{
    uint64_t position = 0;
    for (size_t i = 0; i < s->catalog.n; i++) {
        s->catalog.tables[i].copied = 0;
    }
    s->file_time_s = s->consistent = 0;
    my_remember(s);
    int rc = drs_feed_begin_load(&s->feed, err);
    rc = rc == 0 ? copy_tables(s, &position, err) : rc;
    s->feed.read.offset = position;
    return rc == 0 && !s->altered ? drs_feed_end_load(&s->feed, err) : rc;
}

static int load_some(struct my_source *s, struct chassis_error *err)
{
    uint64_t position;
    s->feed.copying = true;
    int rc = copy_tables(s, &position, err);
    if (rc == 0 && !s->altered) {
        drs_feed_end_set(&s->feed);
        rc = drs_feed_commit(&s->feed, true, err);
    }
    s->feed.copying = false;
    return rc;
}

static int load(struct my_source *s, uint64_t end, struct chassis_error *err)
{
    struct drs_feed_offset at = s->feed.committed;
    if (s->feed.loaded && end < at.offset) {
        return chassis_error_set(err, CHASSIS_OUT_OF_RANGE, "it ends before that");
    }
    size_t kept = s->feed.loaded ? recall(s) : 0;
    /* The end of a copy would show the part of a transaction that is stored. */
    if (kept == 0 || (at.index != 0 && kept != s->catalog.n_followed)) {
        return load_all(s, err);
    }
    my_remember(s);
    return kept < s->catalog.n_followed ? load_some(s, err) : 0;
}

int my_load(struct my_source *s, uint64_t end, struct chassis_error *err)
{
    uint64_t begun_ms = drs_connector_now_ms();
    int rc = load(s, end, err);
    if (s->doubts->copying) {
        uint64_t now_ms = drs_connector_now_ms(), pause_ms = LIMIT_FACTOR * (now_ms - begun_ms);
        s->doubts->next_copy_ms = now_ms + MIN(MAX(pause_ms, LIMIT_MIN_MS), LIMIT_MAX_MS);
        s->doubts->copying = false;
    }
    return rc;
}
