/* The links of a term: opening and closing, and what their owner asks. */
#include "catalyst/broker/catalog.h"
#include "catalyst/sites/link/internal.h"

#define UNCOPIED_NS (7 * 86400 * CHASSIS_TIME_S_NS)

enum { CHECKPOINT_S = 30, MEMORY_MAX = 256 << 20, CAUSES_MAX = 20 };

static struct cat_peer *find_peer(struct cat_links *all, const char *name)
{
    return cat_named_find(&all->peers, chassis_view_str(name));
}

/* ---- the routes of a site ---- */

/* Streams exist, and losses count, from the moment that a site knows of them. */
static void prepare_routes(struct cat_links *all)
{
    struct cat_peer *centre = find_peer(all, CAT_LINK_CENTRE);
    struct cat_stream_info info;
    for (uint32_t i = 0; i < all->routes->n; i++) {
        const struct cat_link_route *route = &all->routes->list[i];
        struct cat_flow *f = cat_flow_of(centre, chassis_view_str(route->stream), route->up);
        if (f->sends) {
            cat_outflow_stream(f, &info, &(struct chassis_error){0});
            cat_outflow_report_confirmed(f);
        } else {
            cat_copied_get(f->stream, &info, &(struct chassis_error){0});
        }
    }
    cat_clock_history_update(all);
}

void cat_links_set_routes(struct cat_links *all, const struct cat_link_routes *routes)
{
    bool same = all->routes->n == routes->n;
    for (uint32_t i = 0; same && i < routes->n; i++) {
        same = routes->list[i].up == all->routes->list[i].up &&
               strcmp(routes->list[i].stream, all->routes->list[i].stream) == 0;
    }
    if (!same || !all->routes_from_centre) {
        all->routes_from_centre = true;
        *all->routes = *routes;
        cat_links_checkpoint(all); /* for the position in a stream that is no longer copied */
        cat_links_save_routes(all);
    }
    prepare_routes(all);
}

static uint64_t first_unsent(void *data, struct chassis_view stream, uint32_t number)
{
    struct cat_links *all = data;
    if (all->o.centre) { /* the loss of a command can be counted only after it was read */
        const struct cat_copied *copied = cat_named_find(&all->streams, stream);
        return copied != NULL ? cat_index_unread(copied) : UINT64_MAX;
    }
    for (uint32_t i = 0; i < all->routes->n; i++) {
        const struct cat_link_route *route = &all->routes->list[i];
        if (route->up && chassis_view_eq(stream, chassis_view_str(route->stream))) {
            const struct cat_flow *f = cat_flow_of(find_peer(all, CAT_LINK_CENTRE), stream, true);
            return f->row.number == number ? f->row.position + 1 : 1;
        }
    }
    return UINT64_MAX;
}

/* ---- for the owner ---- */

uint64_t cat_links_unsettled(struct cat_links *all, struct chassis_view stream)
{
    struct cat_stream_info info;
    if (cat_stream_get(all->o.broker, stream, &info, NULL) != 0) {
        return 0;
    }
    uint64_t first = first_unsent(all, stream, info.number);
    return first <= info.log.readable ? info.log.readable - first + 1 : 0;
}

const char *cat_links_uncopied(struct cat_links *all, uint64_t *ret_events)
{
    int64_t now_ns = cat_clock_wall(cat_broker_clock(all->o.broker));
    struct cat_stream_info info;
    for (const struct cat_flow *f = find_peer(all, CAT_LINK_CENTRE)->flows; f != NULL;
         f = f->next) {
        if (!f->sends || cat_link_routes_have(all->routes, f->stream->named.name, true) ||
            cat_stream_get(all->o.broker, cat_flow_stream(f), &info, NULL) != 0 ||
            info.number != f->row.number) {
            continue;
        }
        uint64_t first = MAX(f->row.position + 1, info.log.first);
        if (first <= info.log.readable &&
            now_ns - cat_stream_time_of(all->o.broker, cat_flow_stream(f), first) < UNCOPIED_NS) {
            *ret_events = info.log.readable + 1 - first;
            return f->stream->named.name;
        }
    }
    return NULL;
}

void cat_links_disconnect(struct cat_links *all, const char *name, const char *why)
{
    struct cat_peer *peer = find_peer(all, name);
    if (peer != NULL && peer->greeting != NULL) {
        cat_link_refuse(peer->greeting, why);
    }
    if (peer != NULL && peer->rival != NULL) {
        cat_link_refuse(peer->rival, why);
    }
    if (peer != NULL && peer->link != NULL) {
        cat_link_refuse(peer->link, why);
    }
}

void cat_links_ping(struct cat_links *all)
{
    struct cat_link *link = find_peer(all, CAT_LINK_CENTRE)->link;
    if (link != NULL && link->pinged_ns <= link->heard_ns) {
        link->pinged_ns = chassis_now_ns(all->o.loop);
        link->ping_due = true;
        cat_link_wake(link);
        chassis_post_after(all->o.loop, &link->timer, 0);
    }
}

void cat_links_skip_settled(struct cat_links *all, const char *site)
{
    const struct cat_peer *peer = find_peer(all, site);
    struct cat_stream_info info;
    for (struct cat_flow *f = peer != NULL ? peer->flows : NULL; f != NULL; f = f->next) {
        if (f->sends && cat_stream_get(all->o.broker, cat_flow_stream(f), &info, NULL) == 0 &&
            info.number == f->row.number && f->row.position >= cat_outflow_above(f, FLOOR_ALL) &&
            cat_outflow_set_floor(f, FLOOR_ALL, f->row.position)) {
            cat_flow_save(f, NULL); /* or the next checkpoint does */
        }
    }
}

void cat_links_reset_counts(struct cat_links *all, const char *site)
{
    const struct cat_peer *peer = find_peer(all, site);
    for (struct cat_flow *f = peer != NULL ? peer->flows : NULL; f != NULL; f = f->next) {
        if (f->row.stored != 0 || f->row.lost != 0 || cat_flow_dropped(f) != 0) {
            f->row.stored = f->row.lost = f->row.announced = 0;
            cat_flow_changed(f);
            cat_flow_save(f, NULL);
        }
    }
}

void cat_links_set_silence(struct cat_links *all, const char *site, uint64_t silence_ms)
{
    const struct cat_peer *peer = find_peer(all, site);
    if (peer != NULL && peer->link != NULL) {
        cat_link_set_silence(peer->link, silence_ms * CHASSIS_NS_PER_MS);
    }
}

/* With several addresses the cause changes at each attempt, and an outage may last for weeks. */
void cat_links_unreachable(struct cat_links *all, const char *why)
{
    struct cat_peer *centre = find_peer(all, CAT_LINK_CENTRE);
    if (all->n_causes < CAUSES_MAX && (centre->why == NULL || strcmp(centre->why, why) != 0)) {
        all->n_causes++;
        chassis_log_warn(all->o.log, "the centre cannot be reached", chassis_f_str("why", why));
    }
    cat_text_set(&centre->why, why);
}

bool cat_links_connected(struct cat_links *all, const char *name, uint64_t *ret_heard_ns)
{
    const struct cat_peer *peer = find_peer(all, name);
    *ret_heard_ns = peer != NULL ? peer->heard_ns : 0;
    return peer != NULL && peer->link != NULL;
}

static uint64_t backlog_of(struct cat_links *all, const struct cat_flow *f,
                           struct cat_copied *stream, struct cat_recipient to)
{
    struct cat_stream_info info;
    if (cat_stream_get(all->o.broker, chassis_view_str(stream->named.name), &info, NULL) != 0) {
        return 0;
    }
    to.class_from = f != NULL ? cat_outflow_above(f, FLOOR_CLASS) : 0;
    uint64_t position =
        f != NULL && f->row.number == info.number ? MAX(f->row.position, f->row.base) : 0;
    uint64_t from = MAX(position + 1, info.log.first), end = info.log.readable + 1;
    if (!all->o.centre) {
        return from < end ? end - from : 0;
    }
    return all->closed == NULL && cat_index_open(stream, NULL) == 0
               ? cat_index_count(stream, to, from, end)
               : 0;
}

static void describe_streams(struct cat_links *all, const char *name, struct cat_link_status *out)
{
    struct cat_link_routes routes = {0};
    if (all->o.centre) {
        cat_dropped_count_site(all, name);
        all->o.ops->routes(all->o.data, name, &routes);
    } else {
        routes = *all->routes;
    }
    for (uint32_t i = 0; i < routes.n; i++) {
        struct cat_link_stream_status *s = &out->streams[out->n_streams++];
        struct cat_copied *stream = cat_copied_of(all, chassis_view_str(routes.list[i].stream));
        bool sends = routes.list[i].up != all->o.centre;
        const struct cat_flow *f = cat_flow_find(find_peer(all, name), stream, sends);
        s->route = routes.list[i];
        if (sends) {
            s->backlog =
                backlog_of(all, f, stream, (struct cat_recipient){name, routes.class_name, 0});
        }
        if (f != NULL) {
            const char *refusal = f->refusal != NULL || sends ? f->refusal : f->in.sender_refusal;
            s->stored = f->row.stored;
            s->lost = f->row.lost + cat_flow_dropped(f);
            snprintf(s->refusal, sizeof s->refusal, "%s", refusal != NULL ? refusal : "");
        }
    }
}

void cat_links_status(struct cat_links *all, const char *name, struct cat_link_status *ret_status)
{
    const struct cat_peer *peer = find_peer(all, name);
    const struct cat_clock *clock = cat_broker_clock(all->o.broker);
    struct cat_link_status *out = memset(ret_status, 0, sizeof *ret_status);
    out->connected = cat_links_connected(all, name, &out->heard_ns);
    if (out->connected) {
        out->silent = cat_link_is_silent(peer->link);
        memcpy(out->address, peer->link->address, sizeof out->address);
    }
    if (peer != NULL && peer->why != NULL) {
        snprintf(out->why, sizeof out->why, "%s", peer->why);
    }
    out->holding_commands = all->holding_commands;
    out->has_offset = clock->has_centre;
    if (out->has_offset) {
        int64_t centre_ns = cat_clock_centre(clock);
        out->offset_ms =
            (centre_ns - clock->wall_ns(clock->wall_data)) / (int64_t)CHASSIS_NS_PER_MS;
    }
    describe_streams(all, name, out);
    for (const struct cat_flow *f = peer != NULL ? peer->flows : NULL; f != NULL; f = f->next) {
        out->lost += f->row.lost + cat_flow_dropped(f);
    }
}

/* ---- closing ---- */

static void peer_free(void *item)
{
    struct cat_peer *peer = item;
    for (struct cat_flow *f = peer->flows, *next; f != NULL; f = next) {
        next = f->next;
        if (f->sends) {
            chassis_buf_fini(&f->out.frames);
            chassis_buf_fini(&f->out.entries);
        } else {
            chassis_buf_fini(&f->in.queue);
            chassis_buf_fini(&f->in.batch);
            chassis_buf_fini(&f->in.partial);
            free(f->in.storing);
            free(f->in.sender_refusal);
        }
        free(f->refusal);
        free(f);
    }
    free(peer->why);
    free(peer);
}

static void stream_free(void *item)
{
    free(((struct cat_copied *)item)->clocks);
    free(item);
}

static void links_free(struct cat_links *all)
{
    chassis_table_fini(&all->peers, peer_free);
    chassis_table_fini(&all->streams, stream_free);
    chassis_buf_fini(&all->out);
    chassis_buf_fini(&all->head);
    chassis_buf_fini(&all->records.bytes);
    chassis_gauge_set(all->metrics.links, 0);
    chassis_gauge_set(all->metrics.memory, 0);
    chassis_gauge_set(all->metrics.holding, 0);
    free(all->routes);
    free(all);
}

void cat_links_abandon(struct cat_links *all)
{
    chassis_list_foreach_safe (item, &all->links) {
        cat_link_free(chassis_list_entry(item, struct cat_link, of_all));
    }
    chassis_list_foreach_safe (item, &all->ended) {
        cat_link_free(chassis_list_entry(item, struct cat_link, of_all));
    }
    for (void *s = NULL; (s = chassis_table_next(&all->streams, s)) != NULL;) {
        cat_index_free(s, true);
    }
    cat_saves_abandon(all);
    cat_announcements_abandon(all);
    links_free(all);
}

/* The last checkpoint follows the last publish, and the close follows that checkpoint. */
static void finish_closing(struct cat_links *all)
{
    cat_links_checkpoint(all);
    if (all->holds != 0) {
        return;
    }
    void (*closed)(void *) = all->closed;
    void *data = all->closed_data;
    cat_catalog_before_removal(cat_broker_catalog(all->o.broker), CAT_SAVER_SITES, NULL, NULL);
    cat_broker_set_forwarder(all->o.broker, (struct cat_forwarder){0});
    links_free(all);
    closed(data);
}

void cat_links_close(struct cat_links *all, void (*closed)(void *data), void *data)
{
    all->closed = closed;
    all->closed_data = data;
    chassis_cancel(all->o.loop, &all->timer);
    if (!all->o.centre) {
        cat_links_save_time(all);
    }
    while (!chassis_list_empty(&all->links)) {
        cat_link_refuse(chassis_list_entry(all->links.next, struct cat_link, of_all),
                        "Catalyst is stopping, or its leader is changing");
    }
    for (struct cat_peer *p = NULL; (p = chassis_table_next(&all->peers, p)) != NULL;) {
        for (struct cat_flow *f = p->flows; f != NULL; f = f->next) {
            chassis_cancel(all->o.loop, &f->retry);
        }
        if (all->o.centre) {
            cat_dropped_count_site(all, p->named.name);
        }
    }
    for (void *s = NULL; (s = chassis_table_next(&all->streams, s)) != NULL;) {
        cat_index_free(s, false);
    }
    chassis_defer(all->o.loop, &all->task);
}

/* ---- work ---- */

static void on_task(struct chassis_task *task)
{
    struct cat_links *all = chassis_container_of(task, struct cat_links, task);
    while (!chassis_list_empty(&all->woken)) {
        struct cat_link *link = chassis_list_entry(all->woken.next, struct cat_link, woken);
        chassis_list_remove(&link->woken);
        cat_link_write(link);
    }
    while (!chassis_list_empty(&all->ended)) {
        struct cat_link *link = chassis_list_entry(all->ended.next, struct cat_link, of_all);
        struct cat_peer *peer = link->peer;
        cat_link_free(link);
        if (peer != NULL && peer->link == NULL) {
            cat_peer_report_down(peer);
        }
    }
    chassis_gauge_set(all->metrics.memory, (int64_t)all->memory);
    if (all->closed != NULL && all->holds == 0 && !task->queued) {
        finish_closing(all);
    }
}

static void on_timer(struct chassis_timer *timer)
{
    struct cat_links *all = chassis_container_of(timer, struct cat_links, timer);
    if (all->routes_unsaved) {
        cat_links_save_routes(all);
    }
    if (!all->o.centre) {
        cat_links_check_time(all);
        cat_links_save_name(all, NULL);
        prepare_routes(all);
    }
    for (struct cat_peer *p = NULL;
         all->o.centre && (p = chassis_table_next(&all->peers, p)) != NULL;) {
        cat_dropped_count_site(all, p->named.name);
    }
    cat_links_send_withheld_time(all);
    if (cat_links_need_checkpoint(all)) {
        cat_links_checkpoint(all);
    }
    for (struct cat_peer *p = NULL; (p = chassis_table_next(&all->peers, p)) != NULL;) {
        for (struct cat_flow *f = p->flows; f != NULL; f = f->next) {
            cat_inflow_announce(f);
        }
    }
    chassis_post_after(all->o.loop, timer, CHECKPOINT_S * CHASSIS_NS_PER_S);
}

/* ---- opening ---- */

static struct chassis_counter *bytes_that_are(const char *direction)
{
    return chassis_counter("catalyst_site_link_bytes_total",
                           "Bytes of frames on the links of sites, without TLS and TCP.",
                           &(struct chassis_label){"direction", direction}, 1);
}

static struct chassis_counter *events_that_are(const char *outcome)
{
    return chassis_counter("catalyst_site_link_events_total",
                           "Events that this end of the links of sites has received or missed.",
                           &(struct chassis_label){"outcome", outcome}, 1);
}

static void register_metrics(struct cat_links *all)
{
    all->metrics.links = chassis_gauge("catalyst_site_links",
                                       "Links between sites and centre that are up.", NULL, 0);
    all->metrics.memory =
        chassis_gauge("catalyst_site_link_memory_bytes",
                      "Bytes that have arrived on the links of sites and are not stored.", NULL, 0);
    all->metrics.holding = chassis_gauge(
        "catalyst_site_holding_commands",
        "1 while this site holds commands until it learns the centre's time.", NULL, 0);
    all->metrics.sent = bytes_that_are("sent");
    all->metrics.received = bytes_that_are("received");
    all->metrics.stored = events_that_are("stored");
    all->metrics.lost = events_that_are("lost");
}

static void init_site(struct cat_links *all)
{
    all->routes = chassis_base_zalloc(sizeof *all->routes);
    if (all->o.first_routes != NULL) {
        *all->routes = *all->o.first_routes;
    }
    all->o.first_routes = NULL;
    cat_peer_of(all, chassis_view_str(CAT_LINK_CENTRE));
}

int cat_links_open(const struct cat_links_options *options, struct cat_links **ret_links,
                   struct chassis_error *err)
{
    struct cat_links *all = chassis_base_zalloc(sizeof *all);
    *all = (struct cat_links){.o = *options, .task.run = on_task, .timer.run = on_timer};
    struct chassis_list *lists[] = {&all->links,   &all->woken,   &all->ended,
                                    &all->dirty,   &all->commits, &all->holding,
                                    &all->waiting, &all->scans,   &all->announcements};
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        chassis_list_init(lists[i]);
    }
    all->o.memory_max = options->memory_max != 0 ? options->memory_max : MEMORY_MAX;
    all->instance = options->seed;
    while (all->instance == 0) {
        chassis_base_random_bytes(&all->instance, sizeof all->instance);
    }
    chassis_prng_init(&all->prng, all->instance);
    register_metrics(all);
    if (!options->centre) {
        init_site(all);
    }
    int rc = cat_links_load(all, err);
    if (rc != 0) {
        links_free(all);
        return rc;
    }
    if ((options->planted & CAT_PLANTED_LATE_SAVE) == 0) {
        cat_catalog_before_removal(cat_broker_catalog(options->broker), CAT_SAVER_SITES,
                                   cat_links_checkpoint, all);
    }
    cat_broker_set_forwarder(options->broker,
                             (struct cat_forwarder){first_unsent, cat_links_held, all,
                                                    cat_clock_history_before_append,
                                                    cat_dropped_before_purge});
    chassis_post_after(options->loop, &all->timer, 0);
    *ret_links = all;
    return 0;
}
