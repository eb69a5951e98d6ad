#include "zone.h"

#include <arpa/inet.h>
#include <stdio.h>

#include "base/host_port.h"
#include "base/view.h"

/* What a name within the zone stands for. */
enum name_kind {
    NAME_SERVICE,  /* shop */
    NAME_INSTANCE, /* ID.shop */
    NAME_GRPC,     /* _grpc._tcp.shop */
    NAME_HTTP,     /* _http._tcp.shop */
    NAME_TCP,      /* _tcp.shop: it exists only as a part of those two */
};

struct search {
    const struct dns_zone *zone;
    enum name_kind kind;
    const char *service, *id;
    bool exists;
    size_t n_seen, n; /* `chosen` is a random sample of those seen, in random order */
    struct dns_instance chosen[DNS_INSTANCES_MAX];
};

struct listener {
    struct host_port at;
    uint8_t ip[16];
    size_t ip_len; /* 0: the host is a name */
};

static bool listener_of(struct chassis_view address, struct listener *ret)
{
    if (!host_port_split(address, &ret->at)) {
        return false;
    }
    if (strcmp(ret->at.host, "localhost") == 0) {
        snprintf(ret->at.host, sizeof ret->at.host, "127.0.0.1");
    }
    ret->ip_len = inet_pton(AF_INET, ret->at.host, ret->ip) == 1    ? 4
                  : inet_pton(AF_INET6, ret->at.host, ret->ip) == 1 ? 16
                                                                    : 0;
    size_t len = strlen(ret->at.host);
    if (len != 0 && ret->at.host[len - 1] == '.') {
        ret->at.host[len - 1] = '\0';
    }
    return ret->ip_len != 0 || dns_name_is_valid(ret->at.host);
}

/* An instance has one host: that of its gRPC listener, if it has one. */
static bool listener_for(const struct dns_instance *instance, enum name_kind kind,
                         struct listener *ret)
{
    struct listener http;
    bool has_grpc = listener_of(instance->grpc_address, ret);
    if (kind == NAME_GRPC || (has_grpc && kind != NAME_HTTP)) {
        return has_grpc;
    }
    if (!listener_of(instance->http_address, &http) ||
        (has_grpc && strcmp(http.at.host, ret->at.host) != 0)) {
        return false;
    }
    *ret = http;
    return true;
}

static void consider(const struct dns_instance *instance, void *data)
{
    struct search *s = data;
    struct listener listener;
    bool own = chassis_view_is_nocase(instance->service, s->service);
    if (s->kind == NAME_INSTANCE ? !own || !chassis_view_is_nocase(instance->id, s->id)
                                 : !own && s->kind != NAME_SERVICE) {
        return;
    }
    s->exists = true;
    if (!own || !instance->healthy || !listener_for(instance, s->kind, &listener)) {
        return;
    }
    size_t place = (size_t)chassis_prng_below(s->zone->random, ++s->n_seen);
    if (s->n < DNS_INSTANCES_MAX) {
        s->chosen[s->n++] = s->chosen[place];
    }
    if (place < DNS_INSTANCES_MAX) {
        s->chosen[place] = *instance;
    }
}

static bool cut_prefix(const char **name, const char *prefix)
{
    bool has = strncmp(*name, prefix, strlen(prefix)) == 0;
    *name += has ? strlen(prefix) : 0;
    return has;
}

/* `name` is relative to the zone, and is changed. */
static int find(struct search *s, char *name)
{
    s->service = name;
    s->kind = cut_prefix(&s->service, "_grpc._tcp.")   ? NAME_GRPC
              : cut_prefix(&s->service, "_http._tcp.") ? NAME_HTTP
              : cut_prefix(&s->service, "_tcp.")       ? NAME_TCP
                                                       : NAME_SERVICE;
    int rc = s->zone->each(s->service, consider, s, s->zone->data);
    char *dot = strchr(name, '.');
    if (rc != 0 || s->exists || s->kind != NAME_SERVICE || dot == NULL) {
        return rc;
    }
    *dot = '\0';
    s->kind = NAME_INSTANCE;
    s->id = name;
    s->service = dot + 1;
    return s->zone->each(s->service, consider, s, s->zone->data);
}

/* If no instance has an IP address, the name is an alias of one's host. An alias is the answer for
 * every type (RFC 1034, 3.6.2). */
static bool add_alias(const struct search *s, struct dns_response *r)
{
    struct listener l;
    for (size_t i = s->n; i-- > 0;) {
        if (listener_for(&s->chosen[i], s->kind, &l) && l.ip_len != 0) {
            return false;
        }
    }
    if (s->n == 0 || strcasecmp(l.at.host, r->query->name) == 0) {
        return false;
    }
    dns_add_name(r, DNS_CNAME, l.at.host);
    return true;
}

/* Each address of `wanted` bytes, once. */
static void add_addresses(const struct search *s, struct dns_response *r, size_t wanted)
{
    uint8_t given[DNS_INSTANCES_MAX][16];
    size_t n_given = 0;
    struct listener l;
    for (size_t i = s->n; i-- > 0;) {
        listener_for(&s->chosen[i], s->kind, &l);
        bool is_new = l.ip_len == wanted;
        for (size_t k = 0; k < n_given && is_new; k++) {
            is_new = memcmp(given[k], l.ip, wanted) != 0;
        }
        if (is_new) {
            memcpy(given[n_given++], l.ip, wanted);
            dns_add_address(r, DNS_ANSWER, r->query->name, chassis_view(l.ip, wanted));
        }
    }
}

/* The records of SRV, then the addresses of their targets. */
static void add_listeners(const struct search *s, struct dns_response *r, enum dns_section section)
{
    for (size_t i = 0; i < s->n; i++) {
        char name[2 * DNS_NAME_SIZE];
        struct listener l;
        listener_for(&s->chosen[i], s->kind, &l);
        snprintf(name, sizeof name, "%.*s.%s.%s", CHASSIS_VIEW_ARG(s->chosen[i].id), s->service,
                 s->zone->name);
        const char *target = l.ip_len != 0 ? name : l.at.host;
        if (!dns_name_is_valid(target)) {
            continue;
        }
        if (section == DNS_ANSWER) {
            dns_add_srv(r, l.at.port, target);
        } else if (l.ip_len != 0) {
            dns_add_address(r, section, target, chassis_view(l.ip, l.ip_len));
        }
    }
}

static void add_records(const struct search *s, struct dns_response *r)
{
    const uint16_t type = r->query->type;
    if (s->kind == NAME_SERVICE || s->kind == NAME_INSTANCE) {
        if (add_alias(s, r)) {
            return;
        }
        if (type == DNS_A || type == DNS_ANY) {
            add_addresses(s, r, 4);
        }
        if (type == DNS_AAAA || type == DNS_ANY) {
            add_addresses(s, r, 16);
        }
    } else if (s->kind != NAME_TCP && (type == DNS_SRV || type == DNS_ANY)) {
        add_listeners(s, r, DNS_ANSWER);
        add_listeners(s, r, DNS_ADDITIONAL);
    }
}

enum dns_code dns_zone_answer(const struct dns_zone *zone, struct dns_response *r)
{
    const struct dns_query *q = r->query;
    size_t len = strlen(q->name), zone_len = strlen(zone->name);
    if (len < zone_len || strcmp(q->name + len - zone_len, zone->name) != 0 ||
        (len > zone_len && q->name[len - zone_len - 1] != '.')) {
        return DNS_REFUSED;
    }
    char name[DNS_NAME_SIZE], server[HOST_SIZE];
    snprintf(name, sizeof name, "%.*s", (int)(len > zone_len ? len - zone_len - 1 : 0), q->name);
    struct listener own;
    if (listener_of(chassis_view_str(zone->own_address), &own) && own.ip_len == 0) {
        snprintf(server, sizeof server, "%s", own.at.host); /* NS may not name an alias */
    } else {
        snprintf(server, sizeof server, "ns.%s", zone->name);
    }
    struct search s = {.zone = zone, .exists = name[0] == '\0'};
    if (name[0] == '\0' && (q->type == DNS_SOA || q->type == DNS_ANY)) {
        dns_add_soa(r, DNS_ANSWER, zone->name, server, zone->serial);
    } else if (name[0] == '\0' && q->type == DNS_NS) {
        dns_add_name(r, DNS_NS, server);
    } else if (strcmp(name, "ns") == 0) {
        s.service = name;
        consider(&(struct dns_instance){.service = chassis_view_str(name),
                                        .grpc_address = chassis_view_str(zone->own_address),
                                        .healthy = true},
                 &s);
    } else if (name[0] != '\0' && dns_name_is_valid(name) && find(&s, name) != 0) {
        return DNS_SERVFAIL;
    }
    add_records(&s, r);
    if (r->counts[DNS_ANSWER] == 0 && !r->truncated) {
        dns_add_soa(r, DNS_AUTHORITY, zone->name, server, zone->serial);
    }
    return s.exists ? DNS_NOERROR : DNS_NXDOMAIN;
}
