#include "statics.h"

#include <chassis/arena.h>

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/amount.h"
#include "base/assert.h"
#include "base/host_port.h"
#include "base/view.h"
#include "secrets.h"

CONFIG_TABLE(fuse_statics_keys, fuse_statics_config, FUSE_STATICS_KEYS);

enum { PARTS = 3, LISTENERS_MAX = 64, SECRETS_MAX = 256 };
/* Of one listener. A line of HAProxy has at most 64 words, and a certificate takes two. */
enum { LISTENER_SECRETS_MAX = 24, TRUSTED_MAX = 256 };

/* The secrets that a listener names. The listener itself has those that can be used. */
struct named_secrets {
    const char *const *names;
    unsigned n;
    const char **usable; /* room for all */
};

struct fuse_static_set {
    struct fuse_statics statics;
    struct chassis_arena arena; /* texts */
    struct fuse_socket_listener *listeners;
    struct fuse_secret_files *secrets;
    struct named_secrets *named; /* of each listener */
    struct fuse_secret *files;   /* of each secret, then Fuse's own if it has any */
    unsigned n_files;
    /* watching */
    struct fuse_statics_watch watch;
    struct chassis_timer retry; /* of files that could not be used */
    struct chassis_task change;
    atomic_bool changing; /* `change` is posted, and has not begun */
    void (*stopped)(void *data);
    void *stopped_data;
};

/* ---- listeners ---- */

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
        if (other->n_secrets != 0 && (strcmp(to, "true") == 0 || strcmp(to, other->name) == 0)) {
            port = other->port;
        }
    }
    if (port == 0 || l->n_secrets != 0) {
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
    struct values secrets = {.parameter = "secret", .max = LISTENER_SECRETS_MAX};
    struct values trusted = {.parameter = "trusted_proxies", .max = TRUSTED_MAX};
    struct values log = {.parameter = "access_log", .max = 1};
    struct values size = {.parameter = "max_header_size", .max = 1};
    struct values redirect = {.parameter = "redirect_to_https", .max = 1};
    struct values *all[] = {&groups, &secrets, &trusted, &log, &size, &redirect, NULL};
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
    if (tls != (l->n_secrets != 0)) {
        return bad(p, tls ? "https without a secret" : "a secret without https");
    }
    return check_secrets(p, l);
}

static int open_listeners(struct fuse_static_set *set, const struct fuse_statics_config *config,
                          struct chassis_error *err)
{
    size_t n = config->listeners.n;
    if (n > LISTENERS_MAX) {
        return chassis_error_set(err, CHASSIS_CONFIG, "fuse.listeners: %zu are more than %d", n,
                                 LISTENERS_MAX);
    }
    const char *redirects[LISTENERS_MAX + 1] = {NULL};
    set->listeners = chassis_base_zalloc((n + 1) * sizeof *set->listeners);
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
    int rc = 0;
    for (unsigned i = 0; i < set->statics.n_listeners && rc == 0; i++) {
        rc = resolve_redirect(set, &set->listeners[i], redirects[i], err);
    }
    return rc;
}

/* ---- secrets ---- */

static void point(struct fuse_secret_files *secret, const struct fuse_secret *f)
{
    if (f->tls != NULL) {
        secret->certificate = chassis_buf_view(&f->tls->certificate);
        secret->key = chassis_buf_view(&f->tls->key);
        secret->ca = chassis_buf_view(&f->tls->ca);
    }
}

static const struct fuse_secret *files_of(const struct fuse_static_set *set, const char *name)
{
    return &set->files[fuse_secret_find(&set->statics, name) - set->secrets];
}

/* True if the secrets name no authority, or all name the same one and it can be used. */
static bool verify_alike(const struct fuse_static_set *set, const struct named_secrets *named)
{
    const struct fuse_secret *verifier = NULL;
    for (unsigned i = 0; i < named->n && verifier == NULL; i++) {
        const struct fuse_secret *f = files_of(set, named->names[i]);
        verifier = f->ca != NULL && f->tls != NULL ? f : NULL;
    }
    for (unsigned i = 0; i < named->n; i++) {
        const struct fuse_secret *f = files_of(set, named->names[i]);
        if (f->ca != NULL && (verifier == NULL || !fuse_secret_same_authority(verifier, f))) {
            return false;
        }
    }
    return true;
}

/* A listener serves the certificates that can be used. It opens once there is one, and its secrets
 * verify alike. It then stays open, since the files of an authority are replaced one by one. */
static void choose_secrets(const struct fuse_static_set *set, const struct named_secrets *named,
                           struct fuse_socket_listener *l)
{
    unsigned n = 0;
    for (unsigned i = 0; i < named->n; i++) {
        if (files_of(set, named->names[i])->tls != NULL) {
            named->usable[n++] = named->names[i];
        }
    }
    l->closed = l->closed && (n == 0 || !verify_alike(set, named));
    l->secrets = l->closed ? named->names : named->usable;
    l->n_secrets = l->closed ? named->n : n;
}

static void name_secrets(struct fuse_static_set *set)
{
    unsigned n = set->statics.n_listeners;
    set->named = chassis_arena_alloc(&set->arena, (n + 1) * sizeof *set->named);
    for (unsigned i = 0; i < n; i++) {
        struct fuse_socket_listener *l = &set->listeners[i];
        set->named[i] = (struct named_secrets){
            l->secrets, l->n_secrets,
            chassis_arena_alloc(&set->arena, (l->n_secrets + 1) * sizeof(const char *))};
        l->closed = l->n_secrets != 0;
        choose_secrets(set, &set->named[i], l);
    }
}

static int open_secret(struct fuse_static_set *set, const struct chassis_config_pair *pair,
                       struct chassis_error *err)
{
    struct fuse_secret *f = &set->files[set->statics.n_secrets];
    struct fuse_secret_files *secret = &set->secrets[set->statics.n_secrets];
    const char *rest = pair->value, *paths[PARTS] = {NULL}; /* certificate, key, ca */
    unsigned n = 0;
    for (; *rest != '\0' && n < PARTS; n++) {
        size_t len = strcspn(rest, ",");
        paths[n] = chassis_arena_strndup(&set->arena, rest, len);
        rest += len + (rest[len] == ',');
    }
    if (n < 2 || *rest != '\0') {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "fuse.secrets.%s: expected certificate.pem,key.pem[,ca.pem]",
                                 pair->name);
    }
    *f = (struct fuse_secret){.certificate = paths[0], .key = paths[1], .ca = paths[2]};
    fuse_secret_open(f);
    fuse_secret_update(f);
    secret->name = chassis_arena_strdup(&set->arena, pair->name);
    point(secret, f);
    set->n_files = ++set->statics.n_secrets;
    return 0;
}

static int open_secrets(struct fuse_static_set *set, const struct fuse_statics_config *config,
                        struct chassis_error *err)
{
    size_t n = config->secrets.n;
    if (n > SECRETS_MAX) {
        return chassis_error_set(err, CHASSIS_CONFIG, "fuse.secrets: %zu are more than %d", n,
                                 SECRETS_MAX);
    }
    set->secrets = chassis_base_zalloc((n + 1) * sizeof *set->secrets);
    set->files = chassis_base_zalloc((n + 1) * sizeof *set->files);
    set->statics.secrets = set->secrets;
    int rc = 0;
    for (size_t i = 0; i < n && rc == 0; i++) {
        rc = open_secret(set, &config->secrets.items[i], err);
    }
    return rc;
}

/* ---- towards targets ---- */

static void point_upstream(struct fuse_static_set *set)
{
    struct fuse_upstream *upstream = &set->statics.upstream;
    /* Without files of its own, Fuse's entry is empty. */
    const struct fuse_secret_files *own = &set->secrets[set->statics.n_secrets], *shown = own;
    if (upstream->secret != NULL) {
        shown = fuse_secret_find(&set->statics, upstream->secret);
    }
    if (shown != own && shown->certificate.len == 0) {
        return; /* until its files can be used, no target with TLS is reached */
    }
    upstream->ca = shown->ca.len != 0 ? shown->ca : own->ca;
    upstream->certificate = shown->certificate;
    upstream->key = shown->key;
}

static int open_upstream(struct fuse_static_set *set, const struct fuse_statics_config *config,
                         struct chassis_error *err)
{
    const struct fuse_own_files *own = &config->own;
    const char *secret = config->upstream_secret;
    if (secret != NULL && secret[0] != '\0') {
        if (fuse_secret_find(&set->statics, secret) == NULL) {
            return chassis_error_set(err, CHASSIS_CONFIG,
                                     "fuse.upstream.secret: there is no fuse.secrets.%s", secret);
        }
        set->statics.upstream.secret = chassis_arena_strdup(&set->arena, secret);
    }
    if (own->ca != NULL || own->certificate != NULL) {
        struct fuse_secret *f = &set->files[set->n_files];
        int rc =
            chassis_auth_identity_open_own(own->ca, own->certificate, own->key, &f->identity, err);
        if (rc != 0) {
            return chassis_error_wrap(err, "service.network.tls");
        }
        fuse_secret_update(f);
        point(&set->secrets[set->n_files++], f);
    }
    point_upstream(set);
    return 0;
}

/* ---- watching ---- */

/* Runs on the thread `certs`, or on the loop. */
static void on_identity(void *data)
{
    struct fuse_static_set *set = data;
    if (!atomic_exchange(&set->changing, true)) {
        chassis_post(set->watch.loop, &set->change);
    }
}

/* The old contents stay valid until `changed` has returned. */
static void change(struct chassis_task *task)
{
    struct fuse_static_set *set = chassis_container_of(task, struct fuse_static_set, change);
    const struct chassis_auth_tls **old;
    bool changed = false;
    atomic_store(&set->changing, false);
    if (set->stopped != NULL) {
        set->stopped(set->stopped_data);
        return;
    }
    old = chassis_base_zalloc((set->n_files + 1) * sizeof *old);
    for (unsigned i = 0; i < set->n_files; i++) {
        struct fuse_secret *f = &set->files[i];
        old[i] = fuse_secret_update(f);
        changed = changed || f->tls != old[i];
        point(&set->secrets[i], f);
    }
    for (unsigned i = 0; i < set->statics.n_listeners; i++) {
        choose_secrets(set, &set->named[i], &set->listeners[i]);
    }
    point_upstream(set);
    if (changed) {
        set->watch.changed(set->watch.data);
    }
    for (unsigned i = 0; i < set->n_files; i++) {
        chassis_auth_identity_unref(old[i]);
    }
    free(old);
}

/* Watches the files that can be used, and goes on trying the others. */
static void watch_files(struct chassis_timer *timer)
{
    struct fuse_static_set *set = chassis_container_of(timer, struct fuse_static_set, retry);
    bool all_open = true;
    for (unsigned i = 0; i < set->n_files; i++) {
        all_open = fuse_secret_open(&set->files[i]) && all_open;
        fuse_secret_watch(&set->files[i], on_identity, set);
    }
    if (!all_open) {
        chassis_post_after(set->watch.loop, timer, CHASSIS_AUTH_LOOK_MS * CHASSIS_NS_PER_MS);
    }
    if (set->n_files != 0) {
        on_identity(set); /* picks up changes since the files were opened */
    }
}

void fuse_statics_watch(struct fuse_static_set *set, const struct fuse_statics_watch *watch)
{
    set->watch = *watch;
    set->change.run = change;
    set->retry.run = watch_files;
    watch_files(&set->retry);
}

enum chassis_check_state fuse_statics_check(const struct fuse_static_set *set,
                                            struct chassis_buf *ret_why)
{
    for (unsigned i = 0; i < set->statics.n_secrets; i++) {
        const char *problem = fuse_secret_problem(&set->files[i], (int64_t)time(NULL));
        if (problem != NULL) {
            chassis_buf_printf(ret_why, "%sfuse.secrets.%s: %s", ret_why->len != 0 ? "; " : "",
                               set->secrets[i].name, problem);
        }
    }
    if (set->statics.upstream.secret != NULL && set->statics.upstream.certificate.len == 0) {
        chassis_buf_append_str(ret_why, "; targets with TLS get no requests");
    }
    for (unsigned i = 0; i < set->statics.n_listeners; i++) {
        bool closed = set->listeners[i].closed, alike = verify_alike(set, &set->named[i]);
        if (closed || !alike) {
            chassis_buf_printf(ret_why, "%slistener '%s' is %s%s", ret_why->len != 0 ? "; " : "",
                               set->listeners[i].name, closed ? "closed" : "open",
                               alike ? "" : ": its authorities are missing or differ");
        }
    }
    return ret_why->len != 0 ? CHASSIS_CHECK_DEGRADED : CHASSIS_CHECK_OK;
}

void fuse_statics_stop(struct fuse_static_set *set, void (*stopped)(void *data), void *data)
{
    if (set->retry.due_ns != 0) {
        chassis_cancel(set->watch.loop, &set->retry);
    }
    for (unsigned i = 0; i < set->n_files; i++) {
        fuse_secret_unwatch(&set->files[i]);
    }
    if (atomic_load(&set->changing)) {
        set->stopped = stopped;
        set->stopped_data = data;
        return;
    }
    stopped(data);
}

/* ---- lifecycle ---- */

int fuse_statics_open(const struct fuse_statics_config *config, struct fuse_static_set **ret_set,
                      struct chassis_error *err)
{
    struct fuse_static_set *set = chassis_base_zalloc(sizeof *set);
    chassis_arena_init(&set->arena, NULL, 0, 0);
    int rc = open_secrets(set, config, err);
    rc = rc == 0 ? open_upstream(set, config, err) : rc;
    rc = rc == 0 ? open_listeners(set, config, err) : rc;
    if (rc != 0) {
        fuse_statics_close(set);
        return rc;
    }
    name_secrets(set);
    *ret_set = set;
    return 0;
}

const struct fuse_statics *fuse_statics_of(const struct fuse_static_set *set)
{
    return &set->statics;
}

void fuse_statics_close(struct fuse_static_set *set)
{
    if (set == NULL) {
        return;
    }
    for (unsigned i = 0; i < set->n_files; i++) {
        fuse_secret_close(&set->files[i]);
    }
    free(set->listeners);
    free(set->secrets);
    free(set->files);
    chassis_arena_fini(&set->arena);
    free(set);
}
