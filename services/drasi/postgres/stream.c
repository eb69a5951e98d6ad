/* The change feed: messages become changes, and the server hears how far they are stored. */
#include <sys/param.h>

#include "drasi/connectors/sources/watermark.h"
#include "drasi/postgres/source.h"
#include "os/os.h"

enum {
    BATCH_MS = 100, /* the longest that a change waits for others */
    WATCH_MS = 500,
    WATCH_PAUSES = 4, /* behind a look at the catalog, changes wait so many times its length */
    CONFIRM_MS = 10000,
    STATUS_MS = 2000,    /* the server's request for a status may wait behind a backlog */
    SILENT_TIMEOUTS = 6, /* a server that decodes a large transaction answers late */
};

#define LOCK_NOT_AVAILABLE "55P03"

struct stream {
    struct pg_source *source;
    bool in_transaction;
    uint64_t commit_lsn;
    int64_t time_ns;
    uint64_t repeated;   /* so many changes of this transaction are stored already */
    uint64_t end_lsn;    /* of the WAL, when a watermark was asked for */
    uint64_t flushed_ms; /* not 0: by then the server has flushed all commits before it */
};

/* --- messages --- */

/* NULL for other tables of the publication, and for those that cannot be followed. */
static struct pg_table *table_of(struct pg_source *s, uint32_t oid)
{
    for (size_t i = 0; i < s->catalog.n; i++) {
        if (s->catalog.tables[i].oid == oid && s->catalog.tables[i].problem == NULL) {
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
    struct pg_table *t = table_of(st->source, oid);
    int rc = 0;
    if (t == NULL || st->commit_lsn < t->copied_lsn) {
        return 0;
    }
    if (st->repeated != 0) {
        st->repeated--;
        return 0;
    }
    if (!t->described) { /* ALTER TABLE changes rows without sending them */
        pg_set_altered(st->source, t);
    }
    m->time_ns = st->time_ns;
    struct drs_feed_change all = {.truncate = true, .label = t->label, .time_ns = st->time_ns};
    if (!t->altered) {
        rc = m->kind == PG_TRUNCATE ? drs_feed_add(feed, &all, err)
                                    : pg_add_row(st->source, t, m, arena, err);
    }
    feed->read.index++;
    return rc;
}

/* All that committed before `lsn` has been read; unless the server has still to send the transaction
 * again of which a part is stored. */
static void end_transaction(struct drs_feed *feed, uint64_t lsn)
{
    if (lsn > feed->read.offset) {
        feed->read = (struct drs_feed_offset){.offset = lsn};
    }
    if (feed->read.index == 0) {
        drs_feed_end_set(feed);
    }
}

static int send_status(struct pg_source *s, bool want_reply, struct chassis_error *err)
{
    uint8_t status[PG_STATUS_BYTES];
    pg_status_write(s->feed.committed.offset, chassis_wall_ns(chassis_clock_posix()), want_reply,
                    status);
    return pg_copy_write(&s->replication, chassis_view(status, sizeof status), err);
}

static int keep_alive(struct drs_feed *feed, struct chassis_error *err)
{
    return send_status(chassis_container_of(feed, struct pg_source, feed), false, err);
}

/* It stores the LSN of the last keepalive, too. Else a quiet table would keep WAL for ever. */
static int confirm(struct pg_source *s, bool want_reply, struct chassis_error *err)
{
    int rc = drs_feed_commit(&s->feed, s->feed.read.offset != s->feed.committed.offset, err);
    return rc == 0 ? send_status(s, want_reply, err) : rc;
}

static int take_message(struct stream *st, struct pg_message *m, struct chassis_arena *arena,
                        struct chassis_error *err)
{
    struct pg_source *s = st->source;
    int rc = 0;
    switch (m->kind) {
    case PG_BEGIN:
        end_transaction(&s->feed, m->lsn);
        s->xid = m->xid;
        st->in_transaction = true;
        st->commit_lsn = m->lsn;
        st->time_ns = m->time_ns;
        st->repeated = m->lsn == s->feed.read.offset ? s->feed.read.index : UINT64_MAX;
        return 0;
    case PG_COMMIT:
    case PG_KEEPALIVE:
        st->in_transaction &= m->kind != PG_COMMIT;
        if (!st->in_transaction) {
            end_transaction(&s->feed, m->lsn);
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

/* --- watermarks --- */

#define WAL_END(which)                                                                             \
    "CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_" which       \
    "_lsn() END"

/* With synchronous_commit off, a commit lies behind what is flushed for up to three times
 * wal_writer_delay. */
static int ask_end(void *data, struct chassis_error *err)
{
    struct stream *st = data;
    struct pg_connection *db = &st->source->sql;
    int rc = pg_run(db, err,
                    "SELECT %s, (3000 * extract(epoch FROM "
                    "current_setting('wal_writer_delay')::interval))::int",
                    WAL_END("insert"));
    st->end_lsn = pg_lsn_parse(pg_text(db, 0, 0));
    st->flushed_ms = drs_connector_now_ms() + (uint64_t)pg_number(db, 0, 1);
    return rc == 0 ? 1 : rc;
}

/* The server sends a keepalive when it has sent all that is flushed. Records without a commit may
 * stay unflushed for long, so they are not waited for. */
static int is_read(void *data, struct chassis_error *err)
{
    struct stream *st = data;
    struct pg_source *s = st->source;
    if (st->flushed_ms != 0 && drs_connector_now_ms() >= st->flushed_ms) {
        int rc = pg_run(&s->sql, err,
                        "SELECT %s, current_setting('wal_block_size'), pg_is_in_recovery()",
                        WAL_END("flush"));
        if (rc != 0) {
            return rc;
        }
        st->end_lsn = MIN(st->end_lsn, pg_lsn_parse(pg_text(&s->sql, 0, 0)));
        st->flushed_ms = 0;
        /* Only full pages are flushed of an open transaction. The server cannot pass a record that
         * goes on behind them, so an empty commit has the rest flushed. */
        bool ends_with_page = st->end_lsn % (uint64_t)MAX(pg_number(&s->sql, 0, 1), 1) == 0;
        if (s->feed.read.offset < st->end_lsn && ends_with_page && !pg_true(&s->sql, 0, 2)) {
            return pg_run(&s->sql, err, "SELECT txid_current()");
        }
    }
    return s->feed.read.offset >= st->end_lsn;
}

static int ask_time(void *data, int64_t *ret_ms, struct chassis_error *err)
{
    struct pg_connection *db = &((struct stream *)data)->source->sql;
    int rc = pg_run(db, err, "SELECT floor(extract(epoch FROM clock_timestamp()) * 1000)::int8");
    *ret_ms = pg_number(db, 0, 0);
    return rc;
}

static const struct drs_log_ops log_ops = {ask_end, is_read, ask_time};

/* --- the loop --- */

/* When things were last done. */
struct times {
    uint64_t heard_ms, committed_ms, watched_ms, confirmed_ms, status_ms;
};

static void report(struct pg_source *s)
{
    struct chassis_error problem = {0};
    s->sql.waited = false;
    if (pg_catalog_require_all(&s->catalog, &problem) == 0) {
        drs_connector_report(s->connector, NULL);
    } else {
        chassis_error_wrap(&problem, "only the other tables are followed");
        drs_connector_report(s->connector, &problem);
    }
}

/* Under steady writes, the pause keeps these looks to a fifth of one connection's time. */
static int verify(struct drs_feed *feed, struct chassis_error *err)
{
    struct pg_source *s = chassis_container_of(feed, struct pg_source, feed);
    uint64_t begun_ns = chassis_os_monotonic_ns();
    int rc = pg_watch(s, err);
    uint64_t now_ns = chassis_os_monotonic_ns();
    s->pause_until_ns =
        now_ns + MIN(WATCH_PAUSES * (now_ns - begun_ns), BATCH_MS * CHASSIS_NS_PER_MS);
    return rc;
}

static int keep_up(struct pg_source *s, struct times *last, struct chassis_error *err)
{
    uint64_t now_ms = drs_connector_now_ms();
    uint64_t timeout_ms = s->connector->options->postgres_timeout_ms;
    int rc = 0;
    if (now_ms >= last->watched_ms + WATCH_MS) {
        rc = pg_watch(s, err);
        last->watched_ms = drs_connector_now_ms();
    }
    if (rc == 0 && now_ms >= last->status_ms + STATUS_MS) {
        rc = send_status(s, false, err);
        last->status_ms = now_ms;
    }
    if (rc == 0 && now_ms >= last->confirmed_ms + MIN(timeout_ms, CONFIRM_MS)) {
        rc = confirm(s, true, err);
        rc = rc == 0 ? pg_advise(s, err) : rc;
        if (rc == 0) { /* for what pg_watch does not see, such as a renamed schema */
            rc = pg_compare(s, err);
            rc = strcmp(s->sql.sqlstate, LOCK_NOT_AVAILABLE) == 0 ? 0 : rc;
        }
        last->confirmed_ms = drs_connector_now_ms();
    }
    if (rc == 0 && s->sql.waited) {
        report(s);
    }
    return rc;
}

/* How long to wait for a message when none is at hand. */
static int pause_ms(const struct pg_source *s)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    return now_ns < s->pause_until_ns ? (int)((s->pause_until_ns - now_ns) / CHASSIS_NS_PER_MS) : 0;
}

int pg_stream(struct pg_source *s, struct chassis_error *err)
{
    struct stream st = {.source = s};
    struct drs_watermark watermark = {&s->feed, &log_ops, .data = &st};
    struct drs_connector *c = s->connector;
    uint64_t now_ms = drs_connector_now_ms();
    struct times last = {now_ms, now_ms, now_ms, now_ms, now_ms};
    bool idle = false, ends = false; /* idle: everything is committed */
    int rc = pg_watch_prepare(s, err);
    s->feed.verify = verify;
    s->feed.keep_alive = keep_alive;
    s->feed.ordered = true;
    end_transaction(&s->feed, 0);
    rc = rc == 0 ? drs_feed_commit(&s->feed, true, err) : rc; /* with the labels that wait */
    rc = rc == 0 ? confirm(s, true, err) : rc; /* the reply tells whether a hold can end */
    if (rc == 0 && !s->altered) {
        report(s);
    }
    while (rc == 0 && !ends && (rc = drs_watermark_poll(&watermark, err)) == 0) {
        struct chassis_view bytes = {0};
        rc = pg_copy_read(&s->replication, idle ? WATCH_MS : pause_ms(s), &bytes, err);
        if (rc == 0 && bytes.len != 0) {
            rc = take_bytes(&st, bytes, err);
            last.heard_ms = drs_connector_now_ms();
        }
        now_ms = drs_connector_now_ms();
        if (rc == 0 && now_ms > last.heard_ms + SILENT_TIMEOUTS * c->options->postgres_timeout_ms) {
            rc = chassis_error_set(err, CHASSIS_DEADLINE_EXCEEDED, "PostgreSQL is silent");
        }
        idle = bytes.len == 0 && pause_ms(s) == 0;
        if (rc == 0 && (idle || now_ms >= last.committed_ms + BATCH_MS)) {
            rc = drs_feed_commit(&s->feed, false, err);
            last.committed_ms = drs_connector_now_ms();
        }
        rc = rc == 0 ? keep_up(s, &last, err) : rc;
        ends = (s->altered || s->feed.version != chassis_consensus_version(c->consensus)) &&
               !st.in_transaction;
    }
    return rc == 0 ? drs_feed_commit(&s->feed, true, err) : rc;
}
