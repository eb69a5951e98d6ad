/* The binary log: its events become changes, or a reason to copy a table again. */
#include <inttypes.h>
#include <sys/param.h>

#include "base/hash.h"
#include "drasi/mysql/source.h"

enum {
    BATCH_MS = 100,  /* the longest that a change waits for others */
    SAVE_MS = 10000, /* the same for a position without changes */
    PREPARED_MAX = 256,
    LARGE_EVENT_BYTES = 8 << 20, /* the library keeps its room until it reconnects */
};

/* A table of the present transaction that is followed, or is a parent of one. */
struct mapping {
    struct mapping *next;
    uint64_t id;
    struct my_name name;
    struct my_table *table; /* NULL: only a parent */
    bool is_parent;
    size_t n; /* 0: its rows cannot be read */
    struct my_layout *layouts;
    struct my_cell *before, *after;
};

/* An XA transaction that has not committed yet. */
struct prepared {
    uint64_t xid;                             /* its hash; 0: none */
    uint8_t touched[DRS_FEED_LABELS_MAX / 8]; /* a bit for each table */
};

struct stream {
    struct my_source *source;
    uint64_t file;   /* its position 0 */
    uint64_t length; /* of the file as far as it is read, or a little less */
    bool checksums, reported;
    bool stopped;     /* the file has ended with a shutdown */
    bool has_doubted; /* tables */
    enum { BETWEEN, IN_TRANSACTION, IN_XA } state;
    uint32_t commit_s; /* of the newest transaction that has told it */
    struct mapping *mappings;
    struct chassis_arena arena;             /* of the transaction */
    struct prepared prepared[PREPARED_MAX]; /* the newest */
    size_t n_prepared;
    uint64_t committed_ms, saved_ms;
    struct drs_watermark watermark;
};

/* --- tables that have to be copied again --- */

static int set_all_altered(struct my_source *s, bool only_touched, const char *why,
                           struct chassis_error *err)
{
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < s->catalog.n; i++) {
        struct my_table *t = &s->catalog.tables[i];
        rc = t->touched || !only_touched ? my_set_altered(s, t, why, err) : 0;
    }
    return rc;
}

/* --- rows --- */

static struct mapping *mapping_of(const struct stream *st, uint64_t id)
{
    struct mapping *m = st->mappings;
    while (m != NULL && m->id != id) {
        m = m->next;
    }
    return m;
}

static bool fits(const struct my_table *t, const struct mapping *m)
{
    bool same = m->n >= t->n_columns; /* indexes may have hidden columns behind */
    for (size_t i = 0; same && i < t->n_columns; i++) {
        same = t->columns[i].is_virtual || t->columns[i].log_type == m->layouts[i].type;
    }
    return same;
}

/* Within a transaction an id keeps its table and its columns. */
static void take_table(struct stream *st, const struct my_event *e)
{
    struct my_source *s = st->source;
    struct mapping m = {.next = st->mappings, .id = e->table_id};
    if (mapping_of(st, e->table_id) != NULL) {
        return;
    }
    for (struct my_table *t = s->catalog.tables; t < s->catalog.tables + s->catalog.n; t++) {
        if (t->problem == NULL && my_is_named(s, t->name, e->schema, e->text)) {
            m.table = t;
        }
        for (size_t i = 0; i < t->n_parents; i++) {
            m.is_parent |= my_is_named(s, t->parents[i].cascade.parent, e->schema, e->text);
        }
    }
    if (m.table != NULL || m.is_parent) {
        m.name = (struct my_name){chassis_arena_text(&st->arena, e->schema),
                                  chassis_arena_text(&st->arena, e->text)};
        m.layouts = DRS_NEW(&st->arena, struct my_layout, e->n_columns);
        m.before = DRS_NEW(&st->arena, struct my_cell, e->n_columns);
        m.after = DRS_NEW(&st->arena, struct my_cell, e->n_columns);
        m.n = my_layouts_parse(e, m.layouts) ? e->n_columns : 0;
        st->mappings = DRS_NEW(&st->arena, struct mapping, 1);
        *st->mappings = m;
    }
}

/* The rows of a prepared transaction may never commit, so it only leaves a note. */
static int touch(struct stream *st, struct my_table *t, const char *altered_by,
                 struct chassis_error *err)
{
    t->touched = true;
    return altered_by != NULL && st->state != IN_XA ? my_set_altered(st->source, t, altered_by, err)
                                                    : 0;
}

static int64_t commit_ns(const struct stream *st, const struct my_event *rows)
{
    return (int64_t)MAX(st->commit_s, rows->time_s) * DRS_SECOND_NS;
}

/* Without `before`, the rows cannot be read. */
static int cascade(struct stream *st, const struct mapping *m, const struct my_event *e,
                   const struct my_cell *before, const struct my_cell *after,
                   struct chassis_error *err)
{
    struct my_row_event row = {.schema = chassis_view_str(m->name.schema),
                               .table = chassis_view_str(m->name.table),
                               .before = before,
                               .after = after,
                               .n = m->n,
                               .time_ns = commit_ns(st, e),
                               .prepared = st->state == IN_XA};
    return m->is_parent && e->kind != MY_EVENT_INSERT && !e->unchecked
               ? my_cascade(st->source, &row, err)
               : 0;
}

/* The name of a column that the image of a row should have and lacks, or NULL. */
static const char *lacking(const struct my_table *t, const struct my_cell *row, bool only_key)
{
    for (size_t i = 0; row != NULL && i < t->n_columns; i++) {
        const struct my_column *c = &t->columns[i];
        if (row[i].state == MY_ABSENT && !c->is_virtual && (c->is_key || !only_key)) {
            return c->name;
        }
    }
    return NULL;
}

static int take_row(struct stream *st, const struct mapping *m, const struct my_event *e,
                    struct chassis_error *err)
{
    struct my_source *s = st->source;
    const struct my_cell *before = e->kind != MY_EVENT_INSERT ? m->before : NULL;
    const struct my_cell *after = e->kind != MY_EVENT_DELETE ? m->after : NULL;
    int rc = cascade(st, m, e, before, after, err);
    if (rc != 0 || m->table == NULL || !my_is_current(s, m->table) || st->state == IN_XA) {
        return rc;
    }
    const char *column = lacking(m->table, before, true);
    column = column != NULL ? column : lacking(m->table, after, false);
    if (column != NULL) {
        const char *why = chassis_arena_printf(
            &st->arena,
            "the log lacks column '%s': it is generated, or binlog_row_image is not FULL", column);
        return my_set_altered(s, m->table, why, err);
    }
    s->feed.read.index++;
    return my_add_row(s, m->table, before, after, commit_ns(st, e), err);
}

static int take_rows(struct stream *st, const struct my_event *e, struct chassis_error *err)
{
    struct mapping *m = mapping_of(st, e->table_id);
    if (m == NULL) {
        return 0;
    }
    struct chassis_reader in = chassis_reader(e->rows);
    in.bad = e->kind == MY_EVENT_OPAQUE_ROWS || m->n == 0 || e->n_columns != m->n;
    int rc = m->table != NULL
                 ? touch(st, m->table, fits(m->table, m) ? NULL : "it has other columns", err)
                 : 0;
    while (rc == 0 && !in.bad && chassis_reader_left(&in) != 0) {
        size_t left = chassis_reader_left(&in);
        if (e->kind != MY_EVENT_INSERT) {
            my_row_parse(&in, m->layouts, m->n, e->present[0], m->before);
        }
        if (e->kind != MY_EVENT_DELETE) {
            my_row_parse(&in, m->layouts, m->n, e->present[1], m->after);
        }
        in.bad |= chassis_reader_left(&in) == left;
        rc = in.bad ? 0 : take_row(st, m, e, err);
    }
    if (rc == 0 && in.bad) {
        rc = m->table != NULL ? touch(st, m->table, "its rows in the log cannot be read", err) : 0;
        rc = rc == 0 ? cascade(st, m, e, NULL, NULL, err) : rc;
    }
    return rc;
}

/* --- statements --- */

/* A statement may change any table, by a trigger, a view or a stored function, and the log does not
 * tell. So all are copied again: at once, or when the limit for such copies allows it. */
static int take_write(struct stream *st, const struct my_event *e, struct chassis_error *err)
{
    struct my_source *s = st->source;
    bool waits = drs_connector_now_ms() < s->doubts->next_copy_ms, any = false;
    int rc = 0;
    /* Hosted servers write heartbeats there in this way. Those tables have no triggers. */
    if (my_statement_writes_system(e->text, e->schema)) {
        return 0;
    }
    for (struct my_table *t = s->catalog.tables; rc == 0 && t < s->catalog.tables + s->catalog.n;
         t++) {
        t->touched = true;
        if (!my_is_current(s, t) || t->doubted || st->state == IN_XA) {
            continue;
        }
        any = true;
        t->doubted = waits;
        rc = waits ? 0 : my_set_altered(s, t, "a statement may have changed it", err);
    }
    if (any) {
        s->doubts->statements = true;
        my_advise(s);
        st->has_doubted |= waits;
        s->feed.ordered &= !waits;
        s->doubts->copying |= !waits;
        my_remember(s);
    }
    return rc;
}

static int take_alteration(struct stream *st, const struct my_event *e, struct chassis_error *err)
{
    struct my_source *s = st->source;
    int rc = 0;
    for (struct my_table *t = s->catalog.tables; rc == 0 && t < s->catalog.tables + s->catalog.n;
         t++) {
        bool named = my_statement_names(e->text, e->schema, t->name);
        for (size_t i = 0; !named && i < t->n_parents; i++) {
            named = my_statement_names(e->text, e->schema, t->parents[i].cascade.parent);
        }
        rc = named ? touch(st, t, "a statement names it", err) : 0;
    }
    return rc;
}

static struct prepared *find_prepared(struct stream *st, uint64_t xid)
{
    for (size_t i = 0; i < PREPARED_MAX; i++) {
        if (st->prepared[i].xid == xid) {
            return &st->prepared[i];
        }
    }
    return NULL;
}

/* After a rollback its id may be used again. */
static void note_prepared(struct stream *st, uint64_t xid)
{
    const struct my_catalog *catalog = &st->source->catalog;
    struct prepared *p = find_prepared(st, xid);
    p = p != NULL ? p : &st->prepared[st->n_prepared++ % PREPARED_MAX];
    *p = (struct prepared){.xid = xid};
    for (size_t i = 0; i < catalog->n; i++) {
        p->touched[i / 8] |= (uint8_t)(catalog->tables[i].touched << i % 8);
    }
}

/* One that was prepared before the stream began may have changed any table. */
static int commit_prepared(struct stream *st, uint64_t xid, struct chassis_error *err)
{
    struct my_catalog *catalog = &st->source->catalog;
    const struct prepared *p = find_prepared(st, xid);
    for (size_t i = 0; i < catalog->n; i++) {
        catalog->tables[i].touched = p == NULL || (p->touched[i / 8] >> i % 8 & 1) != 0;
    }
    return set_all_altered(st->source, true, "an XA transaction commits", err);
}

static int take_statement(struct stream *st, const struct my_event *e, struct chassis_error *err)
{
    struct my_source *s = st->source;
    struct chassis_view rest;
    enum my_statement_kind kind = my_statement_kind(e->text, &rest);
    uint64_t xid = chassis_fnv1a(rest.data, rest.len);
    /* It may have made a table that was missing, or granted a privilege. */
    s->altered |= s->catalog.n_followed != s->catalog.n &&
                  (kind == MY_SQL_ALTERS || kind == MY_SQL_WRITES ||
                   (kind == MY_SQL_HARMLESS && st->state == BETWEEN));
    switch (kind) {
    case MY_SQL_BEGIN:
    case MY_SQL_XA_START:
        st->state = kind == MY_SQL_BEGIN && st->state != IN_XA ? IN_TRANSACTION : IN_XA;
        break;
    case MY_SQL_COMMIT:
        st->state = BETWEEN;
        break;
    case MY_SQL_ROLLBACK: /* it is logged if it has also written to a table without transactions */
    case MY_SQL_ROLLBACK_TO:
        st->state = kind == MY_SQL_ROLLBACK ? BETWEEN : st->state;
        return set_all_altered(s, true, "logged rows were rolled back", err);
    case MY_SQL_XA_END:
        note_prepared(st, xid);
        break;
    case MY_SQL_XA_COMMIT:
        return commit_prepared(st, xid, err);
    case MY_SQL_ALTERS:
        return take_alteration(st, e, err);
    case MY_SQL_WRITES: {
        int rc = take_write(st, e, err);
        return rc == 0 ? take_alteration(st, e, err) : rc;
    }
    case MY_SQL_HARMLESS:
        break;
    }
    return 0;
}

/* --- the loop --- */

/* All before `position` has been read. */
static void advance(struct stream *st, uint64_t position)
{
    struct my_source *s = st->source;
    if (position <= s->feed.read.offset) {
        return; /* a new connection begins with such events, also inside a stored transaction */
    }
    if (position >> 32 != s->feed.read.offset >> 32) {
        s->file_time_s = 0;
        my_remember(s);
    }
    if (s->consistent != 0 && position >= s->consistent) {
        s->consistent = 0;
        my_remember(s);
    }
    s->repeats = false;
    s->feed.read = (struct drs_feed_offset){.offset = position};
    drs_feed_end_set(&s->feed);
}

static void forget_transaction(struct stream *st)
{
    for (size_t i = 0; i < st->source->catalog.n; i++) {
        st->source->catalog.tables[i].touched = false;
    }
    st->mappings = NULL;
    chassis_arena_fini(&st->arena);
    chassis_arena_init(&st->arena, NULL, 0, 0);
}

/* A log that was reset or restored has other files under the same names. */
static int take_format(struct stream *st, const struct my_event *e, struct chassis_error *err)
{
    struct my_source *s = st->source;
    struct chassis_error problem = {0};
    if (s->file_time_s != 0 && s->file_time_s != e->time_s) {
        return chassis_error_set(err, CHASSIS_OUT_OF_RANGE, "its file is another one now");
    }
    st->checksums = e->checksums;
    s->file_time_s = e->time_s;
    my_remember(s);
    int rc = drs_feed_commit(&s->feed, true, err);
    if (rc == 0 && !st->reported) {
        if (my_require_logged(s, &problem) == 0 &&
            my_catalog_require_all(&s->catalog, &problem) != 0) {
            chassis_error_wrap(&problem, "only the other tables are followed");
        }
        drs_connector_report(s->connector, problem.code != 0 ? &problem : NULL);
        st->reported = true;
        return drs_watermark_poll(&st->watermark, err);
    }
    return rc;
}

/* A file ends with a rotation or a shutdown, or else the server has crashed. Its log and its tables
 * may then each have lost commits that the other has, depending on settings that it had before. */
static int take_rotation(struct stream *st, const struct my_event *e, struct chassis_error *err)
{
    struct my_source *s = st->source;
    s->crashed = e->artificial && !st->stopped && e->position >> 32 != s->feed.read.offset >> 32;
    if (s->crashed || st->state != BETWEEN) {
        return chassis_error_set(err, CHASSIS_OUT_OF_RANGE, "a file has no proper end");
    }
    st->file = e->position >> 32 << 32;
    st->length = (uint32_t)e->position;
    st->stopped = false;
    advance(st, e->position);
    return 0;
}

static int take_event(struct stream *st, const struct my_event *e, struct chassis_error *err)
{
    struct my_source *s = st->source;
    switch (e->kind) {
    case MY_EVENT_ROTATE:
        return take_rotation(st, e, err);
    case MY_EVENT_STOP:
        st->stopped = true;
        break;
    case MY_EVENT_FORMAT:
        return take_format(st, e, err);
    case MY_EVENT_BEGIN:
        st->state = e->xa ? IN_XA : IN_TRANSACTION;
        break;
    case MY_EVENT_COMMIT:
    case MY_EVENT_PREPARE:
        st->state = BETWEEN;
        return e->one_phase ? set_all_altered(s, true, "an XA transaction commits", err) : 0;
    case MY_EVENT_STATEMENT:
        return take_statement(st, e, err);
    case MY_EVENT_TABLE:
        take_table(st, e);
        break;
    case MY_EVENT_INSERT:
    case MY_EVENT_UPDATE:
    case MY_EVENT_DELETE:
    case MY_EVENT_OPAQUE_ROWS:
        return take_rows(st, e, err);
    case MY_EVENT_OPAQUE:
        return set_all_altered(s, false, "the log has an incident or a compressed event", err);
    case MY_EVENT_OTHER:
        break;
    }
    return 0;
}

static int commit(void *data, struct chassis_error *err)
{
    struct stream *st = data;
    struct drs_feed *feed = &st->source->feed;
    bool save = drs_connector_now_ms() >= st->saved_ms + SAVE_MS &&
                feed->read.offset != feed->committed.offset;
    int rc = drs_feed_commit(feed, save, err);
    st->committed_ms = drs_connector_now_ms();
    st->saved_ms = save ? st->committed_ms : st->saved_ms;
    /* Until its format is read, the file may be another one with the same name. */
    return rc == 0 && st->reported ? drs_watermark_poll(&st->watermark, err) : rc;
}

/* The rest of a very long file is one change set, which ends with the file. */
static bool has_position(const struct stream *st)
{
    return st->state == BETWEEN && st->length <= MY_OFFSET_MAX;
}

/* Ends the attempt for the doubted tables. Queries first get their snapshots, or under steady
 * doubts they would never see one. */
static int resolve_doubts(struct stream *st, struct chassis_error *err)
{
    struct my_source *s = st->source;
    struct my_table *end = s->catalog.tables + s->catalog.n;
    if (!st->has_doubted || !st->reported || drs_connector_now_ms() < s->doubts->next_copy_ms) {
        return 0;
    }
    for (const struct my_table *t = s->catalog.tables; t < end; t++) {
        if (t->doubted && s->feed.read.offset < t->consistent) {
            return 0;
        }
    }
    int rc = 0;
    for (struct my_table *t = s->catalog.tables; rc == 0 && t < end; t++) {
        rc = t->doubted ? my_set_altered(s, t, "it may lack changes", err) : 0;
    }
    s->doubts->copying = true;
    return rc;
}

static int step(struct stream *st, struct chassis_error *err)
{
    struct my_connection *db = &st->source->db;
    struct chassis_view bytes;
    struct my_event e;
    int rc = my_dump_next(db, &bytes, err);
    if (rc != 0) {
        /* That number also tells of another reader with this server id, such as a former leader. */
        bool lost = db->error == MY_LOG_UNREADABLE && strstr(err->text, "same server") == NULL;
        return lost ? (err->code = CHASSIS_OUT_OF_RANGE) : rc;
    }
    rc = my_event_parse(bytes, st->checksums, &e, err);
    if (rc != 0) {
        return rc;
    }
    /* MariaDB may tell no offsets inside a transaction. */
    st->length = MAX(st->length + (st->state != BETWEEN ? bytes.len : 0), e.next);
    st->source->altered |= bytes.len > LARGE_EVENT_BYTES;
    st->commit_s = e.commit_s != 0 ? e.commit_s : st->commit_s;
    rc = take_event(st, &e, err);
    if (rc == 0 && st->state == BETWEEN) {
        advance(st, e.next != 0 && has_position(st) ? st->file | e.next : 0);
        forget_transaction(st);
        my_replication_poll(st->source);
        rc = resolve_doubts(st, err);
    }
    return rc == 0 && drs_connector_now_ms() >= st->committed_ms + BATCH_MS ? commit(st, err) : rc;
}

int my_stream(struct my_source *s, struct chassis_error *err)
{
    struct drs_connector *c = s->connector;
    struct stream st = {.source = s, .watermark = {&s->feed, &my_log_ops, .data = s}};
    uint64_t at = s->feed.committed.offset;
    /* Each reader of a server needs an id of its own. A new leader ends the former one's connection. */
    uint32_t server_id = chassis_crc32c((uint32_t)c->spec.id, c->cluster_id, 32) | 1U << 30;
    const char *file = chassis_arena_printf(&s->arena, "%s.%06" PRIu64, s->log_name, at >> 32);
    chassis_arena_init(&st.arena, NULL, 0, 0);
    for (size_t i = 0; i < s->catalog.n; i++) {
        st.has_doubted |= s->catalog.tables[i].doubted;
    }
    s->repeats = s->feed.read.index != 0;
    if (!s->repeats) {
        drs_feed_end_set(&s->feed);
    }
    s->feed.read.index = 0;
    s->feed.ordered = !st.has_doubted && !s->replication.running; /* else the log lacks changes */
    s->feed.skew.resolution_ms = 1000;
    my_monitor_open(s); /* now, so that the measurement of the clock is short */
    int rc = my_dump(&s->db, file, (uint32_t)at, server_id, err);
    s->db.before_waiting = commit;
    s->db.data = &st;
    while (rc == 0 && !(s->altered && has_position(&st))) {
        rc = step(&st, err);
    }
    s->db.before_waiting = NULL;
    chassis_arena_fini(&st.arena);
    return rc == 0 ? drs_feed_commit(&s->feed, true, err) : rc;
}
