/* Reading routes: lists, one route, its versions. */
#include <chassis/message.h>
#include <stdlib.h>

#include "diff.h"
#include "../record.h"
#include "parts.h"
#include "access.h"

/* ---- ListRoutes: the bytes of the routes, one after the other ---- */

struct list {
    struct chassis_call *call;
    struct chassis_buf out;
    uint32_t limit, n;
    const char *last;
    bool more;
};

static bool add_route(const struct fuse_entry *entry, void *data)
{
    struct list *list = data;
    struct chassis_view encoded = entry->route->encoded;
    enum { ROUTES = 1 }; /* of ListRoutesResponse */
    if (!fuse_shows(list->call, entry->route)) {
        return true;
    }
    if ((list->limit != 0 && list->n == list->limit) ||
        (list->n != 0 && list->out.len + encoded.len > FUSE_ANSWER_MAX)) {
        list->more = true;
        return false;
    }
    wire_append_bytes(&list->out, ROUTES, encoded);
    list->last = entry->route->name;
    list->n++;
    return true;
}

void fuse_rpc_list_routes(struct chassis_call *call, const NET(ListRoutesRequest) * req)
{
    struct fuse_rpc *rpc = fuse_rpc_begin(call);
    if (rpc == NULL || !fuse_may_list(call)) {
        return;
    }
    enum { NEXT_PAGE_TOKEN = 100 };
    struct list list = {.call = call, .limit = req->limit};
    fuse_model_each_route_after(rpc->model, req->page_token, add_route, &list);
    if (list.more && req->limit == 0) {
        chassis_buf_fini(&list.out);
        chassis_call_fail(call, CHASSIS_RESOURCE_EXHAUSTED,
                          "%u routes take more than %d bytes, the limit of an answer: ask with "
                          "limit, then go on with next_page_token",
                          fuse_model_n_routes(rpc->model), FUSE_ANSWER_MAX);
        return;
    }
    if (list.more) {
        wire_append_bytes(&list.out, NEXT_PAGE_TOKEN, chassis_view_str(list.last));
    }
    chassis_call_reply_bytes(call, chassis_buf_view(&list.out));
    chassis_buf_fini(&list.out);
}

/* ---- GetRoute ---- */

/* If Blueprint is unreachable, answers from the model without the stored versions. */
static void on_got(int code, const struct chassis_error *err,
                   const struct fuse_stored_version *versions, unsigned n, void *data)
{
    struct chassis_call *call = data;
    struct fuse_rpc *rpc = chassis_call_data(call);
    const ROUTING(GetRouteRequest) *req = chassis_call_request(call);
    const struct fuse_entry *entry = fuse_model_route(rpc->model, req->name);
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    if (entry == NULL) {
        chassis_call_fail(call, CHASSIS_NOT_FOUND, "there is no route '%.160s'", req->name);
        return;
    }
    bool is_own = fuse_declares_only(call, entry->route) || fuse_exposes_version(call, versions, n);
    if (!is_own && !fuse_may_read(call, entry->route->host)) {
        return;
    }
    unsigned with = FUSE_WITH_TARGETS | (req->without_problems ? 0 : FUSE_WITH_PROBLEMS);
    ROUTING(RouteState) *state = fuse_message_state(arena, call, entry, with);
    fuse_hide_instances(call, entry->route, state->targets, state->n_targets);
    fuse_hide_auth_instances(call, entry->route, state->authorization_server);
    struct fuse_record record = {.actor = chassis_view_str(entry->actor)};
    unsigned i = fuse_version_index(versions, n, entry->version);
    if (code == 0 && i < n) {
        /* The version names the caller. The route's own record only names the writing Fuse. */
        (void)fuse_record_decode(versions[i].encoded, &record, NULL);
    }
    state->actor = chassis_arena_strndup(arena, record.actor.data, record.actor.len);
    routing_get_route_reply(call, state);
}

void fuse_rpc_get_route(struct chassis_call *call, const ROUTING(GetRouteRequest) * req)
{
    struct fuse_rpc *rpc = fuse_rpc_begin(call);
    if (rpc == NULL) {
        return;
    }
    if (fuse_model_route(rpc->model, req->name) == NULL) {
        chassis_call_fail(call, CHASSIS_NOT_FOUND, "there is no route '%.160s'", req->name);
        return;
    }
    rpc->store->ops->versions(rpc->store, req->name, on_got, call);
}

/* ---- History and Diff ---- */

static bool versions_failed(struct chassis_call *call, int code, const struct chassis_error *err,
                            const struct fuse_stored_version *versions, unsigned n,
                            const char *name)
{
    if (code != 0) {
        chassis_call_fail_error(call, err);
    } else if (n == 0) {
        chassis_call_fail(call, CHASSIS_NOT_FOUND, "there is no route '%s', and no version of one",
                          name);
    }
    for (unsigned i = 0; code == 0 && i < n; i++) {
        if (!fuse_may_use_version(call, &versions[i], fuse_may_read)) {
            return true;
        }
    }
    return code != 0 || n == 0;
}

static ROUTING(RouteVersion) * version_message(struct chassis_call *call,
                                               const struct fuse_stored_version *stored,
                                               struct chassis_arena *arena)
{
    struct fuse_rpc *rpc = chassis_call_data(call);
    ROUTING(RouteVersion) * message;
    struct chassis_error err = {0};
    if (draft__routing__v1__route_version__decode(stored->encoded, arena, &message, &err) != 0) {
        chassis_log_error(rpc->log, "a version of a route cannot be read",
                          chassis_f_u64("version", stored->version), chassis_f_err(&err));
        return NULL;
    }
    message->version = stored->version;
    return message;
}

static void on_history(int code, const struct chassis_error *err,
                       const struct fuse_stored_version *versions, unsigned n, void *data)
{
    struct chassis_call *call = data;
    const ROUTING(HistoryRequest) *req = chassis_call_request(call);
    if (versions_failed(call, code, err, versions, n, req->name)) {
        return;
    }
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    ROUTING(HistoryResponse) res = ROUTING_INIT(HISTORY_RESPONSE);
    size_t bytes = 0;
    n = req->limit != 0 && req->limit < n ? req->limit : n;
    res.versions = chassis_arena_alloc(arena, n * sizeof *res.versions);
    for (unsigned i = 0; i < n && bytes + versions[i].encoded.len <= FUSE_ANSWER_MAX; i++) {
        ROUTING(RouteVersion) *version = version_message(call, &versions[i], arena);
        bytes += versions[i].encoded.len + 16;
        if (version != NULL) {
            res.versions[res.n_versions++] = version;
        }
    }
    routing_history_reply(call, &res);
}

void fuse_rpc_history(struct chassis_call *call, const ROUTING(HistoryRequest) * req)
{
    struct fuse_rpc *rpc = fuse_rpc_begin_named(call, req->name);
    if (rpc == NULL) {
        return;
    }
    rpc->store->ops->versions(rpc->store, req->name, on_history, call);
}

/* NULL for a deleted route. */
static const ProtobufCMessage *content_of(const ROUTING(RouteVersion) * version)
{
    bool none = version == NULL || version->route == NULL ||
                version->change == DRAFT__ROUTING__V1__ROUTE_VERSION__CHANGE__DELETED;
    return none ? NULL : &version->route->base;
}

static void reply_diff(struct chassis_call *call, const struct fuse_stored_version *from,
                       const struct fuse_stored_version *to)
{
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    ROUTING(DiffResponse) res = ROUTING_INIT(DIFF_RESPONSE);
    struct fuse_differences found = {.arena = arena};
    fuse_diff(content_of(from != NULL ? version_message(call, from, arena) : NULL),
              content_of(version_message(call, to, arena)), &found);
    res.from_version = from != NULL ? from->version : 0;
    res.to_version = to->version;
    res.changes = chassis_arena_alloc(arena, (found.n + 1) * sizeof *res.changes);
    for (unsigned i = 0; i < found.n; i++) {
        ROUTING(FieldChange) *change = ROUTING_NEW(arena, field_change);
        change->field = (char *)(uintptr_t)found.items[i].field;
        change->from = (char *)(uintptr_t)found.items[i].from;
        change->to = (char *)(uintptr_t)found.items[i].to;
        res.changes[res.n_changes++] = change;
    }
    routing_diff_reply(call, &res);
}

static void on_diff(int code, const struct chassis_error *err,
                    const struct fuse_stored_version *versions, unsigned n, void *data)
{
    struct chassis_call *call = data;
    const ROUTING(DiffRequest) *req = chassis_call_request(call);
    if (versions_failed(call, code, err, versions, n, req->name)) {
        return;
    }
    unsigned to = req->to_version != 0 ? fuse_version_index(versions, n, req->to_version) : 0;
    unsigned from =
        req->from_version != 0 ? fuse_version_index(versions, n, req->from_version) : to + 1;
    if (to >= n || (from >= n && req->from_version != 0)) {
        chassis_call_fail(
            call, CHASSIS_NOT_FOUND, "version %llu of route '%s' is not among the %u that are kept",
            (unsigned long long)(to >= n ? req->to_version : req->from_version), req->name, n);
        return;
    }
    reply_diff(call, from < n ? &versions[from] : NULL, &versions[to]);
}

void fuse_rpc_diff(struct chassis_call *call, const ROUTING(DiffRequest) * req)
{
    struct fuse_rpc *rpc = fuse_rpc_begin_named(call, req->name);
    if (rpc == NULL) {
        return;
    }
    rpc->store->ops->versions(rpc->store, req->name, on_diff, call);
}
