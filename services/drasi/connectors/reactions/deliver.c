#include "drasi/connectors/reactions/deliver.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "drasi/formats/formats.h"
#include "os/os.h"
#include "replica/store.h"

enum { BATCH_MAX = 256, PAGE_ROWS = 1000, PAGE_BYTES = 256 << 10, SAVE_MS = 1000 };

struct delivery {
    struct drs_connector *connector;
    const struct drs_sink *sink;
    void *data;
    const char *on_gap;
    char origin[200]; /* a stored sequence counts only for this cluster and target */
    struct drs_cursor *cursors;

    /* One step with one query. */
    struct drs_cursor *cursor;
    struct chassis_arena arena;
    struct drs_events events;
    bool reset, deleted;
    uint32_t page;
    struct drs_outgoing batch[BATCH_MAX];
    size_t n;
    struct chassis_buf json; /* of the batch */
};

static void clear_arena(struct delivery *d)
{
    chassis_arena_fini(&d->arena);
    chassis_arena_init(&d->arena, NULL, 0, 0);
}

/* --- the store --- */

#define DELETED "query '%s' was deleted"

/* Only this thread writes the warning, so it reads it without the lock. */
static void end_warning(struct delivery *d, const char *query)
{
    if (strcmp(d->connector->report.warning, chassis_arena_printf(&d->arena, DELETED, query)) ==
        0) {
        drs_connector_warn(d->connector, "%s", "");
    }
}

/* A stored state is the origin, then a line with the cursor's signature unless that is 0. */
static struct chassis_view encode_state(struct delivery *d, const struct drs_cursor *q)
{
    if (q->signature == 0) {
        return chassis_view_str(d->origin);
    }
    return chassis_view_str(
        chassis_arena_printf(&d->arena, "%s\n%" PRIu64, d->origin, q->signature));
}

/* Sets the cursor's signature, and returns the origin. */
static const char *decode_state(struct delivery *d, struct chassis_view state, struct drs_cursor *q)
{
    char *origin = chassis_arena_text(&d->arena, state), *line = strchr(origin, '\n');
    if (line != NULL) {
        *line = '\0';
        q->signature = strtoull(line + 1, NULL, 10);
    }
    return origin;
}

static int attach(struct delivery *d, struct chassis_txn *txn, struct drs_cursor *q,
                  struct chassis_error *err)
{
    struct drs_connector *c = d->connector;
    struct drs_resource query;
    struct drs_query_progress progress;
    struct drs_delivery stored;
    int rc =
        drs_read_resource(txn, DRS_KIND_QUERY, chassis_view_str(q->query), &d->arena, &query, err);
    rc = rc == 0 ? drs_read_query(txn, query.number, &progress, err) : rc;
    if (rc != 0) {
        return rc;
    }
    *q =
        (struct drs_cursor){.query = q->query, .number = query.number, .newest = progress.sequence};
    end_warning(d, q->query);
    snprintf(q->source, sizeof q->source, "/drasi/%s/%" PRIu64, c->cluster_id, q->number);
    pthread_mutex_lock(&c->mutex);
    c->query_numbers[q - d->cursors] = q->number;
    pthread_mutex_unlock(&c->mutex);
    rc = drs_read_delivery(txn, c->spec.id, q->number, &d->arena, &stored, err);
    if (rc == 0 && strcmp(decode_state(d, stored.state, q), d->origin) == 0) {
        q->known = true;
        q->sequence = stored.sequence;
    } else if (strcmp(d->on_gap, "skip") == 0) {
        q->known = q->unsaved = true;
        bool younger =
            rc == CHASSIS_NOT_FOUND && q->number > c->spec.reloads; /* than the reaction */
        q->sequence = younger ? progress.base : q->newest;
    }
    return rc;
}

/* Looks for the queries that were missing, and measures how far behind the others are. */
static int survey(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct delivery *d = data;
    uint64_t behind = 0;
    for (size_t i = 0; i < d->connector->spec.n_queries; i++) {
        struct drs_cursor *q = &d->cursors[i];
        int rc = q->number == 0 ? attach(d, txn, q, err) : 0;
        if (rc != 0 && rc != CHASSIS_NOT_FOUND) {
            return rc;
        }
        if (q->number == 0 && d->connector->report.warning[0] == '\0') {
            drs_connector_warn(d->connector, DELETED, q->query);
        }
        behind += q->newest > q->sequence ? q->newest - q->sequence : 0;
    }
    chassis_gauge_set(d->connector->behind, (int64_t)behind);
    return 0;
}

static int save(struct delivery *d, struct chassis_error *err)
{
    struct drs_connector *c = d->connector;
    struct drs_delivery *items = DRS_NEW(&d->arena, struct drs_delivery, c->spec.n_queries);
    size_t n = 0;
    for (struct drs_cursor *q = d->cursors; q != d->cursors + c->spec.n_queries; q++) {
        if (q->unsaved && q->known) {
            items[n++] =
                (struct drs_delivery){c->spec.id, q->number, q->sequence, encode_state(d, q)};
        }
        q->unsaved = false;
    }
    struct drs_delivered command = {{items, n}};
    return n != 0 ? drs_connector_propose(c, &drs_delivered_layout, &command, NULL, err) : 0;
}

static void add_event(struct delivery *d, struct drs_event event)
{
    struct drs_event *items = drs_grow(&d->arena, d->events.items, d->events.n, sizeof *items);
    event.time_ms = chassis_wall_ns(chassis_clock_posix()) / 1000000;
    items[d->events.n++] = event;
    d->events.items = items;
}

static int read_reset(struct delivery *d, struct chassis_txn *txn, struct chassis_error *err)
{
    struct drs_cursor *q = d->cursor;
    struct drs_page page = {0};
    add_event(d, (struct drs_event){.sequence = q->newest, .signal = DRS_SIGNAL_BOOTSTRAP_STARTED});
    do {
        int rc = drs_read_rows(txn, q->number, page.next, PAGE_ROWS, &d->arena, &page, err);
        if (rc != 0 || !page.ready) {
            d->events.n = 0;
            return rc;
        }
        if (page.n != 0) {
            add_event(d,
                      (struct drs_event){.sequence = q->newest, .diffs = page.rows, .n = page.n});
        }
    } while (page.next.len != 0);
    add_event(d,
              (struct drs_event){.sequence = q->newest, .signal = DRS_SIGNAL_BOOTSTRAP_COMPLETED});
    d->events.header = page.header;
    d->reset = true;
    q->pages = !q->known && q->sequence == q->newest ? q->pages : 0;
    q->known = false;
    return 0;
}

static int read_next(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct delivery *d = data;
    struct drs_cursor *q = d->cursor;
    struct drs_query_progress progress;
    int rc = drs_read_query(txn, q->number, &progress, err);
    d->deleted = rc == CHASSIS_NOT_FOUND;
    if (rc != 0) {
        q->pages = 0;
        add_event(d, (struct drs_event){.sequence = q->newest + 1, .signal = DRS_SIGNAL_DELETED});
        return d->deleted ? 0 : rc;
    }
    q->newest = progress.sequence;
    if (!q->known || q->sequence < progress.floor) {
        const char *why =
            q->known ? "undelivered events have left the outbox" : "the reaction is new";
        if (strcmp(d->on_gap, "stop") == 0) {
            return chassis_error_set(err, CHASSIS_OUT_OF_RANGE,
                                     "%s and onGap is 'stop': apply it once with 'reset' or 'skip'",
                                     why);
        }
        if (q->known) {
            drs_connector_warn(d->connector, "query '%s': %s: %" PRIu64 " to %" PRIu64, q->query,
                               why, q->sequence + 1, progress.floor);
        }
        if (strcmp(d->on_gap, "reset") == 0) {
            return read_reset(d, txn, err);
        }
        q->sequence = q->sequence > progress.floor ? q->sequence : progress.floor;
        q->pages = 0;
        q->known = true;
    }
    if (q->sequence >= q->newest) {
        return 0;
    }
    return drs_read_events(txn, q->number, q->sequence, BATCH_MAX, &d->arena, &d->events, err);
}

/* --- sending --- */

static int flush(struct delivery *d, struct chassis_error *err)
{
    struct drs_cursor *q = d->cursor;
    for (size_t i = 0, at = 0; i < d->n; at += d->batch[i++].json.len) {
        d->batch[i].json.data = d->json.data + at;
    }
    int rc = d->connector->stopping ? CHASSIS_CANCELLED : 0;
    rc = rc == 0 && d->n != 0 ? drs_connector_confirm_leader(d->connector, err) : rc;
    rc = rc == 0 && d->n != 0 ? d->sink->send(d->data, q, d->batch, d->n, err) : rc;
    if (rc == 0 && d->n != 0 && !d->batch[d->n - 1].more) {
        q->sequence = d->batch[d->n - 1].event.sequence;
        q->known = q->unsaved = true;
    }
    d->n = 0;
    chassis_buf_clear(&d->json);
    return rc;
}

/* An event that is too large is halved until its pages fit. */
static int queue(struct delivery *d, struct drs_event event, bool more, struct chassis_error *err)
{
    struct drs_cursor *q = d->cursor;
    size_t at = d->json.len;
    drs_event_print(q->query, &q->header, &event, &d->json);
    size_t len = d->json.len - at;
    if (len > PAGE_BYTES && event.n > 1) {
        struct drs_event rest = event;
        d->json.len = at;
        event.n /= 2;
        rest.diffs += event.n;
        rest.n -= event.n;
        int rc = queue(d, event, true, err);
        return rc == 0 ? queue(d, rest, more, err) : rc;
    }
    d->page += more || d->page != 0;
    if (more && d->page <= q->pages) {
        d->json.len = at;
        return 0;
    }
    d->batch[d->n++] = (struct drs_outgoing){event, {NULL, len}, d->page, d->reset, more};
    if (!more) {
        d->page = q->pages = 0;
    }
    return d->n == BATCH_MAX || d->json.len >= PAGE_BYTES ? flush(d, err) : 0;
}

/* Deleted rows come first and added ones last. So a row may take the key of one that goes. */
static struct drs_event in_order(struct drs_event event, struct chassis_arena *arena)
{
    struct drs_diff *diffs = DRS_NEW(arena, struct drs_diff, event.n), *next = diffs;
    for (int rank = 0; rank < 3; rank++) {
        for (size_t i = 0; i < event.n; i++) {
            if ((event.diffs[i].after != NULL) + (event.diffs[i].before == NULL) == rank) {
                *next++ = event.diffs[i];
            }
        }
    }
    event.diffs = diffs;
    return event;
}

/* Delivers some events of one query. `d->events.n` tells how many. */
static int step(struct delivery *d, struct drs_cursor *q, struct chassis_error *err)
{
    clear_arena(d);
    d->cursor = q;
    d->events = (struct drs_events){0};
    d->reset = false;
    if (q->number == 0) {
        return 0;
    }
    int rc = q->found || d->sink->find == NULL ? 0 : d->sink->find(d->data, q, err);
    q->found = true;
    rc = rc == 0 ? replica_store_read(d->connector->consensus, read_next, d, err) : rc;
    q->header = d->events.header;
    for (size_t i = 0; rc == 0 && i < d->events.n; i++) {
        rc = queue(d, in_order(d->events.items[i], &d->arena), d->reset && i + 1 != d->events.n,
                   err);
    }
    rc = rc == 0 ? flush(d, err) : rc;
    if (rc != 0) {
        chassis_error_wrap(err, "query '%s'", q->query);
    } else if (d->deleted) {
        drs_connector_warn(d->connector, DELETED, q->query);
        *q = (struct drs_cursor){.query = q->query};
    }
    return rc;
}

static int run(struct delivery *d, struct chassis_error *err)
{
    struct drs_connector *c = d->connector;
    uint64_t saved_ms = 0;
    bool first = true;
    int rc = 0;
    while (rc == 0) {
        bool idle = true;
        for (size_t i = 0; rc == 0 && i < c->spec.n_queries; i++) {
            rc = step(d, &d->cursors[i], err);
            idle = idle && d->events.n == 0;
        }
        if (rc == 0 && (first || drs_connector_now_ms() >= saved_ms + SAVE_MS)) {
            rc = replica_store_read(c->consensus, survey, d, err);
            rc = rc == 0 ? save(d, err) : rc;
            rc = rc == 0 && d->sink->check != NULL ? d->sink->check(d->data, err) : rc;
            saved_ms = drs_connector_now_ms();
            idle = false; /* the sink may have taken a wake-up */
        }
        if (rc == 0 && first) {
            drs_connector_report(c, NULL);
            first = false;
        }
        rc = rc == 0 ? drs_connector_wait(c, -1, 0, idle ? SAVE_MS : 0) : rc;
    }
    return rc;
}

int drs_deliver(struct drs_connector *c, const struct drs_sink *sink, void *data,
                struct chassis_error *err)
{
    struct delivery d = {
        .connector = c, .sink = sink, .data = data, .on_gap = drs_property(c, "onGap")};
    struct chassis_error ignored = {0};
    snprintf(d.origin, sizeof d.origin, "%s %s %s", c->cluster_id, c->spec.kind,
             drs_property(c, "stream"));
    d.cursors = chassis_base_zalloc((c->spec.n_queries + 1) * sizeof *d.cursors);
    for (size_t i = 0; i < c->spec.n_queries; i++) {
        d.cursors[i].query = c->spec.queries[i];
    }
    chassis_arena_init(&d.arena, NULL, 0, 0);
    int rc = replica_store_read(c->consensus, survey, &d, err);
    rc = rc == 0 ? save(&d, err) : rc; /* `skip` counts from now, also if the target is away */
    rc = rc == 0 && sink->open != NULL ? sink->open(data, err) : rc;
    rc = rc == 0 ? run(&d, err) : rc;
    save(&d, &ignored);
    chassis_arena_fini(&d.arena);
    chassis_buf_fini(&d.json);
    free(d.cursors);
    return rc;
}
