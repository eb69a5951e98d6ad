/* Commands that the centre will never send to a site: they were removed while it had no link, or its
 * class has changed. The centre counts them as lost, and saves that count before the removal.
 * On a link that is up the site counts instead, because it knows which ones have arrived. */
#include "catalyst/sites/link/internal.h"

/* The flow of a route that goes down, also if the site has never connected. Otherwise NULL. */
static struct cat_flow *flow_down(struct cat_links *all, const char *site,
                                  const struct cat_link_route *route,
                                  struct cat_stream_info *ret_info)
{
    struct chassis_view stream = chassis_view_str(route->stream);
    if (route->up || cat_stream_get(all->o.broker, stream, ret_info, NULL) != 0) {
        return NULL;
    }
    struct cat_flow *f = cat_flow_of(cat_peer_of(all, chassis_view_str(site)), stream, true);
    if (f->row.number != ret_info->number &&
        (f->out.state == OUTFLOW_OPEN ||
         cat_outflow_stream(f, ret_info, &(struct chassis_error){0}) != 0)) {
        return NULL;
    }
    if (all->closed == NULL) {
        cat_index_open(f->stream, NULL);
    }
    return f;
}

/* Counts the commands before `end` that still wait. Returns whether there are any. */
static bool drop(struct cat_flow *f, const char *site, const char *class_name, uint64_t end)
{
    uint64_t from = MAX(f->row.position, f->row.base) + 1;
    if (from >= end) {
        return false;
    }
    const struct cat_recipient to = {site, class_name, cat_outflow_above(f, FLOOR_CLASS)};
    uint64_t n = cat_index_count(f->stream, to, from, end);
    if (n == 0) {
        return false;
    }
    f->row.announced += n;
    chassis_counter_add(f->peer->all->metrics.lost, n);
    cat_flow_changed(f);
    return true;
}

/* ---- removals ---- */

/* `purged` may be NULL. Otherwise it is about to lose its events before `keep_from`. */
static void count_removed(struct cat_links *all, const char *site, const struct cat_copied *purged,
                          uint64_t keep_from)
{
    struct cat_link_routes routes = {0};
    struct cat_stream_info info;
    all->o.ops->routes(all->o.data, site, &routes);
    for (uint32_t i = 0; i < routes.n; i++) {
        struct cat_flow *f = flow_down(all, site, &routes.list[i], &info);
        if (f == NULL || f->out.state == OUTFLOW_OPEN) {
            continue;
        }
        uint64_t end = f->stream == purged ? keep_from : info.log.first;
        if (drop(f, site, routes.class_name, end)) {
            f->row.base = end - 1;
        }
    }
}

static void count_removed_of_all(struct cat_links *all, const struct cat_copied *purged,
                                 uint64_t keep_from)
{
    for (struct cat_peer *p = NULL; (p = chassis_table_next(&all->peers, p)) != NULL;) {
        count_removed(all, p->named.name, purged, keep_from);
    }
}

void cat_dropped_count_site(struct cat_links *all, const char *site)
{
    count_removed(all, site, NULL, 0);
}

void cat_dropped_count_all(struct cat_links *all)
{
    struct cat_stream_info info;
    bool removed = false;
    for (struct cat_copied *s = NULL; (s = chassis_table_next(&all->streams, s)) != NULL;) {
        if (s->index != NULL &&
            cat_stream_get(all->o.broker, chassis_view_str(s->named.name), &info, NULL) == 0) {
            removed |= s->counted_first != info.log.first;
            s->counted_first = info.log.first;
        }
    }
    if (removed) {
        count_removed_of_all(all, NULL, 0);
    }
}

void cat_dropped_before_purge(void *links, struct chassis_view name, uint64_t keep_from)
{
    struct cat_links *all = links;
    const struct cat_copied *stream = cat_named_find(&all->streams, name);
    if (stream != NULL && stream->index != NULL) {
        count_removed_of_all(all, stream, keep_from);
    }
}

/* ---- changes of a class ---- */

int cat_links_check_backlogs(struct cat_links *all, struct chassis_error *err)
{
    for (struct cat_copied *s = NULL; (s = chassis_table_next(&all->streams, s)) != NULL;) {
        if (cat_index_unread(s) != UINT64_MAX) {
            return chassis_error_set(
                err, CHASSIS_UNAVAILABLE,
                "the centre is still reading the commands in stream '%s': try again",
                s->named.name);
        }
    }
    return 0;
}

void cat_links_change_routes(struct cat_links *all, const char *site,
                             const struct cat_link_routes *to)
{
    struct cat_link_routes from = {0};
    struct cat_stream_info info;
    all->o.ops->routes(all->o.data, site, &from);
    for (uint32_t i = 0; i < from.n; i++) {
        struct cat_flow *f = flow_down(all, site, &from.list[i], &info);
        bool stays = cat_link_routes_have(to, from.list[i].stream, false);
        if (f == NULL || (stays && strcmp(from.class_name, to->class_name) == 0)) {
            continue;
        }
        /* In a stream that stays, the commands that name the site still arrive. */
        if (drop(f, stays ? "" : site, from.class_name, info.log.readable + 1)) {
            cat_outflow_set_floor(f, stays ? FLOOR_CLASS : FLOOR_ALL, info.log.readable);
            cat_flow_save(f, NULL); /* or the next checkpoint does */
        }
    }
}

void cat_links_skip_class(struct cat_links *all, const char *site)
{
    struct cat_link_routes routes = {0};
    struct cat_stream_info info;
    all->o.ops->routes(all->o.data, site, &routes);
    for (uint32_t i = 0; i < routes.n; i++) {
        struct cat_flow *f = flow_down(all, site, &routes.list[i], &info);
        if (f != NULL) {
            cat_outflow_set_floor(f, FLOOR_CLASS, info.log.readable);
            cat_flow_save(f, NULL);
        }
    }
}
