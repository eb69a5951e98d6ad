#include "drasi/connectors/sources/snapshots.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/view.h"
#include "drasi/machine/omissions.h"
#include "drasi/machine/stamps.h"
#include "replica/store.h"

enum { TABLES_MAX = 1024, SCAN_NODES = 10000 };

enum phase {
    UNKNOWN,  /* this run has had no event of the table */
    BETWEEN,  /* snapshots: a last row now is its table's only one */
    OPEN,     /* from a first row on */
    HEADLESS, /* in a snapshot that may remove nothing */
};

struct drs_snapshot {
    char label[DRS_WORD_MAX + 1];
    enum phase phase;
    const char *obstacle;
    uint64_t last_row; /* a hash of id and time of the newest one with a last mark */
    bool is_stale;     /* this run has warned that a snapshot cannot replace the rows */
    bool is_truncated; /* and that may not be stored yet */

    /* While it is OPEN. */
    uint64_t stamp; /* the rows up to it go at the end; 0 if there are none */
    int64_t begun_ns;
    char wait[DRS_WORD_MAX + 1];
    bool holds;
    bool is_compacted;
    bool may_be_whole; /* its only row so far is the first of all tables, which no mark outranks */
    bool heard;        /* a row, since the last check */
    bool is_paused;    /* and the status says so */
    bool has_dead;     /* rows, so the status goes on warning */
};

void drs_snapshots_fini(struct drs_snapshots *s)
{
    for (size_t i = 0; i < s->n_tables; i++) {
        free(s->tables[i]);
    }
    free((void *)s->tables);
}

/* NULL if there are too many. */
static struct drs_snapshot *find_table(struct drs_snapshots *s, const char *label)
{
    for (size_t i = 0; i < s->n_tables; i++) {
        if (strcmp(s->tables[i]->label, label) == 0) {
            return s->tables[i];
        }
    }
    if (s->n_tables == TABLES_MAX) {
        return NULL;
    }
    if (s->tables == NULL) {
        s->tables = (struct drs_snapshot **)chassis_base_zalloc(TABLES_MAX * sizeof *s->tables);
    }
    struct drs_snapshot *t = s->tables[s->n_tables++] = chassis_base_zalloc(sizeof *t);
    snprintf(t->label, sizeof t->label, "%s", label);
    return t;
}

/* --- the hold --- */

static void set_hold(struct drs_snapshots *s, struct drs_snapshot *t, bool holds)
{
    struct drs_feed *f = s->feed;
    if (!holds && !t->holds) {
        return;
    }
    t->holds = holds;
    int len = snprintf(t->wait, sizeof t->wait, "%" PRIu64 " %s", t->stamp, t->label);
    if (len >= (int)sizeof t->wait || t->stamp == 0) {
        t->wait[0] = '\0';
    }
    f->holding = false;
    f->labels = s->waits;
    f->n_labels = 0;
    for (size_t i = 0; i < s->n_tables; i++) {
        const struct drs_snapshot *one = s->tables[i];
        f->holding = f->holding || one->holds;
        if (one->holds && one->wait[0] != '\0' && f->n_labels < DRS_FEED_LABELS_MAX) {
            s->waits[f->n_labels++] = (struct drs_feed_label){one->wait, .whole_from = UINT64_MAX};
        }
    }
}

static void close_table(struct drs_snapshots *s, struct drs_snapshot *t, enum phase phase)
{
    t->phase = phase;
    set_hold(s, t, false);
}

static void open_table(struct drs_snapshot *t, uint64_t stamp)
{
    t->phase = OPEN;
    t->stamp = stamp;
    t->may_be_whole = t->is_paused = t->has_dead = false;
}

static void resume_table(struct drs_snapshots *s, const char *label, uint64_t stamp)
{
    struct drs_snapshot *t = find_table(s, label);
    if (t != NULL) {
        open_table(t, stamp);
        set_hold(s, t, true);
        s->has_resumed = true;
    }
}

/* An older leader truncated the label within the hold. That cannot be taken back, so a snapshot that
 * does not go on must at least warn. */
static int resume_truncated(struct chassis_txn *txn, struct drs_snapshots *s,
                            struct chassis_arena *arena, struct chassis_error *err)
{
    uint64_t source = s->feed->connector->spec.id;
    struct chassis_buf label = {0};
    int rc = drs_read_next_label(txn, source, &label, err);
    while (rc == 0 && label.len != 0) {
        uint64_t swept = 0;
        rc = drs_read_sweep(txn, source, chassis_buf_view(&label), &swept, err);
        if (swept != 0) {
            resume_table(s, chassis_arena_text(arena, chassis_buf_view(&label)), 0);
        }
        if (rc == 0) {
            rc = drs_read_next_label(txn, source, &label, err);
        }
    }
    chassis_buf_fini(&label);
    return rc;
}

static int read_waits(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct drs_snapshots *s = data;
    struct chassis_arena arena;
    struct drs_source_progress progress = {0};
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = drs_read_source(txn, s->feed->connector->spec.id, &arena, &progress, err);
    const struct drs_wait *waits = progress.waits.items;
    for (size_t i = 0; rc == 0 && i < progress.waits.n; i++) {
        char *rest;
        uint64_t stamp = strtoull(chassis_arena_text(&arena, waits[i].label), &rest, 10);
        if (stamp != 0 && rest[0] == ' ') {
            resume_table(s, rest + 1, stamp);
        }
    }
    if (rc == 0 && progress.held && !s->has_resumed) {
        rc = resume_truncated(txn, s, &arena, err);
    }
    chassis_arena_fini(&arena);
    return rc;
}

int drs_snapshots_resume(struct drs_snapshots *s, struct chassis_error *err)
{
    return replica_store_read(s->feed->connector->consensus, read_waits, s, err);
}

static uint64_t hash_row(const struct drs_feed_change *row)
{
    return chassis_fnv1a(row->id.data, row->id.len) + (uint64_t)row->time_ns;
}

void drs_snapshots_recall(struct drs_snapshots *s, const struct drs_feed_change *change,
                          enum drs_snapshot_mark mark)
{
    struct drs_snapshot *t = change->label[0] != '\0' ? find_table(s, change->label) : NULL;
    if (t != NULL && t->phase == UNKNOWN) {
        t->phase = mark == DRS_SNAPSHOT_FIRST || mark == DRS_SNAPSHOT_MIDDLE ? HEADLESS : BETWEEN;
        t->last_row = mark == DRS_SNAPSHOT_LAST ? hash_row(change) : 0;
    }
}

void drs_snapshots_forget(struct drs_snapshots *s)
{
    for (size_t i = 0; i < s->n_tables; i++) {
        close_table(s, s->tables[i], UNKNOWN);
    }
}

/* --- the rows that are stored --- */

struct scan {
    const struct drs_feed *feed;
    const char *label;
    struct chassis_view own; /* the id of a row that does not count */
    struct chassis_view
        prefix;     /* of the ids of one table's rows; empty: one other row ends the scan */
    uint64_t stamp; /* the highest that counts; 0: the newest */
    struct chassis_buf *ids; /* optional: gets the others, as blocks */
    uint64_t next;
    size_t others;
    bool is_shared;     /* with another table */
    bool lacks_rows;    /* the status warns so of the label */
    bool notes_removal; /* in the command that deletes the first row */
};

static bool count_row(void *data, const struct drs_element *node, struct chassis_arena *arena)
{
    struct scan *scan = data;
    if (chassis_view_eq(node->id, scan->own)) {
        return true;
    }
    scan->others++;
    if (scan->ids != NULL) {
        chassis_buf_append_block(scan->ids, node->id);
        return true;
    }
    scan->is_shared = scan->prefix.len != 0 && !chassis_view_starts_with(node->id, scan->prefix);
    return scan->prefix.len != 0 && !scan->is_shared;
}

/* A load removes the rows from before it by itself. */
static int read_rows(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct scan *scan = data;
    uint64_t source = scan->feed->connector->spec.id;
    struct chassis_arena arena;
    struct drs_source_progress progress = {0};
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = drs_read_source(txn, source, &arena, &progress, err);
    const struct drs_omission *all = progress.omissions.items;
    for (size_t i = 0; i < progress.omissions.n; i++) {
        scan->lacks_rows |= all[i].property.len == 0 && chassis_view_is(all[i].label, scan->label);
    }
    chassis_arena_fini(&arena);
    CHASSIS_TRY(rc);
    if (scan->stamp == 0) {
        CHASSIS_TRY(drs_read_stamp(txn, &scan->stamp, err));
    }
    struct drs_stamps stamps = {scan->feed->loading ? progress.stamp : 0, scan->stamp};
    return drs_read_stamped_nodes(txn, source, chassis_view_str(scan->label), stamps, SCAN_NODES,
                                  &scan->next, count_row, scan, err);
}

static int delete_rows(struct drs_feed *f, struct drs_feed_change deletion, struct chassis_buf *ids,
                       struct chassis_error *err)
{
    struct chassis_reader in = chassis_reader(chassis_buf_view(ids));
    while (chassis_reader_left(&in) != 0) {
        deletion.id = chassis_read_block(&in);
        CHASSIS_TRY(drs_feed_add(f, &deletion, err));
        drs_feed_end_set(f);
    }
    chassis_buf_clear(ids);
    return drs_feed_commit(f, false, err);
}

/* With `scan->ids`, it deletes the other rows. */
static int scan_rows(struct drs_feed *f, const struct drs_feed_change *row, struct scan *scan,
                     struct chassis_error *err)
{
    struct drs_feed_change deletion = {DRS_DELETE, .label = row->label, .time_ns = row->time_ns,
                                       .logged_ns = row->logged_ns};
    scan->feed = f;
    scan->label = row->label;
    scan->own = row->id;
    CHASSIS_TRY(drs_feed_commit(f, false, err));
    do {
        if (f->connector->stopping) {
            return CHASSIS_CANCELLED;
        }
        CHASSIS_TRY(replica_store_read(f->connector->consensus, read_rows, scan, err));
        if (scan->notes_removal && scan->others != 0) {
            drs_omissions_add(&f->omissions, (struct drs_omission){.label = DRS_REMOVAL_LABEL},
                              &f->arena);
        }
        if (scan->ids != NULL) {
            CHASSIS_TRY(delete_rows(f, deletion, scan->ids, err));
        }
    } while (scan->next != 0);
    return 0;
}

/* --- warnings --- */

static void note_stale_rows(struct drs_feed *f, const struct drs_snapshot *t)
{
    drs_feed_note_omission(f, (struct drs_omission){.label = chassis_view_str(t->label)});
}

static void warn_of_obstacle(struct drs_snapshots *s, struct drs_snapshot *t)
{
    t->is_stale = true;
    note_stale_rows(s->feed, t);
    drs_connector_warn_of_label(
        s->feed->connector, chassis_view_str(t->label),
        "rows of '%s' may be stale, as a new snapshot cannot replace its rows: %s", t->label,
        t->obstacle != NULL ? t->obstacle
                            : "it was interrupted, or its first row was not read. Unless Debezium "
                              "is too old to mark that row, " DRS_LACKS_REMEDY);
}

struct record {
    struct drs_feed *feed;
    struct chassis_view label;
    struct chassis_arena arena;
    struct drs_source_progress progress;
    uint64_t swept;
};

static int read_record(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct record *r = data;
    uint64_t source = r->feed->connector->spec.id;
    CHASSIS_TRY(drs_read_sweep(txn, source, r->label, &r->swept, err));
    return drs_read_source(txn, source, &r->arena, &r->progress, err);
}

/* The stored row may be one that a truncation has not reached yet. */
int drs_snapshots_warn(struct drs_snapshots *s, const char *label, struct chassis_error *err)
{
    struct record r = {s->feed, .label = chassis_view_str(label)};
    chassis_arena_init(&r.arena, NULL, 0, 0);
    int rc = replica_store_read(s->feed->connector->consensus, read_record, &r, err);
    chassis_arena_fini(&r.arena);
    if (rc == 0 && r.swept == 0) {
        warn_of_obstacle(s, find_table(s, label));
    }
    return rc;
}

/* Ends the warning of a pause. The values that this snapshot has left out are still missing. */
static int end_pause(struct drs_feed *f, const struct drs_feed_change *row,
                     struct chassis_error *err)
{
    struct record r = {f, .label = chassis_view_str(row->label)};
    CHASSIS_TRY(drs_feed_commit(f, false, err));
    chassis_arena_init(&r.arena, NULL, 0, 0);
    int rc = replica_store_read(f->connector->consensus, read_record, &r, err);
    if (rc == 0) {
        rc = drs_feed_end_omissions(f, row, err);
    }
    const struct drs_omission *all = r.progress.omissions.items;
    for (size_t i = 0; rc == 0 && i < r.progress.omissions.n; i++) {
        if (all[i].property.len != 0 && chassis_view_eq(all[i].label, r.label)) {
            drs_feed_note_omission(f, all[i]);
        }
    }
    chassis_arena_fini(&r.arena);
    return rc;
}

/* --- beginning and end --- */

static bool is_declared_whole(const struct drs_snapshots *s)
{
    return drs_property(s->feed->connector, "snapshots")[0] != '\0';
}

/* An older leader would take a hold for a truncation that waits, and leave stale rows in silence. */
static void hold_queries(struct drs_snapshots *s, struct drs_snapshot *t)
{
    uint32_t version = chassis_consensus_version(s->feed->connector->consensus);
    set_hold(s, t, t->stamp != 0 && version >= DRS_ENGINE_READINGS);
}

/* Why the last row of a snapshot that has had no other one may remove no rows, or NULL. A snapshot
 * of one row is the usual way to send a row again, so it takes the user's word. Of a snapshot that
 * broke off in an earlier run, only the warning is left. */
static const char *doubt_only_row(const struct drs_snapshots *s, const struct drs_snapshot *t,
                                  bool lacks_rows)
{
    if (!is_declared_whole(s)) {
        return "it has one row, and may have had a filter. If it had, set 'snapshots' to partial "
               "and load the source. Else set it to whole, and " DRS_LACKS_REMEDY;
    }
    if (t->phase == BETWEEN && t->last_row == 0 && lacks_rows) {
        return "its only row may be the end of a snapshot that broke off. Please " DRS_LACKS_REMEDY;
    }
    return t->phase == BETWEEN ? NULL
                               : "its last row is the table's first event since the source "
                                 "started. Please " DRS_LACKS_REMEDY;
}

/* At a first row, or at a last one outside an open snapshot. A whole snapshot makes up for all that its table lacks, even if it can remove nothing.
 * Returns as drs_snapshots_before. */
static int begin_snapshot(struct drs_snapshots *s, struct drs_snapshot *t,
                          const struct drs_feed_change *row, const struct drs_envelope_facts *facts,
                          struct chassis_error *err)
{
    bool is_first = facts->snapshot == DRS_SNAPSHOT_FIRST, is_ordered = t->obstacle == NULL;
    const uint8_t *colon = row->id.len != 0 ? memchr(row->id.data, ':', row->id.len) : NULL;
    struct scan scan = {0};
    if (colon != NULL && is_ordered) {
        scan.prefix = chassis_view(row->id.data, (size_t)(colon - row->id.data) + 1);
    }
    CHASSIS_TRY(scan_rows(s->feed, row, &scan, err));
    if (!is_first && is_ordered && t->phase == HEADLESS && scan.others != 0) {
        return 1;
    }
    if (scan.is_shared) {
        t->obstacle = DRS_SHARED_LABEL;
    } else if (is_ordered && !is_first && scan.others != 0) {
        t->obstacle = doubt_only_row(s, t, scan.lacks_rows);
        if (t->obstacle != NULL) {
            warn_of_obstacle(s, t);
        }
    }
    bool replaces = t->obstacle == NULL && (colon != NULL || scan.others == 0);
    t->is_stale = t->is_stale && !replaces && scan.others != 0;
    bool is_shared = t->obstacle != NULL && strcmp(t->obstacle, DRS_SHARED_LABEL) == 0;
    if (replaces || (!t->is_stale && !is_shared && (is_first || scan.others == 0))) {
        CHASSIS_TRY(drs_feed_end_omissions(s->feed, row, err));
    }
    if (!replaces) {
        close_table(s, t, HEADLESS);
        return scan.others != 0;
    }
    open_table(t, scan.others != 0 ? scan.stamp : 0);
    t->begun_ns = row->time_ns;
    t->is_compacted = s->is_compacted;
    hold_queries(s, t);
    return 0;
}

/* Before the last row is added, so a crash repeats it.
 *
 * A snapshot with a filter, or of one shard, has the same marks as a whole one. So the status warns,
 * unless the property `snapshots` says which they are. */
static int end_snapshot(struct drs_snapshots *s, struct drs_snapshot *t,
                        const struct drs_feed_change *row, struct chassis_error *err)
{
    struct drs_connector *c = s->feed->connector;
    struct chassis_buf ids = {0};
    struct scan scan = {.stamp = t->stamp, .ids = &ids};
    scan.notes_removal = /* an older node would show it as a table */
        !is_declared_whole(s) && chassis_consensus_version(c->consensus) >= DRS_ENGINE_READINGS;
    if (!t->holds) {
        hold_queries(s, t);
    }
    int rc = t->stamp != 0 ? scan_rows(s->feed, row, &scan, err) : 0;
    chassis_buf_fini(&ids);
    CHASSIS_TRY(rc);
    if (t->is_paused && !t->has_dead) {
        CHASSIS_TRY(end_pause(s->feed, row, err));
    }
    if (scan.others == 0) {
        return 0;
    }
    chassis_log_info(c->log, "a snapshot has removed rows", chassis_f_str("label", t->label),
                     chassis_f_u64("rows", scan.others));
    if (!is_declared_whole(s)) {
        drs_connector_warn(c, DRS_REMOVAL_WORDS "'%s'" DRS_REMOVAL_ADVICE, t->label);
    }
    return 0;
}

/* Neither silence nor a streamed change shows that a snapshot is complete: a connector that starts
 * again may go on from its old offset. But if the first of all tables has one row, that is marked only
 * as the first. It counts as whole if it has nothing to remove, or if the last table has ended. */
static int pause_snapshot(struct drs_snapshots *s, struct drs_snapshot *t,
                          struct chassis_error *err)
{
    if (t->may_be_whole && t->stamp == 0) {
        return 0;
    }
    if (t->may_be_whole && s->ended_ns != 0 && s->ended_ns >= t->begun_ns) {
        struct drs_feed_change none = {.label = t->label, .time_ns = t->begun_ns};
        CHASSIS_TRY(end_snapshot(s, t, &none, err));
        close_table(s, t, HEADLESS);
        return 0;
    }
    set_hold(s, t, false);
    if (!t->is_paused) {
        t->is_paused = true;
        note_stale_rows(s->feed, t);
        drs_connector_warn_of_label(
            s->feed->connector, chassis_view_str(t->label),
            "the snapshot of '%s' has not ended, so rows may be missing or stale: unless it goes "
            "on, " DRS_LACKS_REMEDY "%s",
            t->label,
            t->may_be_whole ? ". If the table has one row, send an event with the op t before that"
                            : "");
    }
    return 0;
}

int drs_snapshots_pause(struct drs_snapshots *s, struct chassis_error *err)
{
    for (size_t i = 0; s->feed->holding && i < s->n_tables; i++) {
        if (s->tables[i]->holds) {
            CHASSIS_TRY(pause_snapshot(s, s->tables[i], err));
        }
    }
    return 0;
}

int drs_snapshots_check(struct drs_snapshots *s, struct chassis_error *err)
{
    for (size_t i = 0; !s->feed->loading && i < s->n_tables; i++) {
        struct drs_snapshot *t = s->tables[i];
        if (t->phase == OPEN && !t->heard) {
            CHASSIS_TRY(pause_snapshot(s, t, err));
        }
        t->heard = false;
    }
    drs_feed_end_set(s->feed);
    return 0;
}

/* --- events --- */

/* If a last row still follows, it must not be taken for the table's only one. Compaction removes a
 * last row that has changed since, which does no harm if the snapshot has nothing to remove. */
static int take_streamed(struct drs_snapshots *s, struct drs_snapshot *t,
                         const struct drs_feed_change *change, struct chassis_error *err)
{
    if (change->truncate) {
        t->is_truncated = true;
        t->is_stale = false;
        close_table(s, t, t->phase == OPEN || t->phase == HEADLESS ? HEADLESS : BETWEEN);
        return 0;
    }
    if (t->phase == OPEN && !(t->is_compacted && t->stamp == 0)) {
        CHASSIS_TRY(pause_snapshot(s, t, err));
    }
    t->phase = t->phase == OPEN || t->phase == HEADLESS ? HEADLESS : BETWEEN;
    return 0;
}

int drs_snapshots_before(struct drs_snapshots *s, const struct drs_feed_change *change,
                         const struct drs_envelope_facts *facts, const char *obstacle,
                         struct chassis_error *err)
{
    struct drs_snapshot *t = find_table(s, change->label);
    enum drs_snapshot_mark mark = facts->snapshot;
    if (t == NULL || mark == DRS_SNAPSHOT_NONE) {
        return t != NULL ? take_streamed(s, t, change, err) : 0;
    }
    if (mark == DRS_SNAPSHOT_LAST && t->phase == BETWEEN && t->last_row == hash_row(change)) {
        return 0; /* Kafka's producer has repeated it */
    }
    if (t->is_truncated) {
        t->is_truncated = false;
        CHASSIS_TRY(drs_feed_commit(s->feed, false, err));
    }
    if (t->phase != OPEN && mark != DRS_SNAPSHOT_FIRST && !s->has_resumed && !s->feed->loading &&
        drs_feed_resumes_hold(s->feed)) { /* its wait was not stored */
        open_table(t, 0);
        set_hold(s, t, true);
    }
    int suspect = 1;
    t->obstacle = obstacle != NULL ? obstacle : t->obstacle;
    if (mark == DRS_SNAPSHOT_FIRST || (mark == DRS_SNAPSHOT_LAST && t->phase != OPEN)) {
        t->obstacle = obstacle;
        suspect = begin_snapshot(s, t, change, facts, err);
        CHASSIS_TRY(MIN(suspect, 0));
    }
    if (t->phase != OPEN) {
        t->phase = HEADLESS;
        return suspect != 0 && !t->is_stale;
    }
    t->heard = true;
    t->may_be_whole = mark == DRS_SNAPSHOT_FIRST && facts->is_outermost;
    t->has_dead = t->has_dead || change->problem != NULL;
    return mark == DRS_SNAPSHOT_LAST ? end_snapshot(s, t, change, err) : 0;
}

void drs_snapshots_after(struct drs_snapshots *s, const struct drs_feed_change *change,
                         const struct drs_envelope_facts *facts)
{
    struct drs_snapshot *t =
        facts->snapshot == DRS_SNAPSHOT_LAST ? find_table(s, change->label) : NULL;
    if (t != NULL) {
        close_table(s, t, BETWEEN);
        t->obstacle = NULL;
        t->last_row = hash_row(change);
        s->ended_ns = facts->is_outermost ? MAX(s->ended_ns, change->time_ns) : s->ended_ns;
    }
}
