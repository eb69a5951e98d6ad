/* dctl routes list, get, delete, history, diff, rollback: what Fuse keeps. */
#include "routes.h"

#include <stdlib.h>

#include "base/array.h"
#include "cli/connect.h"
#include "route_await.h"

enum { ATTEMPTS = 3 };
enum { WARNED_ROUTES_MAX = 1000 }; /* Watch sends no warnings if there are more */

/* --- list --- */

struct listing {
    struct dctl_node **rows;
    size_t n, cap;
};

static const char *state_text(struct dctl *d, const route_state *s)
{
    if (s->n_problems != 0 &&
        s->problems[0]->severity == DRAFT__ROUTING__V1__PROBLEM__SEVERITY__ERROR &&
        s->problems[0]->field[0] == '\0') {
        return "invalid record";
    }
    if (s->n_quarantines != 0) {
        const char *text = "quarantined in ";
        for (size_t i = 0; i < s->n_quarantines; i++) {
            const char *group = s->quarantines[i]->group;
            text = chassis_arena_printf(&d->arena, "%s%s'%s'", text, i != 0 ? ", " : "", group);
        }
        return text;
    }
    return s->n_problems != 0 ? chassis_arena_printf(&d->arena, "%zu warning%s", s->n_problems,
                                                     s->n_problems == 1 ? "" : "s")
                              : "ok";
}

static struct dctl_node *row_of(struct dctl *d, const route_state *s)
{
    static const route_message none = CORE__CONTROL_PLANE__NETWORKING__V1__ROUTE__INIT;
    const route_message *route = s->route != NULL ? s->route : &none;
    if (d->format != DCTL_TABLE) {
        return dctl_route_state_node(d, s, false);
    }
    struct dctl_node *row = dctl_route_summary(d, route);
    dctl_add_u64(&d->arena, row, "version", s->version);
    dctl_add_text(&d->arena, row, "state", state_text(d, s));
    return row;
}

static bool on_event(struct dctl_follower *f, const void *message, struct chassis_view encoded)
{
    const Draft__Routing__V1__RouteEvent *e = message;
    struct listing *l = f->data;
    /* A newer Fuse may send other types. */
    if (e->type == DRAFT__ROUTING__V1__ROUTE_EVENT__TYPE__RESYNC) {
        l->n = 0;
    } else if (e->type == DRAFT__ROUTING__V1__ROUTE_EVENT__TYPE__ADDED && e->state != NULL) {
        l->rows = array_grow(l->rows, &l->cap, l->n + 1, sizeof(struct dctl_node *));
        l->rows[l->n++] = row_of(f->d, e->state);
    }
    return e->type != DRAFT__ROUTING__V1__ROUTE_EVENT__TYPE__SYNCED;
}

static int by_name(const void *a, const void *b)
{
    const struct dctl_node *const *x = a, *const *y = b;
    return chassis_view_cmp(dctl_find(*x, "name")->text, dctl_find(*y, "name")->text);
}

static int cmd_list(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct listing l = {0};
    struct dctl_follower follower = {.message = on_event, .d = d, .data = &l};
    Draft__Routing__V1__WatchRequest req = DRAFT__ROUTING__V1__WATCH_REQUEST__INIT;
    struct chassis_call_options options = dctl_call_options(d, 10000);
    if (!dctl_connect(d, &routing_watch_method, err)) {
        return err->code;
    }
    int rc;
    for (unsigned attempt = 1;; attempt++) { /* a Fuse that died is still registered for a while */
        l.n = 0;
        rc = dctl_follow(d, &routing_watch_method, &req, &options, &follower, err);
        if (rc == 0 && !follower.enough) {
            rc = chassis_error_set(err, CHASSIS_UNAVAILABLE, "Fuse ended the list before its end");
        }
        if (rc == 0 || attempt == ATTEMPTS || !dctl_worth_another_try(rc)) {
            break;
        }
        chassis_error_clear(err);
        dctl_pause(attempt);
    }
    struct dctl_node *list = dctl_list(&d->arena);
    if (l.n != 0) {
        qsort(l.rows, l.n, sizeof(struct dctl_node *), by_name);
    }
    for (size_t i = 0; i < l.n; i++) {
        dctl_add(list, NULL, l.rows[i]);
    }
    free(l.rows);
    if (rc == 0 && l.n > WARNED_ROUTES_MAX) {
        dctl_printf(d->err,
                    "dctl: a list of more than %d routes has no warnings: dctl routes get shows "
                    "those of one route\n",
                    WARNED_ROUTES_MAX);
    }
    return rc != 0 ? rc
                   : dctl_print_table(d, list,
                                      "NAME,HOST,MATCH,TARGETS,PROTOCOL,PRIORITY,VERSION,STATE");
}

/* --- get --- */

static void print_quarantines(struct dctl *d, const route_state *s)
{
    for (size_t i = 0; i < s->n_quarantines; i++) {
        const Draft__Routing__V1__Quarantine *q = s->quarantines[i];
        dctl_printf(d->out, "quarantined in group '%s': version %llu", q->group,
                    (unsigned long long)q->version);
        if (s->route != NULL && s->route->external_auth != NULL) {
            fputs(", its requests get 503\n", d->out);
        } else if (q->instead != 0) {
            dctl_printf(d->out, ", instead it has version %llu\n", (unsigned long long)q->instead);
        } else {
            fputs(", it has no such route\n", d->out);
        }
        dctl_printf(d->out, "  %s says: %s\n", q->proxy, q->text);
    }
}

/* Adds a field for each filter of a target: "targets[0].rewrite". */
static void add_target_filters(struct chassis_arena *a, struct dctl_node *map,
                               const struct dctl_node *targets)
{
    unsigned i = 0;
    for (const struct dctl_node *t = targets != NULL ? targets->first : NULL; t != NULL;
         t = t->next, i++) {
        for (const struct dctl_node *n = t->first; n != NULL; n = n->next) {
            if (n->kind == DCTL_MAP) {
                dctl_add_copy(a, map, chassis_arena_printf(a, "targets[%u].%s", i, n->key), n);
            }
        }
    }
}

static void print_state(struct dctl *d, const route_state *s)
{
    struct chassis_arena *a = &d->arena;
    const route_message *route = s->route;
    dctl_route_mark(d, s->route, false);
    struct dctl_node *map = dctl_route_summary(d, route), *rest = dctl_message_input(a, route);
    dctl_remove(rest, "endpoint");     /* shown as targets */
    dctl_remove(rest, "enable_http2"); /* shown as protocol */
    for (const struct dctl_node *n = rest->first; n != NULL; n = n->next) {
        if (dctl_find(map, n->key) == NULL) {
            dctl_add_copy(a, map, n->key, n);
        }
    }
    add_target_filters(a, map, dctl_find(rest, "targets"));
    dctl_add_u64(a, map, "version", s->version);
    dctl_add_time(d, map, "changed", s->time);
    dctl_add_text(a, map, "by", s->actor);
    dctl_print(d, map, NULL);
    dctl_print_targets(d, s->authorization_server, s->targets, s->n_targets);
    print_quarantines(d, s);
    dctl_print_problems(d, route->name, s->problems, s->n_problems);
}

static int cmd_get(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    Draft__Routing__V1__GetRouteRequest req = DRAFT__ROUTING__V1__GET_ROUTE_REQUEST__INIT;
    route_state *state;
    req.name = argv[0];
    if (DCTL_READ(d, routing_get_route, &req, &state, err) != 0) {
        return err->code;
    }
    if (d->format == DCTL_TABLE && state->route != NULL) {
        print_state(d, state);
    } else {
        dctl_print(d, dctl_route_state_node(d, state, true), NULL);
    }
    return DCTL_OK;
}

/* --- changes --- */

static int cmd_delete(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    Core__ControlPlane__Networking__V1__DeleteRouteRequest req =
        CORE__CONTROL_PLANE__NETWORKING__V1__DELETE_ROUTE_REQUEST__INIT;
    Core__ControlPlane__Networking__V1__DeleteRouteResponse *res;
    req.name = argv[0];
    if (dctl_flag(d, "expect")) {
        req._expected_version_case =
            CORE__CONTROL_PLANE__NETWORKING__V1__DELETE_ROUTE_REQUEST___EXPECTED_VERSION_EXPECTED_VERSION;
        req.expected_version = dctl_number(d, "expect", 0);
    }
    if (DCTL_WRITE(d, networking_delete_route, &req, &res, err) != 0) {
        return err->code;
    }
    if (res->code != CORE__CONTROL_PLANE__NETWORKING__V1__DELETE_ROUTE_CODE__DELETE_ROUTE_OK) {
        return chassis_error_set(err, CHASSIS_INTERNAL, "route '%s' was not deleted", argv[0]);
    }
    for (size_t i = 0; i < res->n_problems; i++) {
        dctl_printf(d->err, "dctl: route '%s': warning: %s\n", argv[0], res->problems[i]);
    }
    dctl_warn_of_absent_fuses(d);
    return dctl_print_deleted(d, argv[0]);
}

static struct dctl_node *version_row(struct dctl *d, const void *item)
{
    const Draft__Routing__V1__RouteVersion *v = item;
    struct dctl_node *row = dctl_message_node(&d->arena, v);
    if (d->format == DCTL_TABLE && v->rolled_back_to != 0) {
        dctl_add_u64(&d->arena, row, "as_of", v->rolled_back_to);
    }
    return row;
}

static int cmd_history(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    static const char columns[] = "VERSION,CHANGE,TIME,BY=actor,AS OF=as_of";
    Draft__Routing__V1__HistoryRequest req = DRAFT__ROUTING__V1__HISTORY_REQUEST__INIT;
    req.name = argv[0];
    if (dctl_check_32_bits(d, (const char *[]){"limit", NULL}) != 0) {
        return DCTL_USAGE;
    }
    req.limit = (uint32_t)dctl_number(d, "limit", 0);
    return dctl_print_all(d, &routing_history_method, &req, "versions", version_row, columns, err);
}

static int version_argument(struct dctl *d, int argc, char **argv, int nth, uint64_t *ret_version)
{
    *ret_version = 0;
    if (argc <= nth || dctl_parse_number(argv[nth], ret_version) == 0) {
        return 0;
    }
    return dctl_usage(d, "a version is a number (dctl routes history %s), not '%s'", argv[0],
                      argv[nth]);
}

/* An empty string on the wire means that the field is absent. */
static void mark_absent(const struct dctl_node *changes)
{
    for (struct dctl_node *row = changes->first; row != NULL; row = row->next) {
        for (struct dctl_node *n = row->first; n != NULL; n = n->next) {
            n->kind = n->text.len != 0 ? n->kind : DCTL_NULL;
        }
    }
}

static int cmd_diff(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    Draft__Routing__V1__DiffRequest req = DRAFT__ROUTING__V1__DIFF_REQUEST__INIT;
    Draft__Routing__V1__DiffResponse *res;
    req.name = argv[0];
    int rc = version_argument(d, argc, argv, 1, &req.from_version);
    rc = rc != 0 ? rc : version_argument(d, argc, argv, 2, &req.to_version);
    rc = rc != 0 ? rc : DCTL_READ(d, routing_diff, &req, &res, err);
    if (rc != 0) {
        return rc;
    }
    struct dctl_node *map = dctl_message_node(&d->arena, res);
    mark_absent(dctl_find(map, "changes"));
    if (d->format != DCTL_TABLE) {
        return dctl_print(d, map, NULL);
    }
    dctl_printf(d->out, "%s  version %llu -> %llu%s\n", argv[0],
                (unsigned long long)res->from_version, (unsigned long long)res->to_version,
                res->n_changes == 0 ? ": no difference" : "");
    if (res->n_changes != 0) {
        dctl_print_table(d, dctl_find(map, "changes"), DCTL_DIFF_COLUMNS);
    }
    return DCTL_OK;
}

/* Confirms the guards of a version that a rollback has written over `before`. Returns an exit code. */
static int confirm_restored_guards(struct dctl *d, const route_message *before,
                                   struct dctl_awaited_route route)
{
    Draft__Routing__V1__GetRouteRequest req = DRAFT__ROUTING__V1__GET_ROUTE_REQUEST__INIT;
    route_state *state;
    req.name = route.name;
    if (DCTL_READ(d, routing_get_route, &req, &state, &(struct chassis_error){0}) == 0 &&
        state->version >= route.version && state->route != NULL) {
        dctl_warn_of_dropped_guards(d, before, state->route);
        if (!dctl_route_has_guard(d, state->route)) {
            return DCTL_OK;
        }
    }
    /* A route that cannot be read may have a guard too. */
    return dctl_confirm_guards(d, &(struct dctl_guarded_routes){&route, 1});
}

static int cmd_rollback(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    Draft__Routing__V1__RollbackRequest req = DRAFT__ROUTING__V1__ROLLBACK_REQUEST__INIT;
    Draft__Routing__V1__RollbackResponse *res;
    req.name = argv[0];
    if (dctl_flag(d, "expect")) {
        req._expected_version_case =
            DRAFT__ROUTING__V1__ROLLBACK_REQUEST___EXPECTED_VERSION_EXPECTED_VERSION;
        req.expected_version = dctl_number(d, "expect", 0);
    }
    CHASSIS_TRY(version_argument(d, argc, argv, 1, &req.to_version));
    const route_message *before = dctl_find_route(d, argv[0]);
    CHASSIS_TRY(DCTL_WRITE(d, routing_rollback, &req, &res, err));
    bool refused = dctl_print_problems(d, argv[0], res->problems, res->n_problems);
    if (d->format != DCTL_TABLE) {
        dctl_print_message(d, res);
    } else if (!refused) {
        dctl_printf(d->out, "%s  version %llu\n", argv[0], (unsigned long long)res->version);
    }
    return refused ? DCTL_FAILED
                   : confirm_restored_guards(d, before,
                                             (struct dctl_awaited_route){argv[0], res->version});
}

/* clang-format off */
static const struct dctl_option routes_history_options[] = {
    {"limit", 'n', DCTL_NUMBER, "COUNT", "At most this many (all that are kept).", NULL, false},
    {0},
};
static const struct dctl_option delete_options[] = {
    {"expect", 0, DCTL_NUMBER, "VERSION", "Only if the route is at this version.", NULL, false},
    DCTL_WITHOUT_FUSE,
    {0},
};
static const struct dctl_option rollback_options[] = {
    {"expect", 0, DCTL_NUMBER, "VERSION", "Only if the route is at this version; 0 = is deleted.",
     NULL, false},
    DCTL_WITHOUT_FUSE,
    {0},
};

const struct dctl_command dctl_routes_commands[] = {
    {"routes list", "", "List routes.", NULL, 0, 0, NULL, cmd_list},
    {"routes get", "NAME", "Show a route, its targets now, and where it is quarantined.", NULL,
     1, 1, NULL, cmd_get},
    {"routes delete", "NAME", "Delete a route; its versions stay.", NULL, 1, 1, delete_options,
     cmd_delete},
    {"routes history", "NAME", "Versions of a route, newest first; of deleted ones, too.", NULL,
     1, 1, routes_history_options, cmd_history},
    {"routes diff", "NAME [FROM [TO]]", "What is different between two versions.",
     "Without versions: the newest and the one before it.", 1, 3, NULL, cmd_diff},
    {"routes rollback", "NAME [VERSION]", "Bring back an older version, as a new one.",
     "Without VERSION: the one before the newest. A deleted route comes back.", 1, 2,
     rollback_options, cmd_rollback},
    {0},
};
/* clang-format on */
