/* The tables of dctl top. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "status.h"

#define LOAD_COLUMNS "CALLS/S,ERR%,P50,P99,REFUSED,CPU%,MEM"

const char *const top_order_names[TOP_ORDERS] = {"name", "calls", "errors", "p99", "cpu", "memory"};

static void cell(struct dctl *d, struct dctl_node *row, const char *key, const char *format, ...)
    CHASSIS_PRINTF(4, 5);
static void cell(struct dctl *d, struct dctl_node *row, const char *key, const char *format, ...)
{
    struct chassis_buf text = {0};
    va_list args;
    va_start(args, format);
    chassis_buf_vprintf(&text, format, args);
    va_end(args);
    if (text.len != 0) {
        dctl_add_view(&d->arena, row, key, chassis_buf_view(&text));
    }
    chassis_buf_fini(&text);
}

static struct dctl_node *add_row(struct dctl *d, struct dctl_node *rows)
{
    return dctl_add(rows, NULL, dctl_map(&d->arena));
}

static void size_cell(struct dctl *d, struct dctl_node *row, const char *key, double bytes)
{
    double mib = bytes / (1 << 20);
    if (mib < 1024) {
        cell(d, row, key, "%.0fM", mib);
    } else {
        cell(d, row, key, "%.1fG", mib / 1024);
    }
}

static double error_share(const struct survey_load *l)
{
    return l->figures[SURVEY_CALLS] > 0 ? l->figures[SURVEY_ERRORS] / l->figures[SURVEY_CALLS] : 0;
}

static void load_cells(struct dctl *d, struct dctl_node *row, const struct survey_load *l)
{
    const double *f = l->figures;
    if (!l->known) {
        return;
    }
    cell(d, row, "calls/s", "%.*f", f[SURVEY_CALLS] < 10, f[SURVEY_CALLS]);
    cell(d, row, "err%", "%.0f", 100 * error_share(l));
    if (f[SURVEY_P99] > 0) {
        cell(d, row, "p50", "%.*fms", f[SURVEY_P50] < 0.1, 1000 * f[SURVEY_P50]);
        cell(d, row, "p99", "%.*fms", f[SURVEY_P99] < 0.1, 1000 * f[SURVEY_P99]);
    }
    cell(d, row, "refused", "%.*f", f[SURVEY_REFUSED] > 0 && f[SURVEY_REFUSED] < 10,
         f[SURVEY_REFUSED]);
    cell(d, row, "cpu%", "%.0f", 100 * f[SURVEY_CPU]);
    size_cell(d, row, "mem", f[SURVEY_MEMORY]);
}

/* ---- services ---- */

static double rank_of(const struct survey_service *s, enum top_order order)
{
    static const enum survey_figure figures[TOP_ORDERS] = {[TOP_BY_CALLS] = SURVEY_CALLS,
                                                           [TOP_BY_P99] = SURVEY_P99,
                                                           [TOP_BY_CPU] = SURVEY_CPU,
                                                           [TOP_BY_MEMORY] = SURVEY_MEMORY};
    return order == TOP_BY_NAME     ? 0
           : order == TOP_BY_ERRORS ? error_share(&s->load)
                                    : s->load.figures[figures[order]];
}

static int highest_first(const void *a, const void *b, void *order)
{
    const struct survey_service *x = a, *y = b;
    double p = rank_of(x, *(enum top_order *)order), q = rank_of(y, *(enum top_order *)order);
    return p > q ? -1 : p < q ? 1 : strcmp(x->name, y->name);
}

const struct survey_service *top_sorted(struct dctl *d, const struct survey_report *r,
                                        enum top_order order)
{
    struct survey_service *all = chassis_arena_alloc(&d->arena, (r->n_services + 1) * sizeof *all);
    memcpy(all, r->services, r->n_services * sizeof *all);
    qsort_r(all, r->n_services, sizeof *all, highest_first, &order);
    return all;
}

static const char *services(struct dctl *d, const struct survey_report *r, enum top_order order,
                            struct dctl_node *rows)
{
    const struct survey_service *all = top_sorted(d, r, order);
    for (size_t i = 0; i < r->n_services; i++) {
        struct dctl_node *row = add_row(d, rows);
        cell(d, row, "service", "%.40s", all[i].name);
        cell(d, row, "inst", "%zu/%zu", all[i].n_healthy, all[i].n_instances);
        load_cells(d, row, &all[i].load);
    }
    return "SERVICE,INST," LOAD_COLUMNS;
}

static const char *instances(struct dctl *d, const struct survey_report *r, const char *service,
                             struct dctl_node *rows)
{
    for (size_t i = 0; i < r->n_services; i++) {
        const struct survey_service *s = &r->services[i];
        for (size_t k = 0; strcmp(s->name, service) == 0 && k < s->n_instances; k++) {
            struct dctl_node *row = add_row(d, rows);
            cell(d, row, "address", "%.60s", s->instances[k].address);
            cell(d, row, "state", "%s", s->instances[k].state);
            cell(d, row, "version", "%.20s", s->instances[k].version);
            cell(d, row, "pid", "%s", s->instances[k].pid);
            load_cells(d, row, &s->instances[k].load);
        }
    }
    return "ADDRESS,STATE," LOAD_COLUMNS ",VERSION,PID";
}

/* ---- the platform ---- */

static const char *streams(struct dctl *d, const struct survey_report *r, struct dctl_node *rows)
{
    for (size_t i = 0; i < r->n_groups; i++) {
        const struct survey_group *g = &r->groups[i];
        struct dctl_node *row = add_row(d, rows);
        cell(d, row, "stream", "%s", g->stream);
        cell(d, row, "group", "%s", g->name);
        cell(d, row, "members", "%zu", g->n_members);
        cell(d, row, "lag", "%" PRIu64, g->lag);
        if (g->oldest_ns != 0 && g->oldest_ns < r->time_ns) {
            uint64_t s = (r->time_ns - g->oldest_ns) / SURVEY_SECOND_NS;
            cell(d, row, "behind", "%" PRIu64 "%c",
                 s < 120    ? s
                 : s < 7200 ? s / 60
                            : s / 3600,
                 s < 120    ? 's'
                 : s < 7200 ? 'm'
                            : 'h');
        }
        cell(d, row, "dead", "%" PRIu64, g->dead_letters);
        cell(d, row, "lost", "%" PRIu64, g->lost);
    }
    return "STREAM,GROUP,MEMBERS,LAG,BEHIND,DEAD,LOST";
}

static void node_cells(struct dctl *d, struct dctl_node *row, const struct survey_node *n)
{
    cell(d, row, "node", "%s", n->name);
    cell(d, row, "address", "%s", n->address);
    cell(d, row, "role", "%s", n->connected ? n->role : n->unstarted ? "invited" : "unreachable");
    cell(d, row, "version", "%.20s", n->version);
    if (n->store_limit_bytes != 0) {
        cell(d, row, "applied", "%" PRIu64, n->applied);
        cell(d, row, "store", "%.0f%%",
             100 * (double)n->store_used_bytes / (double)n->store_limit_bytes);
    }
    if (n->disk_reserve_bytes != 0) {
        size_cell(d, row, "disk free", (double)n->disk_free_bytes);
    }
}

static const char *cluster(struct dctl *d, const struct survey_report *r, struct dctl_node *rows)
{
    for (size_t i = 0; i < r->n_clusters; i++) {
        for (size_t k = 0; k < r->clusters[i].n_nodes; k++) {
            struct dctl_node *row = add_row(d, rows);
            cell(d, row, "service", "%.40s", r->clusters[i].service);
            node_cells(d, row, &r->clusters[i].nodes[k]);
        }
    }
    return "SERVICE,NODE,ROLE,APPLIED,STORE,DISK FREE,VERSION,ADDRESS";
}

static const char *routes(struct dctl *d, const struct survey_report *r, struct dctl_node *rows)
{
    for (size_t i = 0; i < r->n_routes; i++) {
        const struct survey_route *route = &r->routes[i];
        struct dctl_node *row = add_row(d, rows);
        cell(d, row, "route", "%s", route->name);
        if (route->n_targets != 0) {
            cell(d, row, "usable", "%zu/%zu", route->n_usable, route->n_endpoints);
        }
        cell(d, row, "problem", "%s", route->quarantined ? "quarantined" : route->unusable_reason);
    }
    return "ROUTE,USABLE,PROBLEM";
}

void top_print_view(struct dctl *d, const struct survey_report *r, enum top_view view,
                    enum top_order order, const char *service)
{
    if (view == TOP_FINDINGS) {
        dctl_print_findings(d, r, SIZE_MAX);
        return;
    }
    struct dctl_node *rows = dctl_list(&d->arena);
    const char *columns = view == TOP_SERVICES    ? services(d, r, order, rows)
                          : view == TOP_INSTANCES ? instances(d, r, service, rows)
                          : view == TOP_STREAMS   ? streams(d, r, rows)
                          : view == TOP_CLUSTER   ? cluster(d, r, rows)
                                                  : routes(d, r, rows);
    dctl_print_table(d, rows, columns);
}
