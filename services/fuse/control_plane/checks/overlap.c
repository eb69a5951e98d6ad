#include "fuse/control_plane/checks/overlap.h"

#include <ctype.h>
#include <string.h>

#include "base/array.h"
#include "base/host_port.h"
#include "fuse/control_plane/checks/shadow.h"
#include "fuse/control_plane/filters.h"
#include "fuse/control_plane/order.h"

/* ---- paths ---- */

#define ANY_SEGMENT "\n" /* no path has this character */

/* A superset of the paths that a route matches. */
struct shape {
    char text[256];
    enum { ENDS, ENDS_OR_DESCENDS, GOES_ON } tail;
};

static struct shape parse_regex(const char *p)
{
    static const char segment[] = "[^/]+", descent[] = "(?:/.*)?";
    struct shape s = {.tail = GOES_ON};
    size_t len = 0;
    if (strchr(p, '|') != NULL) {
        return s;
    }
    for (p += *p == '^'; *p != '\0' && len < sizeof s.text - 1; p++) {
        if (len != 0 && s.text[len - 1] == '/' && strncmp(p, segment, strlen(segment)) == 0 &&
            (p[strlen(segment)] == '/' || p[strlen(segment)] == '\0')) {
            s.text[len++] = ANY_SEGMENT[0];
            p += strlen(segment) - 1;
        } else if (*p == '\\' && ispunct((uint8_t)p[1])) {
            s.text[len++] = *++p;
        } else if (strchr("\\.^$()[]{}*+?", *p) == NULL) {
            s.text[len++] = *p;
        } else {
            break;
        }
    }
    if (*p == '\0' || strcmp(p, "$") == 0) {
        s.tail = ENDS;
    } else if (strcmp(p, descent) == 0) {
        s.tail = ENDS_OR_DESCENDS;
    } else if (len != 0 && strchr("*?{", *p) != NULL) { /* the last character may be missing */
        s.text[len - 1] = '\0';
    }
    return s;
}

static struct shape make_shape(const struct fuse_route *route)
{
    if (route->path_kind == FUSE_PATH_REGEX) {
        return parse_regex(route->path);
    }
    struct shape s = {.tail = GOES_ON};
    size_t len = strnlen(route->path, sizeof s.text - 1);
    memcpy(s.text, route->path, len);
    if (route->path[len] == '\0' && route->path_kind == FUSE_PATH_EXACT) {
        s.tail = ENDS;
    } else if (route->path[len] == '\0' && fuse_route_needs_boundary(route)) {
        s.tail = ENDS_OR_DESCENDS;
    }
    return s;
}

static bool tail_admits(const struct shape *s, const char *rest)
{
    return rest[0] == '\0' || s->tail == GOES_ON || (s->tail == ENDS_OR_DESCENDS && rest[0] == '/');
}

static bool shapes_meet(const struct shape *a, const struct shape *b)
{
    const char *x = a->text, *y = b->text;
    while (*x != '\0' && *y != '\0') {
        if (*x == ANY_SEGMENT[0] || *y == ANY_SEGMENT[0]) {
            x += strcspn(x, "/");
            y += strcspn(y, "/");
        } else if (*x++ != *y++) {
            return false;
        }
    }
    return *x == '\0' ? tail_admits(a, y) : tail_admits(b, x);
}

/* Whether the service's name is a whole word of all paths, at `from` or later. In the name of a
 * protobuf package, '_' stands for '-'. */
static bool names_service(const struct shape *s, size_t from, const char *service)
{
    for (const char *p = s->text + from; *p != '\0'; p++) {
        size_t n = 0;
        while (service[n] != '\0' && (p[n] == service[n] || (p[n] == '_' && service[n] == '-'))) {
            n++;
        }
        bool begins = p != s->text && (p[-1] == '/' || p[-1] == '.');
        bool ends = p[n] != '\0' ? strchr("/.:", p[n]) != NULL : s->tail != GOES_ON;
        if (service[n] == '\0' && begins && ends) {
            return true;
        }
    }
    return false;
}

void fuse_overlap_append_place(const struct fuse_route *route, struct chassis_buf *out)
{
    const struct shape s = make_shape(route);
    size_t len = strcspn(s.text, ANY_SEGMENT);
    len -= len != 0 && s.text[len - 1] == '/';
    chassis_buf_printf(out, "%s%.*s", strcmp(route->host, "*") != 0 ? route->host : "", (int)len,
                       s.text);
}

/* ---- routes ---- */

struct search {
    const struct fuse_model *model;
    struct fuse_entry entry;
    const struct fuse_entry *present; /* NULL unless it matches all that the new version does */
    struct shape shape;
    bool adds_host; /* somewhere it is the first route of its host, which hides less exact hosts */
    bool (*is_foreign)(const struct fuse_route *other, void *data);
    void *data;
    enum fuse_overlap most;
    const struct fuse_route **from;
};

static bool comes_first(const struct fuse_entry *entry, const struct fuse_entry *other)
{
    return strcmp(entry->route->host, other->route->host) != 0 || fuse_order(entry, other) < 0;
}

static bool is_service(const struct fuse_model *model, const struct fuse_target *target,
                       const char *name)
{
    char address[HOST_PORT_SIZE];
    host_port_join(target->host, target->port, address, sizeof address);
    const struct fuse_service *service = fuse_model_service(model, name);
    for (unsigned i = 0; service != NULL && i < service->n_instances; i++) {
        if (strcmp(service->instances[i]->http_address, address) == 0 ||
            strcmp(service->instances[i]->rpc_address, address) == 0) {
            return true;
        }
    }
    return strcmp(target->service, name) == 0;
}

/* The requests of such a route carry the credentials of operators, whatever their path is. */
static bool leads_to_platform(const struct fuse_model *model, const struct fuse_route *route)
{
    static const char *const names[] = {"console", "blueprint", "catalyst",
                                        "fuse",    "draco",     "drasi"};
    for (unsigned i = 0; i < route->n_targets; i++) {
        for (size_t k = 0; k < ARRAY_LEN(names); k++) {
            if (is_service(model, &route->targets[i], names[k])) {
                return true;
            }
        }
    }
    return false;
}

static enum fuse_overlap compare_with(const struct search *s, const struct fuse_entry *entry)
{
    const struct fuse_route *route = s->entry.route, *other = entry->route;
    bool same_host = strcmp(route->host, other->host) == 0;
    if (!fuse_lists_meet(route->groups, route->n_groups, other->groups, other->n_groups) ||
        !fuse_share_a_listener(route, other)) {
        return FUSE_TAKES_NOTHING;
    }
    if (!same_host && !fuse_route_is_fallback(other)) {
        return s->adds_host && !fuse_route_is_for_challenges(other) ? FUSE_TAKES_PART
                                                                    : FUSE_TAKES_NOTHING;
    }
    const struct shape theirs = make_shape(other);
    if (!comes_first(&s->entry, entry) || (s->present != NULL && comes_first(s->present, entry)) ||
        !fuse_lists_meet(route->methods, route->n_methods, other->methods, other->n_methods) ||
        !shapes_meet(&s->shape, &theirs)) {
        return FUSE_TAKES_NOTHING;
    }
    size_t len = strlen(other->path);
    bool lies_below = other->path_kind == FUSE_PATH_PREFIX &&
                      strncmp(s->shape.text, other->path, len) == 0 &&
                      strspn(s->shape.text + len, "/") < strcspn(s->shape.text + len, ANY_SEGMENT);
    if (lies_below && names_service(&s->shape, len, route->targets[0].service) &&
        !leads_to_platform(s->model, other)) {
        return FUSE_TAKES_OWN_NAME;
    }
    return lies_below || !same_host ? FUSE_TAKES_PART : FUSE_TAKES_ANY;
}

static bool search_host(const struct fuse_vhost *vhost, void *data)
{
    struct search *s = data;
    unsigned n = fuse_host_covers(vhost->host, s->entry.route->host) ? vhost->n_entries : 0;
    for (unsigned i = 0; i < n; i++) {
        const struct fuse_route *other = vhost->entries[i]->route;
        enum fuse_overlap overlap = compare_with(s, vhost->entries[i]);
        if (overlap > s->most && strcmp(other->name, s->entry.route->name) != 0 &&
            s->is_foreign(other, s->data)) {
            s->most = overlap;
            *s->from = other;
        }
    }
    return true;
}

static void search_model(const struct fuse_model *model, const struct fuse_route *route,
                         struct search *s)
{
    const struct fuse_entry *present = fuse_model_route(model, route->name);
    const struct fuse_vhost *vhost = fuse_model_vhost(model, route->host);
    bool is_covered = present != NULL && strcmp(present->route->host, route->host) == 0 &&
                      fuse_covers(present->route, route);
    s->entry.route = route;
    s->entry.created_version = present != NULL ? present->created_version : UINT64_MAX;
    s->present = is_covered ? present : NULL;
    s->adds_host = true;
    for (unsigned i = 0; vhost != NULL && i < vhost->n_entries; i++) {
        s->adds_host = s->adds_host && !fuse_places_cover(vhost->entries[i]->route, route);
    }
    fuse_model_each_vhost(model, search_host, s);
}

/* The present listeners and groups may be kept as guards (guards.h), so each outcome is searched. */
enum fuse_overlap fuse_overlap_find(const struct fuse_model *model, const struct fuse_route *route,
                                    bool (*is_foreign)(const struct fuse_route *other, void *data),
                                    void *data, const struct fuse_route **ret_from)
{
    const struct fuse_entry *present = fuse_model_route(model, route->name);
    const struct fuse_route *versions[] = {route, present != NULL ? present->route : route};
    struct search s = {.model = model,
                       .shape = make_shape(route),
                       .is_foreign = is_foreign,
                       .data = data,
                       .from = ret_from};
    struct fuse_route merged = *route;
    for (int i = 0; i < (versions[1]->n_listeners != 0 ? 2 : 1); i++) {
        merged.listeners = versions[i]->listeners;
        merged.n_listeners = versions[i]->n_listeners;
        for (int k = 0; k < (versions[1]->n_groups != 0 ? 2 : 1); k++) {
            merged.groups = versions[k]->groups;
            merged.n_groups = versions[k]->n_groups;
            search_model(model, &merged, &s);
        }
    }
    return s.most;
}

/* ---- guards ---- */

struct guard_search {
    struct fuse_entry entry;
    const struct fuse_entry *present; /* NULL unless its match covers that of the new version */
    const struct fuse_route *found;
};

static bool is_confined(const struct fuse_route *route)
{
    return route->n_listeners != 0 || route->n_groups != 0;
}

static bool share_a_service(const struct fuse_route *a, const struct fuse_route *b)
{
    for (unsigned i = 0; i < a->n_targets; i++) {
        for (unsigned k = 0; k < b->n_targets; k++) {
            if (strcmp(a->targets[i].service, b->targets[k].service) == 0) {
                return true;
            }
        }
    }
    return false;
}

/* Whether `other` keeps requests from the services of `route`. A 404 or an answer with a negative
 * priority is meant for what no other route wants. */
static bool guards_services_of(const struct fuse_route *other, const struct fuse_route *route)
{
    if (other->n_targets == 0) {
        unsigned status = other->filters->respond.status;
        return status >= 400 && status != 404 && other->priority >= 0;
    }
    return (fuse_route_keeps_out(other) || other->filters->body_bytes_max != 0 ||
            is_confined(other)) &&
           !fuse_route_is_local(other) && share_a_service(other, route);
}

/* A confined route is absent from some listener or group, so there its rank protects nothing. The
 * listeners of `entry` do not count, because its service can widen them later. */
static bool gets_past(const struct fuse_entry *entry, const struct fuse_entry *guarded)
{
    const struct fuse_route *route = entry->route, *other = guarded->route;
    const struct shape ours = make_shape(route), theirs = make_shape(other);
    if (fuse_route_is_local(route) || !shapes_meet(&ours, &theirs) ||
        !fuse_lists_meet(route->methods, route->n_methods, other->methods, other->n_methods)) {
        return false;
    }
    if (other->n_targets != 0 && is_confined(other)) {
        return fuse_host_covers(other->host, route->host) ||
               fuse_host_covers(route->host, other->host);
    }
    return fuse_host_covers(other->host, route->host) && comes_first(entry, guarded);
}

static bool is_past_already(const struct guard_search *s, const struct fuse_entry *guarded)
{
    return s->present != NULL && gets_past(s->present, guarded) &&
           (comes_first(s->present, guarded) || !comes_first(&s->entry, guarded));
}

static bool search_guards(const struct fuse_vhost *vhost, void *data)
{
    struct guard_search *s = data;
    for (unsigned i = 0; i < vhost->n_entries && s->found == NULL; i++) {
        const struct fuse_entry *other = vhost->entries[i];
        if (guards_services_of(other->route, s->entry.route) &&
            strcmp(other->route->name, s->entry.route->name) != 0 && gets_past(&s->entry, other) &&
            !is_past_already(s, other)) {
            s->found = other->route;
        }
    }
    return s->found == NULL;
}

const struct fuse_route *fuse_overlap_find_guarded(const struct fuse_model *model,
                                                   const struct fuse_route *route)
{
    const struct fuse_entry *present = fuse_model_route(model, route->name);
    struct guard_search s = {.entry = {route, .created_version = present != NULL
                                                                     ? present->created_version
                                                                     : UINT64_MAX}};
    if (present != NULL && strcmp(present->route->host, route->host) == 0 &&
        fuse_path_covers(present->route, route) &&
        fuse_conditions_unmet(present->route, route) == 0) {
        s.present = present;
    }
    fuse_model_each_vhost(model, search_guards, &s);
    return s.found;
}
