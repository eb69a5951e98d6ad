/* Streams of rows and events.
 *
 * A watcher is only a position in the store. Each step reads what follows in a short transaction and
 * sends it. If the client has no room, the position stays, so a slow client costs only its send queue.
 *
 *     pages of rows ──▶ events since the first page ──▶ the query is deleted
 *           ▲                 │
 *           ╰──── HTTP: the next event has left the outbox
 */
#include <inttypes.h>
#include <stdio.h>

#include "base/hex.h"
#include "drasi/rpc/request.h"
#include "http/protocols/connect.h"

enum {
    BATCH_EVENTS = 256,
    BATCH_BYTES = 128 << 10,
    TOKEN_SIZE = 2 * CHASSIS_STORE_KEY_MAX + 2,
    SHARED_BATCHES = 16,
    RENEW_S = DRS_TRY_LIFE_S / 3,
};

struct position {
    uint64_t after;         /* the events behind this sequence follow */
    size_t offset;          /* within the first of them, if that comes in pages */
    bool paging;            /* but rows come first */
    bool reset;             /* the client has to forget its rows before them */
    char token[TOKEN_SIZE]; /* of the next page */
};

struct watcher {
    uint64_t query;
    struct position at;
    char cluster_id[33];
    const char *given_cluster_id; /* where its first sequence came from; "" = here */
    bool sent, blocked;
    bool joins; /* so its warnings are looked at every second */
    unsigned seconds;
    uint64_t checked; /* the agenda's `resources` at the last check of the access rules */
    bool checked_strictly;
    struct chassis_buf warnings; /* as last sent */
};

struct step {
    struct drs_request *r;
    struct chassis_arena arena;
    struct chassis_buf out;
    struct position next;
    struct drs_warnings warnings; /* go with the next event in JSON */
    bool more;                    /* the store has further rows or events */
};

/* Watchers at the same position share what the first of them has encoded. Only the loop uses this. */
static struct shared_batch {
    uint64_t generation, query, after, last;
    enum drs_format format;
    bool more;
    struct chassis_buf bytes;
} shared[SHARED_BATCHES];

/* ---- encoding ---- */

static void begin_line(struct step *s)
{
    enum drs_format format = s->r->format;
    chassis_buf_append_str(&s->out, format == DRS_EVENT_STREAM ? "data: "
                                    : format == DRS_JSON       ? ","
                                                               : "");
}

/* A browser that comes back after an event that is not `resumable` gets all rows again. */
static void add_event(struct step *s, const struct drs_header *header,
                      const struct drs_event *event, bool resumable)
{
    if (s->r->format == DRS_PROTOBUF) {
        DQ(WatchResponse) response = DQ_INIT(WATCH_RESPONSE);
        DQ(Event) *message = drs_event_message(s->r->name, header, event, &s->arena);
        message->more = !resumable && event->signal == DRS_SIGNAL_NONE;
        response.events = &message;
        response.n_events = 1;
        chassis_encode(&response, &s->out);
        return;
    }
    begin_line(s);
    drs_event_print(s->r->name, header, event, &s->out);
    if (!resumable && event->signal == DRS_SIGNAL_NONE) {
        s->out.len--;
        chassis_buf_append_str(&s->out, ",\"more\":true}");
    }
    if (s->warnings.n != 0) {
        s->out.data[s->out.len - 1] = ',';
        drs_warnings_print(s->warnings, &s->out);
        chassis_buf_append_byte(&s->out, '}');
        s->warnings.n = 0;
    }
    chassis_buf_append_byte(&s->out, '\n');
    if (s->r->format == DRS_EVENT_STREAM && resumable) {
        const struct watcher *w = s->r->data;
        chassis_buf_printf(&s->out, "id: %" PRIu64 "@%s\n\n", event->sequence, w->cluster_id);
    } else if (s->r->format == DRS_EVENT_STREAM) {
        chassis_buf_append_str(&s->out, "id: reset\n\n");
    }
}

static void add_signal(struct step *s, enum drs_signal signal, uint64_t sequence)
{
    struct drs_event event = {.sequence = sequence, .time_ms = drs_wall_ms(), .signal = signal};
    add_event(s, NULL, &event, signal == DRS_SIGNAL_BOOTSTRAP_COMPLETED);
}

/* ---- reading ---- */

static int fail_if_stopped(struct step *s, struct chassis_txn *txn, struct chassis_error *err)
{
    struct drs_resource query;
    int rc = drs_read_resource(txn, DRS_KIND_QUERY, chassis_view_str(s->r->name), &s->arena, &query,
                               err);
    if (rc == 0 && query.state == DRS_STATE_TERMINAL_ERROR) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "the query has stopped: %.*s",
                                 CHASSIS_VIEW_ARG(query.error));
    }
    return rc;
}

static int find_warnings(struct step *s, struct chassis_txn *txn, struct drs_warnings *ret_warnings,
                         struct chassis_error *err)
{
    struct drs_warnings warnings = {0};
    struct drs_resource query;
    DQ(Status) * status;
    int rc = drs_read_resource(txn, DRS_KIND_QUERY, chassis_view_str(s->r->name), &s->arena, &query,
                               err);
    if (rc == 0 && query.state != DRS_STATE_RUNNING && query.state != DRS_STATE_BOOTSTRAPPING &&
        query.error.len != 0) {
        drs_warn(&warnings, &s->arena, chassis_view_str("the query does not run: see its status"));
    }
    rc = rc == 0 ? drs_status_read(txn, &query, drs_node_time_ms(s->r->node), warnings, &s->arena,
                                   &status, err)
                 : rc;
    if (rc == 0) {
        *ret_warnings = (struct drs_warnings){status->warnings, status->n_warnings};
    }
    return rc;
}

static void encode_warnings(struct drs_warnings warnings, struct chassis_buf *out)
{
    DQ(WatchResponse) response = DQ_INIT(WATCH_RESPONSE);
    response.warnings = warnings.items;
    response.n_warnings = warnings.n;
    chassis_encode(&response, out);
}

static int read_rows(struct step *s, struct chassis_txn *txn, struct chassis_error *err)
{
    struct watcher *w = s->r->data;
    struct chassis_view token = chassis_view_str(s->next.token);
    struct drs_page page;
    int rc =
        s->r->format == DRS_PROTOBUF
            ? drs_rows_encode(txn, w->query, token, DRS_PAGE_ROWS, &s->arena, &page, &s->out, err)
            : drs_read_rows(txn, w->query, token, DRS_PAGE_ROWS, &s->arena, &page, err);
    if (rc != 0 || !page.ready) {
        return rc != 0 ? rc : fail_if_stopped(s, txn, err);
    }
    bool first = token.len == 0, last = page.next.len == 0;
    snprintf(s->next.token, TOKEN_SIZE, "%.*s", CHASSIS_VIEW_ARG(page.next));
    s->next.after = first ? page.sequence : s->next.after;
    s->next.paging = !last;
    s->more = true;
    /* A try has no status to look at, and may end with its first rows. */
    struct drs_warnings warnings = {0};
    rc = first && s->r->specs.temporary ? find_warnings(s, txn, &warnings, err) : 0;
    if (rc != 0) {
        return rc;
    }
    if (s->r->format == DRS_PROTOBUF) {
        encode_warnings(warnings, &s->out);
        DQ(WatchResponse) response = DQ_INIT(WATCH_RESPONSE);
        response.complete = last;
        response.sequence = last ? s->next.after : 0;
        response.cluster_id = last ? w->cluster_id : response.cluster_id;
        response.n_columns = last ? page.header.n : 0;
        response.columns = drs_header_names(&page.header, &s->arena);
        chassis_encode(&response, &s->out);
        return 0;
    }
    struct drs_event event = {
        .sequence = s->next.after, .time_ms = drs_wall_ms(), .diffs = page.rows, .n = page.n};
    if (first && s->next.reset) {
        add_signal(s, DRS_SIGNAL_BOOTSTRAP_STARTED, event.sequence);
    }
    s->warnings = warnings;
    add_event(s, &page.header, &event, last);
    if (last && s->next.reset) {
        add_signal(s, DRS_SIGNAL_BOOTSTRAP_COMPLETED, event.sequence);
    }
    return 0;
}

static int read_events(struct step *s, struct chassis_txn *txn, struct chassis_error *err)
{
    const struct watcher *w = s->r->data;
    struct drs_events events;
    int rc = drs_read_event_pages(txn, w->query, w->at.after, w->at.offset, BATCH_EVENTS, &s->arena,
                                  &events, err);
    if (rc == CHASSIS_OUT_OF_RANGE && s->r->format != DRS_PROTOBUF) {
        s->next = (struct position){.paging = true, .reset = true};
        return read_rows(s, txn, err);
    }
    for (size_t i = 0; rc == 0 && i < events.n && s->out.len < BATCH_BYTES; i++) {
        s->next.offset = i + 1 == events.n ? events.next : 0;
        add_event(s, &events.header, &events.items[i], s->next.offset == 0);
        s->next.after += s->next.offset == 0;
        s->more = s->next.after < events.sequence || events.items[i].signal == DRS_SIGNAL_STOPPED;
    }
    /* A stored query may be built anew, so its watchers stay. */
    return rc == 0 && events.n == 0 && s->r->specs.temporary ? fail_if_stopped(s, txn, err) : rc;
}

static int read_next(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct step *s = data;
    return s->next.paging ? read_rows(s, txn, err) : read_events(s, txn, err);
}

static int read_shared(struct step *s, struct chassis_error *err)
{
    const struct drs_request *r = s->r;
    const struct watcher *w = r->data;
    struct shared_batch *b = &shared[(w->query * 5 + r->format + w->at.after) % SHARED_BATCHES];
    bool between_events = !w->at.paging && w->at.offset == 0;
    if (between_events && b->generation == r->node->generation && b->query == w->query &&
        b->after == w->at.after && b->format == r->format) {
        chassis_buf_append_view(&s->out, chassis_buf_view(&b->bytes));
        s->next.after = b->last;
        s->more = b->more;
        return 0;
    }
    s->next.reset = s->next.reset && s->next.paging;
    int rc = replica_store_read(r->node->replica.consensus, read_next, s, err);
    bool events_only = rc == 0 && between_events && !s->next.reset && s->next.offset == 0;
    if (events_only && s->out.len != 0 && s->out.len < 2 * BATCH_BYTES &&
        atomic_load(&r->node->watchers) > 1) {
        *b = (struct shared_batch){r->node->generation, w->query, w->at.after, s->next.after,
                                   r->format,           s->more,  b->bytes};
        chassis_buf_clear(&b->bytes);
        chassis_buf_append_view(&b->bytes, chassis_buf_view(&s->out));
    }
    return rc;
}

/* ---- sending ---- */

static void step_init(struct step *s, struct drs_request *r)
{
    *s = (struct step){.r = r, .next = ((struct watcher *)r->data)->at};
    chassis_arena_init(&s->arena, NULL, 0, 0);
}

static void step_fini(struct step *s)
{
    chassis_arena_fini(&s->arena);
    chassis_buf_fini(&s->out);
}

/* After reading and before sending: a source of the query may have been given other inputs, or
 * have found Blueprint's changes in its stream. Or the rules may have become strict. */
static int check_again(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct step *s = data;
    struct watcher *w = s->r->data;
    struct drs_agenda agenda;
    struct drs_resource query;
    bool strict = drs_needs_source_rights(&s->r->caller);
    int rc = drs_read_agenda(txn, &agenda, err);
    if (rc != 0 ||
        (agenda.resources == w->checked && strict == w->checked_strictly && !s->r->reads_streams)) {
        return rc;
    }
    rc = drs_read_resource(txn, DRS_KIND_QUERY, chassis_view_str(s->r->name), &s->arena, &query,
                           err);
    rc = rc == 0 ? drs_rules_check(s->r, txn, &query.spec, err) : rc;
    if (rc == 0) {
        w->checked = agenda.resources;
        w->checked_strictly = strict;
    }
    return rc;
}

static int may_send(struct step *s, struct chassis_error *err)
{
    int rc =
        s->r->guarded ? replica_store_read(s->r->node->replica.consensus, check_again, s, err) : 0;
    if (rc != 0) {
        chassis_buf_clear(&s->out);
    }
    return rc;
}

/* False if the client has no room, or is gone. */
static bool send_out(struct step *s)
{
    struct watcher *w = s->r->data;
    if (s->out.len == 0) {
        return true;
    }
    if (s->r->format == DRS_JSON && !w->sent) {
        s->out.data[0] = '[';
    }
    w->blocked = chassis_call_send_bytes(s->r->call, chassis_buf_view(&s->out)) != 0;
    w->sent = w->sent || !w->blocked;
    return !w->blocked;
}

static bool send_last(struct step *s)
{
    chassis_buf_append_str(&s->out, s->r->format == DRS_JSON ? "]\n" : "");
    bool sent = send_out(s);
    if (sent) {
        chassis_call_finish(s->r->call);
    }
    return sent;
}

/* HTTP has sent its status, so the last line tells the error. */
static void fail(struct step *s, struct chassis_error *err)
{
    if (s->r->format != DRS_PROTOBUF) {
        chassis_buf_clear(&s->out);
        begin_line(s);
        chassis_buf_printf(
            &s->out, "{\"kind\":\"error\",\"code\":\"%s\",\"message\":", connect_code(err->code));
        connect_json_string(chassis_error_text(err), &s->out);
        chassis_buf_append_str(&s->out, s->r->format == DRS_EVENT_STREAM ? "}\n\n" : "}\n");
    }
    if (s->r->format == DRS_PROTOBUF || !send_last(s)) {
        chassis_call_fail_error(s->r->call, err);
    }
}

static void run(struct drs_listener *listener)
{
    struct drs_request *r = chassis_container_of(listener, struct drs_request, listener);
    struct watcher *w = r->data;
    struct chassis_error err = {0};
    struct step s;
    step_init(&s, r);
    err.code = read_shared(&s, &err);
    err.code = err.code == 0 ? may_send(&s, &err) : err.code;
    if (err.code == CHASSIS_NOT_FOUND) {
        add_signal(&s, DRS_SIGNAL_DELETED, w->at.after + 1);
        send_last(&s);
    } else if (err.code != 0) {
        fail(&s, &err);
    } else if (send_out(&s)) {
        w->at = s.next;
        (s.more ? drs_node_schedule : drs_node_listen)(r->node, listener);
    }
    step_fini(&s);
}

static void on_writable(struct chassis_call *call, void *data)
{
    struct drs_request *r = data;
    ((struct watcher *)r->data)->blocked = false;
    drs_node_schedule(r->node, &r->listener);
}

/* ---- every second ---- */

static int read_warnings(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct step *s = data;
    struct drs_warnings warnings;
    int rc = find_warnings(s, txn, &warnings, err);
    if (rc == 0) {
        encode_warnings(warnings, &s->out);
    }
    return rc;
}

static void send_warnings(struct step *s)
{
    struct watcher *w = s->r->data;
    struct chassis_error err = {0};
    if (replica_store_read(s->r->node->replica.consensus, read_warnings, s, &err) == 0 &&
        may_send(s, &err) == 0 &&
        !chassis_view_eq(chassis_buf_view(&s->out), chassis_buf_view(&w->warnings)) &&
        send_out(s)) {
        chassis_buf_fini(&w->warnings);
        w->warnings = chassis_buf_move(&s->out);
    }
}

static int may_go_on(struct drs_request *r, struct chassis_error *err)
{
    if (drs_node_cut_off(r->node)) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                 "this node has no leader: go on at another one");
    }
    return drs_authorize(&r->caller, r->specs.temporary ? DRS_MAY_MANAGE : DRS_MAY_READ, r->name,
                         err);
}

static void every_second(struct chassis_timer *timer)
{
    struct drs_request *r = chassis_container_of(timer, struct drs_request, timer);
    struct watcher *w = r->data;
    struct chassis_error err = {0};
    struct step s;
    bool renew = ++w->seconds % RENEW_S == 0;
    step_init(&s, r);
    chassis_post_after(r->node->replica.loop, timer, CHASSIS_NS_PER_S);
    if (renew && r->specs.temporary) {
        drs_node_propose(r->node, &drs_apply_layout,
                         &(struct drs_apply){.specs = {r->specs.items, 1}});
    }
    if (may_go_on(r, &err) != 0) {
        fail(&s, &err);
    } else if (r->format == DRS_PROTOBUF && !w->blocked &&
               (w->joins || r->specs.temporary || w->seconds == 1 || renew)) {
        send_warnings(&s);
    } else if (r->format == DRS_EVENT_STREAM && !w->blocked && renew) {
        chassis_buf_append_str(&s.out, ":\n\n"); /* proxies close a silent connection */
        send_out(&s);
    }
    step_fini(&s);
}

/* ---- beginning and end ---- */

static int read_start(struct drs_request *r, struct chassis_txn *txn, struct chassis_error *err)
{
    struct watcher *w = r->data;
    struct drs_query_progress progress;
    struct drs_resource query;
    int rc =
        drs_read_resource(txn, DRS_KIND_QUERY, chassis_view_str(r->name), &r->arena, &query, err);
    rc = rc == 0 ? drs_rules_check(r, txn, &query.spec, err) : rc;
    rc = rc == 0 ? drs_read_query(txn, query.number, &progress, err) : rc;
    if (rc != 0) {
        return rc;
    }
    w->query = query.number;
    w->joins = query.spec.joins.n != 0;
    struct chassis_consensus_status status;
    chassis_consensus_status(r->node->replica.consensus, &status);
    hex_encode(status.cluster_id, sizeof status.cluster_id, w->cluster_id);
    bool foreign =
        w->given_cluster_id[0] != '\0' && strcmp(w->given_cluster_id, w->cluster_id) != 0;
    if (w->at.paging || (!foreign && w->at.after <= progress.sequence)) {
        return 0;
    }
    if (r->format != DRS_PROTOBUF) {
        w->at = (struct position){.paging = true, .reset = true};
        return 0;
    }
    if (foreign) {
        return chassis_error_set(err, CHASSIS_OUT_OF_RANGE,
                                 "the sequence is of another cluster, or from before a restore: "
                                 "watch query '%s' from its rows",
                                 r->name);
    }
    return chassis_error_set(err, r->stale ? CHASSIS_UNAVAILABLE : CHASSIS_OUT_OF_RANGE,
                             "query '%s' is only at sequence %" PRIu64 ": watch it from its rows",
                             r->name, progress.sequence);
}

static void begin(struct drs_request *r)
{
    static const char *const types[] = {[DRS_JSON] = "application/json",
                                        [DRS_NDJSON] = "application/x-ndjson",
                                        [DRS_EVENT_STREAM] = "text/event-stream"};
    if (r->format == DRS_PROTOBUF) {
        chassis_call_send_headers(r->call);
    } else {
        const struct watcher *w = r->data;
        chassis_call_set_header(r->call, "drasi-cluster-id", chassis_view_str(w->cluster_id));
        chassis_call_set_header(r->call, "cache-control", chassis_view_str("no-store"));
        chassis_call_set_header(r->call, "x-accel-buffering", chassis_view_str("no"));
        chassis_http_begin(r->call, 200, types[r->format]);
    }
    r->listener.run = run;
    r->timer.run = every_second;
    chassis_call_on_writable(r->call, on_writable, r);
    drs_node_schedule(r->node, &r->listener);
    every_second(&r->timer);
}

static void stop(struct drs_request *r)
{
    struct watcher *w = r->data;
    chassis_buf_fini(&w->warnings);
    if (atomic_fetch_sub(&r->node->watchers, 1) == 1) {
        for (size_t i = 0; i < SHARED_BATCHES; i++) {
            chassis_buf_fini(&shared[i].bytes);
            shared[i].query = 0;
        }
    }
    if (r->specs.temporary) {
        struct drs_delete command = {
            .kind = DRS_KIND_QUERY, .name = chassis_view_str(r->name), .force = true};
        drs_node_propose(r->node, &drs_delete_layout, &command);
    }
}

static void find_query(struct drs_request *r)
{
    r->read = read_start;
    drs_request_read(r, begin);
}

static void create_query(struct drs_request *r)
{
    drs_request_apply(r, false, find_query);
}

static void start(struct drs_request *r)
{
    atomic_fetch_add(&r->node->watchers, 1);
    r->stop = stop;
    if (r->specs.temporary) {
        r->read = drs_subscribe_all;
        drs_request_read(r, create_query);
    } else {
        find_query(r);
    }
}

int drs_prepare_watch(struct drs_request *r, const uint64_t *after, const char *cluster_id,
                      struct chassis_error *err)
{
    struct watcher *w = r->data = chassis_arena_zalloc(&r->arena, sizeof *w);
    w->given_cluster_id = cluster_id != NULL ? cluster_id : "";
    w->at.paging = after == NULL;
    w->at.after = after != NULL ? *after : 0;
    r->start = start;
    return drs_request_admit(r, r->specs.temporary ? DRS_MAY_MANAGE : DRS_MAY_READ, err);
}
