/* Watch: sends the current routes, then every change. For a slow client only a cursor is kept.
 *
 *   LISTING ──all sent, SYNCED──▶ LIVE ──a change cannot be sent──▶ BEHIND
 *      ▲ │ queue full: goes on when it is not        (changes are not looked at)
 *      │ └─────────────────────────────────────────────────┐  │ room again
 *      └───────────────── RESYNC ◀─────────────────────────┴──┘
 */
#include <stdio.h>

#include "parts.h"
#include "access.h"

enum {
    ROWS_PER_BATCH = 32,  /* then yield to other work on the loop */
    PROBLEMS_UP_TO = 1000 /* routes; with more, comparing them all takes too much loop time */
};

static bool send_event(struct fuse_watch *w, ROUTING(RouteEvent__Type) type,
                       ROUTING(RouteState) * state)
{
    ROUTING(RouteEvent) event = ROUTING_INIT(ROUTE_EVENT);
    event.type = type;
    event.state = state;
    int rc = chassis_call_send(w->call, &event);
    w->full = rc != 0; /* if it was cancelled, the chassis ends it */
    return rc == 0;
}

static bool send_entry(struct fuse_watch *w, ROUTING(RouteEvent__Type) type,
                       const struct fuse_entry *entry)
{
    struct chassis_arena arena;
    unsigned with = fuse_model_n_routes(w->rpc->model) <= PROBLEMS_UP_TO ? FUSE_WITH_PROBLEMS : 0;
    chassis_arena_init(&arena, NULL, 0, 0);
    bool sent = send_event(w, type, fuse_message_state(&arena, w->call, entry, with));
    chassis_arena_fini(&arena);
    return sent;
}

/* ---- listing ---- */

struct batch {
    struct fuse_watch *watch;
    unsigned rows;
    bool more;
};

static bool list_row(const struct fuse_entry *entry, void *data)
{
    struct batch *batch = data;
    struct fuse_watch *w = batch->watch;
    if (batch->rows == ROWS_PER_BATCH ||
        (fuse_shows(w->call, entry->route) &&
         !send_entry(w, DRAFT__ROUTING__V1__ROUTE_EVENT__TYPE__ADDED, entry))) {
        batch->more = true;
        return false;
    }
    snprintf(w->cursor, sizeof w->cursor, "%s", entry->route->name);
    batch->rows++;
    return true;
}

static void list_on(struct fuse_watch *w)
{
    struct batch batch = {.watch = w};
    const struct fuse_model *model = w->rpc->model;
    if (w->only[0] == '\0') {
        fuse_model_each_route_after(model, w->cursor, list_row, &batch);
    } else if (w->cursor[0] == '\0' && fuse_model_route(model, w->only) != NULL) {
        (void)list_row(fuse_model_route(model, w->only), &batch);
    }
    if (w->full) {
        return;
    }
    if (batch.more) {
        chassis_post_after(w->rpc->loop, &w->next_batch, 0);
    } else if (send_event(w, DRAFT__ROUTING__V1__ROUTE_EVENT__TYPE__SYNCED, NULL)) {
        w->state = FUSE_WATCH_LIVE;
    }
}

static void on_next_batch(struct chassis_timer *timer)
{
    list_on(chassis_container_of(timer, struct fuse_watch, next_batch));
}

static void begin_anew(struct fuse_watch *w)
{
    if (send_event(w, DRAFT__ROUTING__V1__ROUTE_EVENT__TYPE__RESYNC, NULL)) {
        w->state = FUSE_WATCH_LISTING;
        w->cursor[0] = '\0';
        list_on(w);
    }
}

/* ---- changes ---- */

static bool is_shown(struct fuse_watch *w, const struct fuse_entry *entry)
{
    return entry != NULL && fuse_shows(w->call, entry->route);
}

static void notify(struct fuse_watch *w, const struct fuse_entry *before,
                   const struct fuse_entry *after)
{
    const char *name = after != NULL ? after->route->name : before->route->name;
    bool listed_later = w->state == FUSE_WATCH_LISTING && strcmp(name, w->cursor) > 0;
    if (w->state == FUSE_WATCH_BEHIND || listed_later ||
        (w->only[0] != '\0' && strcmp(w->only, name) != 0)) {
        return;
    }
    /* For a caller that may read only some hosts, a route that moves appears or disappears. */
    bool was_shown = is_shown(w, before), shown = is_shown(w, after);
    if (!was_shown && !shown) {
        return;
    }
    bool sent;
    if (w->full) {
        sent = false;
    } else if (shown) {
        sent = send_entry(w,
                          was_shown ? DRAFT__ROUTING__V1__ROUTE_EVENT__TYPE__CHANGED
                                    : DRAFT__ROUTING__V1__ROUTE_EVENT__TYPE__ADDED,
                          after);
    } else {
        ROUTING(RouteState) state = ROUTING_INIT(ROUTE_STATE);
        NET(Route) route = NET_INIT(ROUTE);
        route.name = (char *)(uintptr_t)name;
        state.route = &route;
        state.version = fuse_model_revision(w->rpc->model);
        sent = send_event(w, DRAFT__ROUTING__V1__ROUTE_EVENT__TYPE__DELETED, &state);
    }
    if (!sent) {
        w->state = FUSE_WATCH_BEHIND;
        chassis_cancel(w->rpc->loop, &w->next_batch);
    }
}

static void notify_all(struct fuse_rpc *rpc, const struct fuse_entry *before,
                       const struct fuse_entry *after)
{
    chassis_list_foreach (it, &rpc->watches) {
        notify(chassis_list_entry(it, struct fuse_watch, link), before, after);
    }
}

void fuse_watches_changed(struct fuse_rpc *rpc, const struct fuse_change *change)
{
    if (change->before != NULL || change->after != NULL) {
        notify_all(rpc, change->before, change->after);
    }
}

void fuse_rpc_quarantined(struct fuse_rpc *rpc, const char *route)
{
    const struct fuse_entry *entry = fuse_model_route(rpc->model, route);
    if (entry != NULL) {
        notify_all(rpc, entry, entry);
    }
}

/* ---- the call ---- */

static void on_writable(struct chassis_call *call, void *data)
{
    struct fuse_watch *w = data;
    if (!w->full) {
        return;
    }
    w->full = false;
    if (w->state == FUSE_WATCH_BEHIND) {
        begin_anew(w);
    } else if (w->state == FUSE_WATCH_LISTING) {
        list_on(w);
    }
}

static void on_end(struct chassis_call *call, void *data)
{
    struct fuse_watch *w = data;
    chassis_list_remove(&w->link);
    chassis_cancel(w->rpc->loop, &w->next_batch);
}

void fuse_rpc_watch(struct chassis_call *call, const ROUTING(WatchRequest) * req)
{
    struct fuse_rpc *rpc =
        req->name[0] != '\0' ? fuse_rpc_begin_named(call, req->name) : fuse_rpc_begin(call);
    if (rpc == NULL || !fuse_may_list(call)) {
        return;
    }
    struct fuse_watch *w = chassis_call_state(call);
    w->call = call;
    w->rpc = rpc;
    w->only = req->name;
    w->next_batch.run = on_next_batch;
    chassis_list_append(&rpc->watches, &w->link);
    chassis_call_on_writable(call, on_writable, w);
    chassis_call_on_end(call, on_end, w);
    list_on(w);
}
