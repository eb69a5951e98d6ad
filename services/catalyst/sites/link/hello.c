/* How a link begins: who is admitted, and which streams are copied. */
#include "base/view.h"
#include "catalyst/sites/link/internal.h"
#include "catalyst/sites/link/settings.h"

#define NEWER "a newer link has the same key"

void cat_hello_append(struct cat_link *link, struct chassis_buf *out)
{
    struct cat_links *all = link->all;
    struct chassis_buf *head = &all->head, route = {0};
    chassis_buf_clear(head);
    wire_append_varint(head, HELLO_VERSION, CAT_LINK_VERSION);
    if (all->o.centre) {
        wire_append_nonzero(head, HELLO_TIME, cat_links_time_ms(all));
    } else {
        wire_append_varint(head, HELLO_INSTANCE, all->instance);
        wire_append_nonzero(head, HELLO_DIGEST, all->records.digest);
        wire_append_nonzero(head, HELLO_BYTES, all->records.bytes.len);
        wire_append_nonzero(head, HELLO_TUNNELS, all->o.ops->tunnel != NULL);
    }
    if (all->earlier_site[0] != '\0') {
        wire_append_bytes(head, HELLO_EARLIER, chassis_view_str(all->earlier_site));
    }
    for (uint32_t i = 0; i < link->n_flows; i++) {
        chassis_buf_clear(&route);
        wire_append_bytes(&route, ROUTE_STREAM, cat_flow_stream(link->flows[i]));
        wire_append_nonzero(&route, ROUTE_UP, !link->flows[i]->sends);
        struct chassis_view settings = cat_route_settings_get(all->o.broker, link->class_name,
                                                              link->flows[i]->stream->named.name);
        if (settings.len != 0) {
            wire_append_bytes(&route, ROUTE_SETTINGS, settings);
        }
        wire_append_bytes(head, HELLO_ROUTES, chassis_buf_view(&route));
    }
    chassis_buf_fini(&route);
    cat_frame_append(out, FRAME_HELLO, chassis_buf_view(head), chassis_view(NULL, 0));
}

static void attach(struct cat_link *link, const struct cat_link_routes *routes)
{
    memcpy(link->class_name, routes->class_name, sizeof link->class_name);
    for (uint32_t i = 0; i < routes->n; i++) {
        const struct cat_link_route *route = &routes->list[i];
        struct cat_flow *f = cat_flow_of(link->peer, chassis_view_str(route->stream),
                                         route->up != link->all->o.centre);
        if (f->link != NULL) { /* the routes name it twice */
            continue;
        }
        f->link = link;
        f->route = link->n_flows;
        f->round = 0;
        link->flows[link->n_flows++] = f;
        if (!f->sends) {
            cat_inflow_attached(f);
        }
    }
}

void cat_link_begin(struct cat_link *link)
{
    struct cat_links *all = link->all;
    struct cat_peer *peer = link->peer;
    struct cat_link_routes routes = {0};
    CHASSIS_ASSERT(peer->link == NULL);
    link->state = LINK_GREETING;
    cat_peer_report_down(peer);
    if (all->o.centre) {
        all->o.ops->routes(all->o.data, peer->named.name, &routes);
    }
    link->state = LINK_UP;
    link->hello_due = all->o.centre;
    link->heard_ns = peer->heard_ns = chassis_now_ns(all->o.loop);
    peer->link = link;
    if (!all->o.copies_nothing) {
        attach(link, all->o.centre ? &routes : all->routes);
    }
    chassis_post_after(all->o.loop, &link->timer, 0);
    cat_link_wake(link);
    chassis_gauge_add(all->metrics.links, 1);
    chassis_log_info(all->o.log, "link up", chassis_f_str("peer", peer->named.name),
                     chassis_f_str("address", link->address));
    peer->announced = true;
    if (all->o.ops->up != NULL) {
        all->o.ops->up(all->o.data, peer->named.name);
    }
}

/* A key has at most one link in each state, so a stolen one cannot use up the port. */
int cat_link_admit(struct cat_link *link, struct chassis_error *err)
{
    struct cat_links *all = link->all;
    const char *identity = link->identity != NULL ? link->identity : "";
    char name[CAT_LINK_NAME_MAX + 1] = "";
    int rc = all->o.ops->admit(all->o.data, identity, name, err);
    if (rc != 0 || link->peer != NULL) {
        return rc;
    }
    link->peer = cat_peer_of(all, chassis_view_str(name));
    if (link->peer->greeting != NULL) {
        cat_link_refuse(link->peer->greeting, NEWER);
    }
    link->peer->greeting = link;
    return 0;
}

/* A site that dials again within one run has given up its earlier link, so that needs no ping. */
static int greet_site(struct cat_link *link, const struct cat_fields *hello,
                      struct chassis_error *err)
{
    struct cat_links *all = link->all;
    int rc = cat_link_admit(link, err);
    if (rc != 0) {
        return rc;
    }
    struct cat_peer *peer = link->peer;
    peer->greeting = NULL;
    link->instance = hello->number[HELLO_INSTANCE];
    link->has_tunnels = hello->number[HELLO_TUNNELS] != 0;
    link->records_digest = hello->number[HELLO_DIGEST];
    link->records_bytes = hello->number[HELLO_BYTES];
    link->earlier = cat_named_find(&all->peers, hello->bytes[HELLO_EARLIER]);
    if (peer->rival != NULL) {
        cat_link_refuse(peer->rival, NEWER);
    }
    if (peer->link != NULL && peer->link->instance == link->instance) {
        cat_link_lost(peer->link, "the site has dialled again");
    }
    if (peer->link == NULL) {
        cat_link_begin(link);
        return 0;
    }
    link->state = LINK_RIVAL;
    peer->rival = link;
    chassis_post_after(all->o.loop, &link->timer, 0);
    return 0;
}

static bool add_route(struct cat_link_routes *routes, const struct cat_fields *route)
{
    struct chassis_view name = route->bytes[ROUTE_STREAM];
    if (routes->n == CAT_LINK_ROUTES_MAX || cat_name_check("stream", name, NULL) != 0) {
        return false;
    }
    for (uint32_t i = 0; i < routes->n; i++) {
        if (chassis_view_is(name, routes->list[i].stream)) {
            return false;
        }
    }
    memcpy(routes->list[routes->n].stream, name.data, name.len);
    routes->list[routes->n++].up = route->number[ROUTE_UP] != 0;
    return true;
}

static void report_settings(const struct cat_links_options *o, const struct cat_fields *hello)
{
    struct chassis_reader reader = chassis_reader(hello->message);
    struct cat_fields route;
    while (o->ops->settings != NULL && cat_fields_next(&reader, HELLO_ROUTES, &route)) {
        if (route.bytes[ROUTE_SETTINGS].len != 0) {
            o->ops->settings(o->data, route.bytes[ROUTE_STREAM], route.bytes[ROUTE_SETTINGS]);
        }
    }
}

static int greet_centre(struct cat_link *link, const struct cat_fields *hello,
                        struct chassis_error *err)
{
    struct cat_link_routes routes = {0};
    struct chassis_reader reader = chassis_reader(hello->message);
    struct cat_fields route;
    while (cat_fields_next(&reader, HELLO_ROUTES, &route)) {
        reader.bad = !add_route(&routes, &route);
    }
    if (reader.bad) {
        return chassis_error_set(err, CHASSIS_MALFORMED,
                                 "Hello must name at most %d different streams",
                                 CAT_LINK_ROUTES_MAX);
    }
    cat_links_learn_time(link->all, hello->number[HELLO_TIME]);
    int rc = cat_links_save_name(link->all, err);
    if (rc != 0) {
        return rc;
    }
    link->peer = cat_peer_of(link->all, chassis_view_str(CAT_LINK_CENTRE));
    if (link->peer->link != NULL) {
        cat_link_lost(link->peer->link, "a newer link is up");
    }
    cat_links_set_routes(link->all, &routes);
    link->all->n_causes = 0;
    cat_link_begin(link);
    report_settings(&link->all->o, hello);
    return 0;
}

int cat_hello_received(struct cat_link *link, const struct cat_fields *hello,
                       struct chassis_error *err)
{
    uint64_t version = hello->number[HELLO_VERSION];
    bool centre = link->all->o.centre;
    if (version == 0 || (!centre && version > CAT_LINK_VERSION)) {
        return chassis_error_set(err, CHASSIS_BAD_VERSION,
                                 "version %" PRIu64 " of the link is not known, only 1 to %d",
                                 version, CAT_LINK_VERSION);
    }
    return centre ? greet_site(link, hello, err) : greet_centre(link, hello, err);
}
