/* The report of a survey for -o json and -o yaml. */
#include "status.h"
#include "cli/value.h"

static struct dctl_node *add_map(struct chassis_arena *a, struct dctl_node *list)
{
    return dctl_add(list, NULL, dctl_map(a));
}

static void add_time(struct chassis_arena *a, struct dctl_node *map, const char *key, uint64_t ns)
{
    if (ns != 0) {
        dctl_add_time_ns(a, map, key, ns);
    } else {
        dctl_add_text(a, map, key, NULL);
    }
}

static void add_load(struct chassis_arena *a, struct dctl_node *parent, const struct survey_load *l)
{
    static const char *const keys[SURVEY_FIGURES] = {
        "calls_per_second", "errors_per_second", "refused_per_second", "p50_seconds",
        "p99_seconds",      "cpu_cores",         "memory_bytes"};
    if (!l->known) {
        dctl_add_text(a, parent, "load", NULL);
        return;
    }
    struct dctl_node *map = dctl_add(parent, "load", dctl_map(a));
    for (unsigned i = 0; i < SURVEY_FIGURES; i++) {
        const char *text =
            chassis_arena_printf(a, "%.*f", i == SURVEY_MEMORY ? 0 : 6, l->figures[i]);
        dctl_add_text(a, map, keys[i], text)->kind = DCTL_LITERAL;
    }
}

void dctl_add_finding(struct chassis_arena *a, struct dctl_node *list,
                      const struct survey_finding *f)
{
    struct dctl_node *map = add_map(a, list);
    dctl_add_text(a, map, "id", f->id);
    dctl_add_text(a, map, "severity", f->error ? "error" : "warning");
    dctl_add_text(a, map, "text", f->text);
    dctl_add_text(a, map, "reason", f->reason);
    add_time(a, map, "since", f->since_ns);
    dctl_add_text(a, map, "advice", f->advice);
    dctl_add_text(a, map, "command", f->command);
    dctl_add_text(a, map, "cause", f->cause[0] != '\0' ? f->cause : NULL);
    struct dctl_node *stack = dctl_add(map, "stack", dctl_list(a));
    for (size_t i = 0; i < f->n_frames; i++) {
        dctl_add_text(a, stack, NULL, f->stack[i]);
    }
}

static void add_service(struct chassis_arena *a, struct dctl_node *map,
                        const struct survey_service *s)
{
    dctl_add_text(a, map, "name", s->name);
    dctl_add_u64(a, map, "healthy", s->n_healthy);
    add_load(a, map, &s->load);
    struct dctl_node *list = dctl_add(map, "instances", dctl_list(a));
    for (size_t i = 0; i < s->n_instances; i++) {
        const struct survey_instance *instance = &s->instances[i];
        struct dctl_node *item = add_map(a, list);
        dctl_add_text(a, item, "pid", instance->pid);
        dctl_add_text(a, item, "address", instance->address);
        dctl_add_text(a, item, "state", instance->state);
        dctl_add_text(a, item, "release", instance->release[0] != '\0' ? instance->release : NULL);
        dctl_add_text(a, item, "version", instance->version);
        add_load(a, item, &instance->load);
    }
}

static void add_cluster(struct chassis_arena *a, struct dctl_node *map,
                        const struct survey_cluster *c)
{
    dctl_add_text(a, map, "service", c->service);
    dctl_add_text(a, map, "leader", c->leader);
    struct dctl_node *list = dctl_add(map, "nodes", dctl_list(a));
    for (size_t i = 0; i < c->n_nodes; i++) {
        const struct survey_node *n = &c->nodes[i];
        struct dctl_node *item = add_map(a, list);
        dctl_add_text(a, item, "name", n->name);
        dctl_add_text(a, item, "address", n->address);
        dctl_add_bool(a, item, "connected", n->connected);
        dctl_add_text(a, item, "role", n->role);
        dctl_add_u64(a, item, "applied", n->applied);
        dctl_add_u64(a, item, "store_used_bytes", n->store_used_bytes);
        dctl_add_u64(a, item, "store_limit_bytes", n->store_limit_bytes);
        dctl_add_u64(a, item, "disk_free_bytes", n->disk_free_bytes);
    }
}

static void add_work(struct chassis_arena *a, struct dctl_node *map, const struct survey_report *r)
{
    struct dctl_node *list = dctl_add(map, "groups", dctl_list(a));
    for (size_t i = 0; i < r->n_groups; i++) {
        const struct survey_group *g = &r->groups[i];
        struct dctl_node *item = add_map(a, list);
        dctl_add_text(a, item, "stream", g->stream);
        dctl_add_text(a, item, "name", g->name);
        dctl_add_u64(a, item, "members", g->n_members);
        dctl_add_u64(a, item, "lag", g->lag);
        add_time(a, item, "oldest", g->oldest_ns);
        dctl_add_u64(a, item, "dead_letters", g->dead_letters);
        dctl_add_u64(a, item, "lost", g->lost);
    }
    list = dctl_add(map, "routes", dctl_list(a));
    for (size_t i = 0; i < r->n_routes; i++) {
        struct dctl_node *item = add_map(a, list);
        dctl_add_text(a, item, "name", r->routes[i].name);
        dctl_add_u64(a, item, "instances", r->routes[i].n_endpoints);
        dctl_add_u64(a, item, "usable", r->routes[i].n_usable);
        dctl_add_bool(a, item, "quarantined", r->routes[i].quarantined);
    }
}

struct dctl_node *dctl_survey_tree(struct dctl *d, const struct survey_report *r, bool all)
{
    struct chassis_arena *a = &d->arena;
    struct dctl_node *map = dctl_map(a);
    dctl_add_text(a, map, "status",
                  r->n_errors != 0     ? "error"
                  : r->n_findings != 0 ? "warning"
                                       : "ok");
    add_time(a, map, "time", r->time_ns);
    dctl_add_u64(a, map, "errors", r->n_errors);
    dctl_add_u64(a, map, "warnings", r->n_findings - r->n_errors);
    struct dctl_node *list = dctl_add(map, "findings", dctl_list(a));
    for (size_t i = 0; i < r->n_findings; i++) {
        dctl_add_finding(a, list, &r->findings[i]);
    }
    list = dctl_add(map, "services", dctl_list(a));
    for (size_t i = 0; i < r->n_services; i++) {
        add_service(a, add_map(a, list), &r->services[i]);
    }
    if (all) {
        list = dctl_add(map, "clusters", dctl_list(a));
        for (size_t i = 0; i < r->n_clusters; i++) {
            add_cluster(a, add_map(a, list), &r->clusters[i]);
        }
        add_work(a, map, r);
    }
    return map;
}
