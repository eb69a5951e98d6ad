/* The change feed: messages become changes, and the server hears how far they are stored. */
#include "drasi/postgres/source.h"
#include "os/os.h"

enum {
    BATCH_MS = 100, /* the longest that a change waits for others */
    CONFIRM_MS = 10000,
    UNANSWERED_MAX = 6,      /* confirmations */
    ROW_BYTES_MAX = 1 << 20, /* as text; it bounds the memory that parsing takes */
};

struct stream {
    struct pg_source *source;
    bool in_transaction;
    uint64_t commit_lsn;
    int64_t time_ns;
    uint64_t repeated; /* so many changes of this transaction are stored already */
};

/* --- rows --- */

/* A large key that did not change is sent only in the old row. */
static struct chassis_view id_of(const struct pg_table *t, struct pg_row row, struct pg_row before,
                                 struct chassis_arena *arena)
{
    struct chassis_buf id = {0};
    chassis_buf_append_str(&id, t->label);
    for (size_t k = 0; k < t->n_key; k++) {
        bool old = row.fields[t->key[k]].kind == PG_UNCHANGED && before.n != 0;
        struct chassis_view part = (old ? before : row).fields[t->key[k]].text;
        chassis_buf_append_byte(&id, k == 0 ? ':' : '_');
        for (size_t i = 0; i < part.len && id.len <= DRS_ID_BYTES_MAX; i++) {
            if (t->n_key > 1 && (part.data[i] == '_' || part.data[i] == '\\')) {
                chassis_buf_append_byte(&id, '\\');
            }
            chassis_buf_append_byte(&id, part.data[i]);
        }
    }
    return chassis_arena_take(arena, &id);
}

static void read_properties(const struct pg_table *t, struct pg_row row, struct pg_row before,
                            struct chassis_arena *arena, struct drs_feed_change *change)
{
    struct drs_entry *entries = DRS_NEW(arena, struct drs_entry, row.n);
    size_t n = 0, bytes = 0;
    for (size_t i = 0; i < row.n && change->problem == NULL; i++) {
        const struct pg_field *field = &row.fields[i];
        if (field->kind == PG_UNCHANGED && before.n != 0 && before.fields[i].kind == PG_TEXT) {
            field = &before.fields[i]; /* REPLICA IDENTITY FULL */
        }
        struct drs_entry entry = {t->columns[i].declared.name, drs_null()};
        bytes += field->text.len;
        if (field->kind == PG_UNCHANGED) {
            change->partial = true;
        } else if (field->kind == PG_NULL ||
                   (bytes <= ROW_BYTES_MAX &&
                    pg_value_parse(t->columns[i].type, field->text, arena, &entry.value))) {
            entries[n++] = entry;
        } else {
            change->data = field->text;
            change->problem =
                chassis_arena_printf(arena, "column '%.*s' %s", CHASSIS_VIEW_ARG(entry.key),
                                     bytes > ROW_BYTES_MAX ? "is too large" : "cannot be read");
        }
    }
    change->properties = drs_map_make(entries, n);
}

int pg_add_row(struct pg_source *s, const struct pg_table *t, const struct pg_message *m,
               struct chassis_arena *arena, struct chassis_error *err)
{
    struct drs_feed_change change = {.op = DRS_DELETE, .label = t->label, .time_ns = m->time_ns};
    struct pg_row row = m->kind == PG_DELETE ? m->before : m->after;
    if (row.n != t->n_columns || (m->before.n != 0 && m->before.n != row.n)) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "a row of '%s' has other columns",
                                 t->label);
    }
    change.id = id_of(t, row, m->before, arena);
    if (m->kind != PG_DELETE) {
        change.op = m->kind == PG_INSERT ? DRS_INSERT : DRS_UPDATE;
        read_properties(t, row, m->before, arena, &change);
    }
    if (m->kind == PG_UPDATE && m->before.n != 0) {
        struct chassis_view old_id = id_of(t, m->before, m->before, arena);
        change.old_id = chassis_view_eq(old_id, change.id) ? change.old_id : old_id;
    }
    return drs_feed_add(&s->feed, &change, err);
}

/* --- messages --- */

/* NULL for other tables of the publication. */
static struct pg_table *table_of(struct pg_source *s, uint32_t oid)
{
    for (size_t i = 0; i < s->catalog.n; i++) {
        if (s->catalog.tables[i].oid == oid) {
            return &s->catalog.tables[i];
        }
    }
    return NULL;
}

static void describe(struct pg_table *t, const struct pg_message *m)
{
    t->described = m->n == t->n_columns;
    for (size_t i = 0; t->described && i < m->n; i++) {
        const struct pg_attribute *sent = &m->attributes[i], *known = &t->columns[i].declared;
        t->described = chassis_view_eq(sent->name, known->name) && sent->type == known->type &&
                       sent->modifier == known->modifier && (sent->identity || !known->identity);
    }
}

static int take_change(struct stream *st, uint32_t oid, struct pg_message *m,
                       struct chassis_arena *arena, struct chassis_error *err)
{
    struct drs_feed *feed = &st->source->feed;
    const struct pg_table *t = table_of(st->source, oid);
    int rc;
    if (t == NULL || st->commit_lsn < t->copied_lsn) {
        return 0;
    }
    if (st->repeated != 0) {
        st->repeated--;
        return 0;
    }
    if (!t->described) {                 /* ALTER TABLE changes rows without sending them */
        chassis_buf_clear(&feed->state); /* so the next attempt loads */
        rc = drs_feed_commit(feed, true, err);
        return rc != 0
                   ? rc
                   : chassis_error_set(err, CHASSIS_ABORTED, "table '%s' was altered", t->label);
    }
    m->time_ns = st->time_ns;
    struct drs_feed_change all = {.truncate = true, .label = t->label, .time_ns = st->time_ns};
    rc = m->kind == PG_TRUNCATE ? drs_feed_add(feed, &all, err)
                                : pg_add_row(st->source, t, m, arena, err);
    feed->read.index++;
    return rc;
}

static void advance(struct drs_feed *feed, uint64_t lsn)
{
    if (lsn > feed->read.offset) {
        feed->read = (struct drs_feed_offset){.offset = lsn};
    }
}

/* It stores the LSN of the last keepalive, too. Else a quiet table would keep WAL for ever. */
static int confirm(struct pg_source *s, bool want_reply, struct chassis_error *err)
{
    uint8_t status[PG_STATUS_BYTES];
    int rc = drs_feed_commit(&s->feed, s->feed.read.offset != s->feed.committed.offset, err);
    pg_status_write(s->feed.committed.offset, chassis_wall_ns(chassis_clock_posix()), want_reply,
                    status);
    return rc == 0 ? pg_copy_write(&s->replication, chassis_view(status, sizeof status), err) : rc;
}

static int take_message(struct stream *st, struct pg_message *m, struct chassis_arena *arena,
                        struct chassis_error *err)
{
    struct pg_source *s = st->source;
    int rc = 0;
    switch (m->kind) {
    case PG_BEGIN:
        advance(&s->feed, m->lsn);
        *st = (struct stream){s, true, m->lsn, m->time_ns,
                              m->lsn == s->feed.read.offset ? s->feed.read.index : UINT64_MAX};
        return 0;
    case PG_COMMIT:
    case PG_KEEPALIVE:
        st->in_transaction &= m->kind != PG_COMMIT;
        if (!st->in_transaction) {
            advance(&s->feed, m->lsn);
            drs_feed_end_set(&s->feed);
        }
        return m->reply ? confirm(s, false, err) : 0;
    case PG_RELATION:
        if (table_of(s, m->table) != NULL) {
            describe(table_of(s, m->table), m);
        }
        return 0;
    case PG_INSERT:
    case PG_UPDATE:
    case PG_DELETE:
        return take_change(st, m->table, m, arena, err);
    case PG_TRUNCATE:
        for (size_t i = 0; rc == 0 && i < m->n; i++) {
            rc = take_change(st, m->tables[i], m, arena, err);
        }
        return rc;
    case PG_IGNORED:
        break;
    }
    return 0;
}

static int take_bytes(struct stream *st, struct chassis_view bytes, struct chassis_error *err)
{
    struct chassis_arena arena;
    struct pg_message m;
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = pg_message_parse(bytes, &arena, &m, err);
    rc = rc == 0 ? take_message(st, &m, &arena, err) : rc;
    chassis_arena_fini(&arena);
    return rc;
}

int pg_stream(struct pg_source *s, struct chassis_error *err)
{
    struct stream st = {.source = s};
    struct chassis_view bytes = {0};
    uint64_t committed_ms = drs_connector_now_ms(), confirmed_ms = committed_ms;
    unsigned unanswered = 0;
    int rc = 0;
    drs_connector_report(s->connector, NULL);
    while (rc == 0) {
        bool waits = bytes.len == 0; /* only when everything is committed */
        rc = pg_copy_read(&s->replication, waits ? 1000 : 0, &bytes, err);
        if (rc == 0 && bytes.len != 0) {
            unanswered = 0;
            rc = take_bytes(&st, bytes, err);
        }
        uint64_t now_ms = drs_connector_now_ms();
        if (rc == 0 && (bytes.len == 0 || now_ms >= committed_ms + BATCH_MS)) {
            rc = drs_feed_commit(&s->feed, false, err);
            committed_ms = drs_connector_now_ms();
        }
        if (rc == 0 && now_ms >= confirmed_ms + CONFIRM_MS) {
            rc = ++unanswered > UNANSWERED_MAX
                     ? chassis_error_set(err, CHASSIS_DEADLINE_EXCEEDED, "PostgreSQL is silent")
                     : confirm(s, true, err);
            rc = rc == 0 ? pg_catalog_compare(s, err) : rc;
            confirmed_ms = drs_connector_now_ms();
        }
    }
    return rc;
}
