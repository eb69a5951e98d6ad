/* The source Query: each row of a result is a node, with its signature as id.
 *
 * The offset is the sequence of the last whole event. One of which a part is stored is read again
 * from its beginning: its queries hold their events meanwhile, and a row can be set twice.
 */
#include <inttypes.h>
#include <stdio.h>

#include "drasi/connectors/sources/watermark.h"
#include "drasi/machine/delays.h"
#include "replica/store.h"

enum { PAGE_ROWS = 1000, EVENTS_MAX = 1000, LOOK_MS = 1000, POLL_MS = 20 };

struct source {
    struct drs_feed feed;
    struct drs_connector *connector;
    const char *name, *label;
    uint64_t number;      /* of the query */
    size_t next;          /* where a large event goes on */
    int64_t watermark_ms; /* the newest that it has stored */

    /* Of one look at the store. */
    struct chassis_arena arena;
    bool ready, needs_load;
    struct chassis_error staleness;
    struct drs_events events;
    struct drs_page *pages;
    size_t n_pages;
    bool requested;             /* timers wait for a watermark */
    uint64_t sequence;          /* of the newest event */
    int64_t query_watermark_ms; /* behind that event; only if `requested` */
};

static int read_query(struct source *s, struct chassis_txn *txn, struct drs_resource *ret_query,
                      struct chassis_error *err)
{
    return drs_read_resource(txn, DRS_KIND_QUERY, chassis_view_str(s->name), &s->arena, ret_query,
                             err);
}

static int find_number(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct source *s = data;
    struct drs_resource query = {0};
    int rc = read_query(s, txn, &query, err);
    s->number = query.number;
    return rc;
}

/* So the queries of this source warn as the one that it reads does. */
static void find_staleness(struct source *s, struct chassis_txn *txn,
                           const struct drs_resource *query)
{
    const struct drs_subscription *subscriptions = query->spec.subscriptions.items;
    struct chassis_error ignored = {0};
    s->staleness.code = 0;
    for (size_t i = 0; i < query->spec.subscriptions.n; i++) {
        struct drs_resource source;
        if (drs_read_resource(txn, DRS_KIND_SOURCE, subscriptions[i].source, &s->arena, &source,
                              &ignored) == 0 &&
            source.state == DRS_STATE_FAILING) {
            chassis_error_set(&s->staleness, CHASSIS_UNAVAILABLE,
                              "query '%s' reads the source '%.*s', which is failing", s->name,
                              CHASSIS_VIEW_ARG(source.spec.name));
        }
    }
    if (query->state == DRS_STATE_TERMINAL_ERROR) {
        chassis_error_set(&s->staleness, CHASSIS_FAILED_PRECONDITION,
                          "query '%s' is in the state TerminalError", s->name);
    }
}

/* In one transaction, so that they are the rows of one sequence. */
static int read_rows(struct source *s, struct chassis_txn *txn, struct chassis_error *err)
{
    struct drs_page page = {0};
    int rc;
    do {
        rc = drs_read_rows(txn, s->number, page.next, PAGE_ROWS, &s->arena, &page, err);
        s->pages = drs_grow(&s->arena, s->pages, s->n_pages, sizeof page);
        s->pages[s->n_pages++] = page;
    } while (rc == 0 && page.next.len != 0);
    return rc;
}

static int read_watermark(struct source *s, struct chassis_txn *txn,
                          const struct drs_resource *query, struct chassis_error *err)
{
    struct drs_source_progress own = {0};
    int rc = drs_read_source(txn, s->connector->spec.id, &s->arena, &own, err);
    s->watermark_ms = own.watermark_ms;
    s->requested = own.requested_ms > own.watermark_ms;
    if (rc != 0 || !s->requested) {
        return rc;
    }
    struct drs_outage outage; /* senders that are late for the query are late for its readers */
    CHASSIS_TRY(drs_read_query_outage(txn, query, &s->arena, &outage, err));
    s->feed.resumed_ms = outage.resumed_ms;
    s->feed.grace_ms = (uint32_t)(outage.grace_end_ms - outage.resumed_ms);
    return drs_read_query_watermark(txn, query, drs_watermark_now_ms(s->connector), &s->arena,
                                    &s->query_watermark_ms, err);
}

static int look(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct source *s = data;
    struct drs_resource query;
    struct drs_query_progress progress;
    int rc = read_query(s, txn, &query, err);
    rc = rc == 0 ? drs_read_query(txn, s->number, &progress, err) : rc;
    if (rc != 0 || (rc = read_watermark(s, txn, &query, err)) != 0) {
        return rc;
    }
    s->sequence = progress.sequence;
    find_staleness(s, txn, &query);
    s->ready = progress.ready;
    s->needs_load = !s->feed.loaded || s->feed.read.offset < progress.floor;
    if (!s->ready || s->needs_load) {
        return s->ready ? read_rows(s, txn, err) : 0;
    }
    return s->feed.read.offset >= progress.sequence
               ? 0
               : drs_read_event_pages(txn, s->number, s->feed.read.offset, s->next, EVENTS_MAX,
                                      &s->arena, &s->events, err);
}

static int add_diffs(struct source *s, const struct drs_header *header,
                     const struct drs_event *event, struct chassis_error *err)
{
    struct drs_entry *entries = DRS_NEW(&s->arena, struct drs_entry, header->n);
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < event->n; i++) {
        const struct drs_diff *diff = &event->diffs[i];
        char id[24];
        snprintf(id, sizeof id, "%" PRIu64, diff->signature);
        struct drs_feed_change change = {.op = diff->after != NULL ? DRS_INSERT : DRS_DELETE,
                                         .label = s->label,
                                         .id = chassis_view_str(id),
                                         .time_ns = event->time_ms < INT64_MAX / 1000000 &&
                                                            event->time_ms > 0
                                                        ? event->time_ms * 1000000
                                                        : 0};
        if (diff->after != NULL) {
            for (size_t k = 0; k < header->n; k++) {
                entries[k] = (struct drs_entry){header->names[k], diff->after[k]};
            }
            change.properties = drs_map_make(entries, header->n);
        }
        rc = drs_feed_add(&s->feed, &change, err);
    }
    return rc;
}

static int load(struct source *s, struct chassis_error *err)
{
    if (s->next != 0) { /* the feed still has a part of it */
        return chassis_error_set(err, CHASSIS_ABORTED,
                                 "an event left the outbox while it was read");
    }
    int rc = drs_feed_begin_load(&s->feed, err);
    s->feed.read.offset = s->pages[0].sequence;
    for (size_t i = 0; rc == 0 && i < s->n_pages; i++) {
        const struct drs_page *page = &s->pages[i];
        rc = add_diffs(s, &page->header, &(struct drs_event){.diffs = page->rows, .n = page->n},
                       err);
    }
    return rc == 0 ? drs_feed_end_load(&s->feed, err) : rc;
}

static int take_events(struct source *s, struct chassis_error *err)
{
    int rc = 0;
    s->next = s->events.next;
    for (size_t i = 0; rc == 0 && i < s->events.n; i++) {
        rc = add_diffs(s, &s->events.header, &s->events.items[i], err);
        if (i + 1 < s->events.n || s->next == 0) {
            s->feed.read.offset = s->events.items[i].sequence;
            drs_feed_end_set(&s->feed);
        }
    }
    if (rc == 0 && s->requested && s->query_watermark_ms > s->watermark_ms &&
        s->feed.read.offset >= s->sequence) {
        return drs_feed_commit_watermark(&s->feed, s->query_watermark_ms, err);
    }
    return rc == 0 ? drs_feed_commit(&s->feed, s->feed.read.offset != s->feed.committed.offset, err)
                   : rc;
}

static int step(struct source *s, struct chassis_error *err)
{
    chassis_arena_fini(&s->arena);
    chassis_arena_init(&s->arena, NULL, 0, 0);
    s->events = (struct drs_events){0};
    s->pages = NULL;
    s->n_pages = 0;
    int rc = replica_store_read(s->connector->consensus, look, s, err);
    if (rc == 0 && s->ready) {
        rc = s->needs_load ? load(s, err) : take_events(s, err);
    }
    if (rc != 0) {
        return rc;
    }
    if (s->ready || s->staleness.code != 0) {
        drs_connector_report(s->connector, s->staleness.code != 0 ? &s->staleness : NULL);
    } else {
        drs_connector_report_start(s->connector);
    }
    int wait_ms = s->requested && s->staleness.code == 0 ? POLL_MS : LOOK_MS;
    return s->n_pages + s->events.n != 0 ? 0 : drs_connector_wait(s->connector, -1, 0, wait_ms);
}

int drs_query_source(struct drs_connector *c, struct chassis_error *err)
{
    struct source s = {.feed.mirrors = true,
                       .connector = c,
                       .name = drs_property(c, "query"),
                       .label = drs_property(c, "label")};
    chassis_arena_init(&s.arena, NULL, 0, 0);
    int rc = replica_store_read(c->consensus, find_number, &s, err);
    if (rc == 0) {
        pthread_mutex_lock(&c->mutex);
        c->query_numbers[0] = s.number;
        pthread_mutex_unlock(&c->mutex);
        rc = drs_feed_open(
            &s.feed, c, chassis_arena_printf(&s.arena, "%" PRIu64 " %s", s.number, s.label), err);
    }
    while (rc == 0) {
        rc = step(&s, err);
    }
    drs_feed_close(&s.feed);
    chassis_arena_fini(&s.arena);
    return rc;
}
