/* dctl proxies list, get, remove: what Fuse sent to each data plane, and what was acknowledged. */
#include <stdlib.h>
#include <string.h>

#include "cli/connect.h"
#include "routes.h"

typedef Draft__Routing__V1__Proxy proxy_message;
typedef Draft__Routing__V1__ProxyResources proxy_resources;

bool dctl_proxy_is_envoy(const proxy_message *proxy)
{
    return strncmp(proxy->user_agent, "envoy", 5) == 0;
}

bool dctl_proxy_is_grpc_client(const proxy_message *proxy)
{
    return strncmp(proxy->user_agent, "gRPC", 4) == 0;
}

/* A version is "<revision>.<checksum>". */
static uint64_t revision_of(const char *version)
{
    return strtoull(version, NULL, 10);
}

static const char *lag_text(struct dctl *d, uint64_t us)
{
    return us < 1000 ? chassis_arena_printf(&d->arena, "%lluus", (unsigned long long)us)
                     : chassis_arena_printf(&d->arena, "%.1fms", (double)us / 1000.0);
}

/* A table also gets sums over the types of resources. */
static struct dctl_node *row_of(struct dctl *d, const void *item)
{
    const proxy_message *p = item;
    struct dctl_node *row = dctl_message_node(&d->arena, p);
    if (d->format != DCTL_TABLE) {
        return row;
    }
    uint64_t sent = 0, acked = 0, lag_us = 0, nacks = 0;
    for (size_t i = 0; i < p->n_resources; i++) {
        const proxy_resources *r = p->resources[i];
        uint64_t s = revision_of(r->sent_version), a = revision_of(r->acked_version);
        sent = s > sent ? s : sent;
        acked = a > acked ? a : acked;
        lag_us = r->ack_lag_us > lag_us ? r->ack_lag_us : lag_us;
        nacks += r->nacks;
    }
    dctl_add_u64(&d->arena, row, "sent", sent);
    dctl_add_u64(&d->arena, row, "acked", acked);
    dctl_add_text(&d->arena, row, "lag", lag_text(d, lag_us));
    dctl_add_u64(&d->arena, row, "nacks", nacks);
    const char *lack = p->disconnected_time != NULL ? "disconnected" : "no";
    dctl_add_text(&d->arena, row, "sync", p->in_sync ? "yes" : lack);
    return row;
}

static int cmd_list(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    static const char columns[] =
        "ID,KIND,GROUP,PROTOCOL,IN SYNC=sync,SENT,ACKED,ACK LAG=lag,NACKS,SINCE=connected_time";
    Draft__Routing__V1__ListProxiesRequest req = DRAFT__ROUTING__V1__LIST_PROXIES_REQUEST__INIT;
    return dctl_print_all(d, &routing_list_proxies_method, &req, "proxies", row_of, columns, err);
}

/* "envoy.config.route.v3.RouteConfiguration" -> "RouteConfiguration" */
static const char *short_type(const char *type)
{
    const char *dot = strrchr(type, '.');
    return dot != NULL ? dot + 1 : type;
}

static void print_proxy(struct dctl *d, const proxy_message *p)
{
    static const char columns[] = "TYPE=short,SUBSCRIBED=names,SENT=sent_version,"
                                  "ACKED=acked_version,ACK LAG=lag,NACKS,ACKED AT=acked_time";
    struct chassis_arena *a = &d->arena;
    struct dctl_node *list = dctl_list(a);
    dctl_print(d, dctl_remove(dctl_message_node(a, p), "resources"), NULL);
    for (size_t i = 0; i < p->n_resources; i++) {
        const proxy_resources *r = p->resources[i];
        struct dctl_node *row = dctl_add(list, NULL, dctl_message_node(a, r));
        dctl_add_text(a, row, "short", short_type(r->type));
        dctl_add_text(a, row, "names",
                      r->wildcard ? chassis_arena_printf(a, r->subscribed != 0 ? "all, %u" : "all",
                                                         r->subscribed)
                                  : chassis_arena_printf(a, "%u", r->subscribed));
        dctl_add_text(a, row, "lag", lag_text(d, r->ack_lag_us));
    }
    if (list->first != NULL) {
        fputc('\n', d->out);
        dctl_print_table(d, list, columns);
    }
    for (size_t i = 0; i < p->n_resources; i++) {
        if (p->resources[i]->last_nack[0] != '\0') {
            dctl_printf(d->out, "\nrefused last (%s): %s\n", short_type(p->resources[i]->type),
                        p->resources[i]->last_nack);
        }
    }
}

static int cmd_get(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    Draft__Routing__V1__GetProxyRequest req = DRAFT__ROUTING__V1__GET_PROXY_REQUEST__INIT;
    proxy_message *proxy;
    req.id = argv[0];
    if (DCTL_READ(d, routing_get_proxy, &req, &proxy, err) != 0) {
        return err->code;
    }
    if (d->format == DCTL_TABLE) {
        print_proxy(d, proxy);
    } else {
        dctl_print_message(d, proxy);
    }
    return DCTL_OK;
}

static int cmd_remove(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    Draft__Routing__V1__RemoveProxyRequest req = DRAFT__ROUTING__V1__REMOVE_PROXY_REQUEST__INIT;
    Draft__Routing__V1__RemoveProxyResponse *res;
    req.id = argv[0];
    if (DCTL_WRITE(d, routing_remove_proxy, &req, &res, err) != 0) {
        return err->code;
    }
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_text(&d->arena, map, "id", req.id);
    return dctl_print_or(d, map, "removed Envoy %s\n", req.id);
}

/* clang-format off */
const struct dctl_command dctl_proxies_commands[] = {
    {"proxies list", "", "List proxies and gRPC clients, and what they acknowledged.", NULL, 0,
     0, NULL, cmd_list},
    {"proxies get", "ID", "Show what a proxy has, type by type.", NULL, 1, 1, NULL, cmd_get},
    {"proxies remove", "ID", "Forget a disconnected Envoy that is gone for good.",
     "Until then it is a finding, and no new guard is confirmed without it.", 1, 1, NULL, cmd_remove},
    {0},
};
/* clang-format on */
