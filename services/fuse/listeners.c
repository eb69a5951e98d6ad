/* The listeners of the configuration. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/amount.h"
#include "base/assert.h"
#include "base/host_port.h"
#include "base/view.h"
#include "static_set.h"
#include "platform/local_route.h"

enum { LISTENERS_MAX = 64, TRUSTED_MAX = 256 };

struct parse {
    struct fuse_static_set *set;
    const char *key; /* "fuse.listeners.<name>" */
    struct chassis_error *err;
    const char **redirect; /* gets redirect_to_https, which may name a later listener */
};

static int bad(struct parse *p, const char *what)
{
    return chassis_error_set(p->err, CHASSIS_CONFIG,
                             "%s: %s; expected http://address:port?group=a,b or "
                             "https://address:port?secret=name",
                             p->key, what);
}

/* The values of one parameter. It may be given several times, and take a list each time. */
struct values {
    const char *parameter;
    unsigned max;
    const char **items;
    unsigned n;
};

static int parse_values(struct parse *p, const char *list, size_t len, struct values *values)
{
    struct chassis_arena *arena = &p->set->arena;
    if (values->items == NULL) {
        values->items = chassis_arena_alloc(arena, values->max * sizeof *values->items);
    }
    const char *end = list + len;
    do {
        size_t n = strcspn(list, ",&");
        if (n == 0) {
            return bad(p, chassis_arena_printf(arena, "a %s without a name", values->parameter));
        }
        if (values->n == values->max) {
            return bad(p, chassis_arena_printf(arena, "more than %u of '%s'", values->max,
                                               values->parameter));
        }
        values->items[values->n++] = chassis_arena_strndup(arena, list, n);
        list += n + (list[n] == ',');
    } while (list < end);
    return 0;
}

static int parse_trusted(struct parse *p, const char *const *texts, size_t n,
                         struct fuse_socket_listener *l)
{
    struct ip_network *networks = chassis_arena_alloc(&p->set->arena, (n + 1) * sizeof *networks);
    for (size_t i = 0; i < n; i++) {
        struct ip_network *network = &networks[l->n_trusted];
        if (!ip_network_parse(texts[i], network)) {
            return chassis_error_set(p->err, CHASSIS_CONFIG,
                                     "%s: the trusted proxy '%s' is no IP address or network "
                                     "(10.0.0.0/8)",
                                     p->key, texts[i]);
        }
        bool twice = false; /* Envoy would refuse that */
        for (unsigned k = 0; k < l->n_trusted; k++) {
            twice = twice || (networks[k].bits == network->bits &&
                              strcmp(networks[k].address, network->address) == 0);
        }
        l->n_trusted += !twice;
    }
    l->trusted = networks;
    return 0;
}

static bool is_set(const char *text)
{
    return text != NULL && text[0] != '\0';
}

static int parse_options(struct parse *p, const char *access_log, const char *header_size,
                         struct fuse_socket_listener *l)
{
    enum { KIB = 1024, HEADER_BYTES_MAX = 96 * KIB };
    uint64_t bytes = 0;
    if (is_set(header_size) &&
        (!amount_parse_bytes(header_size, &bytes) || bytes < KIB || bytes > HEADER_BYTES_MAX)) {
        return chassis_error_set(p->err, CHASSIS_CONFIG,
                                 "%s: max_header_size '%s' is not 1KiB to 96KiB", p->key,
                                 header_size);
    }
    l->header_bytes_max = (uint32_t)bytes;
    l->access_log = is_set(access_log) ? chassis_arena_strdup(&p->set->arena, access_log) : NULL;
    return 0;
}

static int resolve_redirect(struct fuse_static_set *set, struct fuse_socket_listener *l,
                            const char *to, struct chassis_error *err)
{
    uint64_t port = 0;
    if (!is_set(to) || strcmp(to, "false") == 0) {
        return 0;
    }
    bool is_port = chassis_view_decimal(chassis_view_str(to), UINT16_MAX, &port);
    for (unsigned i = 0; !is_port && port == 0 && i < set->statics.n_listeners; i++) {
        const struct fuse_socket_listener *other = &set->listeners[i];
        if (fuse_listener_has_tls(other) &&
            (strcmp(to, "true") == 0 || strcmp(to, other->name) == 0)) {
            port = other->port;
        }
    }
    if (port == 0 || fuse_listener_has_tls(l)) {
        return chassis_error_set(
            err, CHASSIS_CONFIG, "redirect_to_https '%s' of listener '%s': %s", to, l->name,
            port == 0 ? "fuse.listeners has no such listener with https" : "it has TLS itself");
    }
    l->https_port = (uint16_t)port;
    l->named_only = chassis_arena_printf(&set->arena, FUSE_NAMED_ONLY "%s", l->name);
    return 0;
}

static int parse_query(struct parse *p, const char *query, struct fuse_socket_listener *l)
{
    struct values groups = {.parameter = "group", .max = FUSE_LIST_MAX};
    struct values secrets = {.parameter = "secret", .max = SECRETS_MAX};
    struct values trusted = {.parameter = "trusted_proxies", .max = TRUSTED_MAX};
    struct values log = {.parameter = "access_log", .max = 1};
    struct values size = {.parameter = "max_header_size", .max = 1};
    struct values redirect = {.parameter = "redirect_to_https", .max = 1};
    struct values script = {.parameter = "trust_script_name", .max = 1};
    struct values *all[] = {&groups, &secrets, &trusted, &script, &log, &size, &redirect, NULL};
    while (*query != '\0') {
        size_t len = strcspn(query, "&"), name = strcspn(query, "=&");
        struct values **values = all;
        while (*values != NULL && !chassis_view_eq(chassis_view(query, name),
                                                   chassis_view_str((*values)->parameter))) {
            values++;
        }
        int rc = *values == NULL || name == len
                     ? bad(p, "an unknown parameter")
                     : parse_values(p, query + name + 1, len - name - 1, *values);
        if (rc != 0) {
            return rc;
        }
        query += len + (query[len] == '&');
    }
    l->trusts_script_name = script.n != 0 && strcmp(script.items[0], "true") == 0;
    if (script.n != 0 && !l->trusts_script_name && strcmp(script.items[0], "false") != 0) {
        return bad(p, "trust_script_name is neither true nor false");
    }
    l->groups = groups.items;
    l->n_groups = groups.n;
    l->secrets = secrets.items;
    l->n_secrets = secrets.n;
    *p->redirect = redirect.n != 0 ? redirect.items[0] : NULL;
    int rc =
        parse_options(p, log.n != 0 ? log.items[0] : NULL, size.n != 0 ? size.items[0] : NULL, l);
    return rc != 0 ? rc : parse_trusted(p, trusted.items, trusted.n, l);
}

/* A client may ask for any host after its handshake, so a listener verifies all clients alike. */
static int check_secrets(struct parse *p, const struct fuse_socket_listener *l)
{
    const struct fuse_statics *statics = &p->set->statics;
    const struct fuse_secret_files *verifier = fuse_listener_ca(statics, l);
    for (unsigned i = 0; i < l->n_secrets; i++) {
        const struct fuse_secret_files *secret = fuse_secret_find(statics, l->secrets[i]);
        if (secret == NULL) {
            return chassis_error_set(p->err, CHASSIS_CONFIG, "%s: there is no fuse.secrets.%s",
                                     p->key, l->secrets[i]);
        }
        if (secret->ca.len != 0 && !chassis_view_eq(secret->ca, verifier->ca)) {
            return chassis_error_set(p->err, CHASSIS_CONFIG,
                                     "%s: the secrets '%s' and '%s' verify clients by different "
                                     "authorities: give them one ca, or a listener each",
                                     p->key, verifier->name, secret->name);
        }
    }
    return 0;
}

static int parse_listener(struct parse *p, const char *url, struct fuse_socket_listener *l)
{
    bool tls = strncmp(url, "https://", 8) == 0;
    if (!tls && strncmp(url, "http://", 7) != 0) {
        return bad(p, "neither http nor https");
    }
    const char *host = url + (tls ? 8 : 7);
    size_t len = strcspn(host, "?/");
    struct host_port parts;
    if (!host_port_split(chassis_view(host, len), &parts) || parts.host[0] == '\0' ||
        parts.port == 0) {
        return bad(p, "no port of 1 to 65535");
    }
    l->address = chassis_arena_strdup(&p->set->arena, parts.host);
    l->port = parts.port;
    const char *rest = host + len + (host[len] == '/');
    if (*rest != '\0' && *rest != '?') {
        return bad(p, "a path");
    }
    int rc = *rest == '?' ? parse_query(p, rest + 1, l) : 0;
    if (rc != 0) {
        return rc;
    }
    l->only_automatic = tls && l->n_secrets == 0 && p->set->statics.automatic != NULL;
    if (tls != fuse_listener_has_tls(l)) {
        return bad(p, tls ? "https without a secret, and without fuse.acme.email"
                          : "a secret without https");
    }
    return check_secrets(p, l);
}

static int add_local_listener(struct fuse_static_set *set, int64_t port, struct chassis_error *err)
{
    for (unsigned i = 0; i < set->statics.n_listeners; i++) {
        if (set->listeners[i].port == port) {
            return chassis_error_set(err, CHASSIS_CONFIG,
                                     "fuse.local_port: %d is also the port of listener '%s'",
                                     (int)port, set->listeners[i].name);
        }
    }
    set->listeners[set->statics.n_listeners++] = (struct fuse_socket_listener){
        .name = LOCAL_LISTENER, .address = "127.0.0.1", .port = (uint16_t)port};
    return 0;
}

int fuse_statics_open_listeners(struct fuse_static_set *set,
                                const struct fuse_statics_config *config, struct chassis_error *err)
{
    size_t n = config->listeners.n;
    if (n > LISTENERS_MAX) {
        return chassis_error_set(err, CHASSIS_CONFIG, "fuse.listeners: %zu are more than %d", n,
                                 LISTENERS_MAX);
    }
    const char *redirects[LISTENERS_MAX + 2] = {NULL};
    set->listeners = chassis_base_zalloc((n + 2) * sizeof *set->listeners);
    if (config->listener_port != 0) {
        if (strlen(config->listener_address) >= HOST_SIZE) {
            return chassis_error_set(err, CHASSIS_CONFIG,
                                     "fuse.listener.address: is longer than %d bytes",
                                     HOST_SIZE - 1);
        }
        set->listeners[set->statics.n_listeners++] = (struct fuse_socket_listener){
            .name = "default",
            .address = chassis_arena_strdup(&set->arena, config->listener_address),
            .port = (uint16_t)config->listener_port,
            .trusts_script_name = config->trusts_script_name,
        };
        struct parse p = {set, "fuse.listener.trusted_proxies", err, NULL};
        int rc = parse_trusted(&p, config->trusted_proxies.items, config->trusted_proxies.n,
                               set->listeners);
        p.key = "fuse.listener";
        rc = rc != 0
                 ? rc
                 : parse_options(&p, config->access_log, config->max_header_size, set->listeners);
        redirects[0] = config->redirect_to_https;
        if (rc != 0) {
            return rc;
        }
    }
    for (size_t i = 0; i < n; i++) {
        struct fuse_socket_listener *l = &set->listeners[set->statics.n_listeners];
        struct parse p = {set, NULL, err, &redirects[set->statics.n_listeners]};
        l->name = chassis_arena_strdup(&set->arena, config->listeners.items[i].name);
        p.key = chassis_arena_printf(&set->arena, "fuse.listeners.%s", l->name);
        if (strcmp(l->name, "default") == 0) {
            return bad(&p, "the listener 'default' is fuse.listener.address and .port");
        }
        int rc = parse_listener(&p, config->listeners.items[i].value, l);
        if (rc != 0) {
            return rc;
        }
        set->statics.n_listeners++;
    }
    set->statics.listeners = set->listeners;
    int rc = config->local_port != 0 ? add_local_listener(set, config->local_port, err) : 0;
    for (unsigned i = 0; i < set->statics.n_listeners && rc == 0; i++) {
        rc = resolve_redirect(set, &set->listeners[i], redirects[i], err);
    }
    return rc;
}
