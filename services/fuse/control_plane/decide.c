#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "fuse/control_plane/checks/ambiguous.h"
#include "fuse/control_plane/checks/wrong_case.h"
#include "fuse/control_plane/decide.h"
#include "fuse/control_plane/dots.h"
#include "fuse/control_plane/match.h"
#include "fuse/control_plane/order.h"
#include "platform/local_route.h"

/* Iterates over the host patterns that match a request, most specific first: the name itself, "*."
 * with each of its suffixes, then "*". */
struct candidates {
    char *text;   /* the name; a byte before the present dot becomes "*" */
    size_t at;    /* of the next dot */
    bool started; /* the name itself was returned */
    bool done;
};

/* No route has a longer host, so longer suffixes are skipped. */
enum { HOST_MAX = 255 };

static void candidates_init(struct candidates *c, const char *host)
{
    size_t len = strlen(host);
    *c = (struct candidates){.text = chassis_base_strdup(host)};
    /* A request's host that looks like a pattern must not be looked up as one. */
    c->started = len > HOST_MAX || host[0] == '*' || host[0] == '\0';
    c->at = len > HOST_MAX ? len - HOST_MAX : 1;
}

static void candidates_fini(struct candidates *c)
{
    free(c->text);
}

/* NULL at the end. The result is valid until the next call. */
static const char *candidates_next(struct candidates *c)
{
    if (!c->started) {
        c->started = true;
        return c->text;
    }
    if (c->text[0] != '\0') {
        for (; c->text[c->at] != '\0'; c->at++) {
            if (c->text[c->at] == '.') {
                c->text[c->at - 1] = '*';
                return c->text + c->at++ - 1;
            }
        }
    }
    if (!c->done) {
        c->done = true;
        return "*";
    }
    return NULL;
}

/* The routes of one host in this snapshot and listener. */
struct search {
    struct fuse_look *look;
    const char *host;
    bool any; /* the host has at least one route */
    const struct fuse_entry *winner;
};

static bool search_entry(const struct fuse_entry *entry, void *data)
{
    struct search *s = data;
    s->any = true;
    if (fuse_look_matches(s->look, entry->route, NULL)) {
        s->winner = entry;
    }
    return s->winner == NULL;
}

static struct search search_host(const struct fuse_snapshot *snapshot, const char *listener,
                                 const char *host, struct fuse_look *look)
{
    struct search s = {.look = look, .host = host};
    fuse_snapshot_each_entry(snapshot, host, listener, search_entry, &s);
    return s;
}

static bool note_entry(const struct fuse_entry *entry, void *data)
{
    ((struct search *)data)->any = true;
    return false;
}

/* If the host has routes, its candidates are tried. Those include some of less exact hosts. */
static struct search search_from(const struct fuse_snapshot *snapshot, const char *listener,
                                 const char *host, struct fuse_look *look)
{
    struct search s = {.look = look, .host = host};
    fuse_snapshot_each_entry(snapshot, host, listener, note_entry, &s);
    if (s.any) {
        fuse_snapshot_each_candidate(snapshot, host, listener, search_entry, &s);
    }
    return s;
}

/* `host` is the chosen one; "" = none. */
static const char *refusal_of(const struct fuse_snapshot *snapshot, const char *listener,
                              const char *host, const struct fuse_entry *winner, const char *path)
{
    if (fuse_dots_in_path(path)) {
        return "the path has a segment '.' or '..'";
    }
    const char *ambiguous =
        host[0] != '\0' ? fuse_ambiguous_refusal(snapshot, host, listener, path) : NULL;
    if (ambiguous != NULL) {
        return ambiguous;
    }
    if (winner != NULL && fuse_wrong_case_is_refused(snapshot, host, listener, winner, path)) {
        return "the path differs from a guarded one only in case, and would reach the same "
               "target. If that is meant, add a route for this spelling with --public";
    }
    if (winner != NULL && fuse_dots_come_of_rewrite(winner->route, path)) {
        return "the rewritten path would have a segment '.' or '..'";
    }
    return NULL;
}

const struct fuse_entry *fuse_decide(const struct fuse_snapshot *snapshot, const char *listener,
                                     const struct fuse_request *request)
{
    struct search s = {0};
    struct fuse_look look;
    struct candidates hosts;
    fuse_look_init(&look, request);
    candidates_init(&hosts, look.host);
    for (const char *host; !s.any && (host = candidates_next(&hosts)) != NULL;) {
        s = search_from(snapshot, listener, host, &look);
    }
    const char *refusal =
        refusal_of(snapshot, listener, s.any ? s.host : "", s.winner, request->path);
    candidates_fini(&hosts);
    fuse_look_fini(&look);
    return refusal != NULL ? NULL : s.winner;
}

struct explain {
    const struct fuse_snapshot *snapshot;
    const char *listener;
    struct fuse_look look;
    struct chassis_arena *arena;
    struct fuse_decision *decision;
    struct chassis_buf reason;
    bool winner_said;
};

static bool full(const struct explain *x)
{
    return x->decision->n_verdicts == FUSE_VERDICTS_MAX || x->decision->verdicts == NULL;
}

/* Records a verdict and consumes the text in `reason`. */
static void say(struct explain *x, const struct fuse_entry *entry, enum fuse_outcome outcome)
{
    if (!full(x)) {
        const char *reason = chassis_arena_strndup(x->arena, x->reason.data, x->reason.len);
        x->decision->verdicts[x->decision->n_verdicts++] = (struct fuse_verdict){
            .entry = entry, .outcome = outcome, .reason = reason != NULL ? reason : ""};
    }
    chassis_buf_clear(&x->reason);
}

/* A closed form has the rank of its route. */
static const struct fuse_entry *ranked(const struct explain *x, const struct fuse_entry *entry)
{
    return entry->route->closed == entry->route
               ? fuse_model_route(fuse_snapshot_model(x->snapshot), entry->route->name)
               : entry;
}

static void say_why_first(struct explain *x, const struct fuse_entry *first,
                          const struct fuse_entry *later)
{
    bool same_host = strcmp(first->route->host, later->route->host) == 0;
    if (fuse_route_is_for_challenges(first->route) && !fuse_route_is_for_challenges(later->route) &&
        (!same_host || fuse_order(first, later) > 0)) {
        chassis_buf_append_str(&x->reason, "it is for ACME's challenges");
    } else {
        fuse_order_reason(first, later, &x->reason);
    }
}

/* Explains one candidate of the chosen host. The winner is included even if there are too many. */
static bool say_entry(const struct fuse_entry *entry, void *data)
{
    struct explain *x = data;
    const struct fuse_entry *winner = x->decision->winner;
    if (entry == winner) {
        chassis_buf_printf(&x->reason, "the first route of host '%s' that matches",
                           entry->route->host);
        bool is_own = strcmp(entry->route->host, x->decision->host) == 0;
        if (!is_own && fuse_route_is_for_challenges(entry->route)) {
            chassis_buf_printf(&x->reason, "; '%s' does not hide a route for ACME's challenges",
                               x->decision->host);
        } else if (!is_own) {
            chassis_buf_printf(&x->reason, " and has gateway_api; none of '%s' matches",
                               x->decision->host);
        }
        x->winner_said = true;
        say(x, entry, FUSE_WINS);
    } else if (winner != NULL && !x->winner_said &&
               x->decision->n_verdicts == FUSE_VERDICTS_MAX - 1) {
        return true;
    } else if (fuse_look_matches(&x->look, entry->route, &x->reason)) {
        CHASSIS_ASSERT(winner != NULL);
        chassis_buf_printf(&x->reason, "would match, but '%s' comes first: ", winner->route->name);
        say_why_first(x, ranked(x, winner), ranked(x, entry));
        say(x, entry, FUSE_LATER);
    } else {
        say(x, entry, FUSE_NO_MATCH);
    }
    return !full(x);
}

static void list_names(struct chassis_buf *out, const char *const *names, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        chassis_buf_printf(out, "%s'%s'", i > 0 ? ", " : "", names[i]);
    }
}

/* True if this node group or listener does not see the route. Writes `reason` then. */
static bool not_here(struct explain *x, const struct fuse_entry *entry)
{
    const struct fuse_route *route = entry->route;
    const char *group = fuse_snapshot_group(x->snapshot), *name = route->name;
    if (fuse_snapshot_is_overridden(x->snapshot, name)) {
        const struct fuse_entry *instead = fuse_snapshot_replacement(x->snapshot, name);
        chassis_buf_printf(&x->reason, "quarantined: a proxy of node group '%s' refused it; ",
                           group);
        if (route->closed != NULL) {
            chassis_buf_printf(&x->reason, "it has %s, so its requests get 503",
                               fuse_route_access_field(route));
        } else if (instead != NULL) {
            chassis_buf_printf(&x->reason, "the group has version %llu instead",
                               (unsigned long long)instead->version);
        } else {
            chassis_buf_append_str(&x->reason, "the group goes without");
        }
        return true;
    }
    if (!fuse_route_in_group(route, group)) {
        chassis_buf_append_str(&x->reason, "only for node group ");
        list_names(&x->reason, route->groups, route->n_groups);
        chassis_buf_printf(&x->reason, ", not '%s'", group);
        return true;
    }
    if (x->listener != NULL && !fuse_route_on_listener(route, x->listener)) {
        if (x->listener[0] == FUSE_NAMED_ONLY[0]) {
            chassis_buf_printf(&x->reason,
                               "does not name the listener '%s', which redirects to HTTPS",
                               x->listener + 1);
            return true;
        }
        if (route->n_listeners == 0) {
            chassis_buf_append_str(&x->reason, "does not name the listener '" LOCAL_LISTENER "'");
            return true;
        }
        chassis_buf_append_str(&x->reason, "only on listener ");
        list_names(&x->reason, route->listeners, route->n_listeners);
        chassis_buf_printf(&x->reason, ", not '%s'", x->listener);
        return true;
    }
    return false;
}

/* Explains the routes of a host that are quarantined, or meant for other groups or listeners. */
static void say_not_here(struct explain *x, const char *host)
{
    const struct fuse_vhost *vhost = fuse_model_vhost(fuse_snapshot_model(x->snapshot), host);
    for (unsigned i = 0; vhost != NULL && i < vhost->n_entries && !full(x); i++) {
        if (not_here(x, vhost->entries[i])) {
            say(x, vhost->entries[i], FUSE_NOT_HERE);
        }
    }
}

/* Explains the route that would win on a less specific host. */
static void say_less_exact(struct explain *x, const char *host)
{
    struct search s = search_host(x->snapshot, x->listener, host, &x->look);
    if (s.winner != NULL && !fuse_route_is_fallback(s.winner->route) &&
        !fuse_route_is_for_challenges(s.winner->route)) {
        chassis_buf_printf(&x->reason,
                           "would match, but its host '%s' is less exact than '%s', whose routes "
                           "alone are looked at",
                           host, x->decision->host);
        say(x, s.winner, FUSE_LATER);
    }
}

static bool say_other_host(const struct fuse_vhost *vhost, void *data)
{
    struct explain *x = data;
    const char *host = x->look.host;
    if (fuse_host_matches(vhost->host, host)) {
        return true;
    }
    for (unsigned i = 0; i < vhost->n_entries && !full(x); i++) {
        chassis_buf_printf(&x->reason, "its host '%s' does not match ", vhost->host);
        fuse_quote(chassis_view_str(host), &x->reason);
        say(x, vhost->entries[i], FUSE_NO_MATCH);
    }
    return !full(x);
}

/* Finds the host and the winner. */
static void choose(struct explain *x, const char *name)
{
    struct search s = {0};
    struct candidates hosts;
    candidates_init(&hosts, name);
    for (const char *host; !s.any && (host = candidates_next(&hosts)) != NULL;) {
        s = search_from(x->snapshot, x->listener, host, &x->look);
        if (s.any) {
            const char *copy = chassis_arena_strdup(x->arena, host);
            x->decision->host = copy != NULL ? copy : "";
            x->decision->winner = s.winner;
        }
    }
    candidates_fini(&hosts);
}

static void say_other_candidates(struct explain *x, const char *name)
{
    struct candidates hosts;
    bool passed = false;
    candidates_init(&hosts, name);
    for (const char *host; (host = candidates_next(&hosts)) != NULL;) {
        if (strcmp(host, x->decision->host) == 0) {
            passed = true;
            continue;
        }
        if (passed) {
            say_less_exact(x, host);
        } else {
            say_not_here(x, host);
        }
    }
    candidates_fini(&hosts);
}

void fuse_decide_explain(const struct fuse_snapshot *snapshot, const char *listener,
                         const struct fuse_request *request, struct chassis_arena *arena,
                         struct fuse_decision *ret_decision)
{
    *ret_decision = (struct fuse_decision){.host = "", .rewritten_path = ""};
    struct explain x = {
        .snapshot = snapshot, .listener = listener, .arena = arena, .decision = ret_decision};
    fuse_look_init(&x.look, request);
    ret_decision->verdicts =
        chassis_arena_alloc(arena, FUSE_VERDICTS_MAX * sizeof *ret_decision->verdicts);
    choose(&x, x.look.host);
    ret_decision->refusal =
        refusal_of(snapshot, listener, ret_decision->host, ret_decision->winner, request->path);
    if (ret_decision->refusal != NULL) {
        ret_decision->winner = NULL;
        fuse_look_fini(&x.look);
        return;
    }
    if (ret_decision->host[0] != '\0') {
        fuse_snapshot_each_candidate(snapshot, ret_decision->host, listener, say_entry, &x);
        say_not_here(&x, ret_decision->host);
    }
    say_other_candidates(&x, x.look.host);
    fuse_model_each_vhost(fuse_snapshot_model(snapshot), say_other_host, &x);
    if (ret_decision->winner != NULL) {
        ret_decision->rewritten_path =
            fuse_rewrite(ret_decision->winner->route, request->path, arena);
    }
    chassis_buf_fini(&x.reason);
    fuse_look_fini(&x.look);
}

const char *fuse_rewrite(const struct fuse_route *route, const char *path,
                         struct chassis_arena *arena)
{
    if (route->filters->rewrite_path.kind != FUSE_PATH_STAYS) {
        struct chassis_buf changed = {0};
        fuse_path_change_apply(&route->filters->rewrite_path, path, &changed);
        const char *copy = chassis_arena_strndup(arena, changed.data, changed.len);
        chassis_buf_fini(&changed);
        return copy != NULL ? copy : "";
    }
    size_t matched = 0;
    const char *rewrite = route->prefix_rewrite;
    if (rewrite[0] == '\0' || route->path_kind == FUSE_PATH_REGEX) {
        rewrite = "";
    } else if (route->path_kind == FUSE_PATH_EXACT) {
        matched = strcspn(path, "?");
    } else {
        matched = strlen(route->path);
        CHASSIS_ASSERT(strncmp(path, route->path, matched) == 0);
    }
    const char *rewritten = chassis_arena_printf(arena, "%s%s", rewrite, path + matched);
    return rewritten != NULL ? rewritten : "";
}
