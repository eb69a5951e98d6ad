#include <arpa/inet.h>
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/hash.h"
#include "base/host_port.h"
#include "fuse/control_plane/dots.h"
#include "fuse/control_plane/reach.h"
#include "fuse/control_plane/checks/validate.h"
#include "fuse/haproxy/auth.h"
#include "fuse/haproxy/backend.h"
#include "fuse/haproxy/deadline.h"
#include "fuse/haproxy/early_answer.h"
#include "fuse/haproxy/filters.h"
#include "fuse/haproxy/pools.h"
#include "fuse/haproxy/report.h"

enum {
    CONNECT_TIMEOUT_MS = 5000,
    EVEN_WEIGHT = 16,
    RETURN_CHECKS = 10,         /* checks that an ejected server must pass */
    CHECK_INTERVAL_MS = 600000, /* for servers that are up */
};

void fuse_backends_init(struct fuse_backends *backends)
{
    *backends = (struct fuse_backends){.tls = ""};
    chassis_arena_init(&backends->arena, NULL, 0, 0);
}

void fuse_backends_fini(struct fuse_backends *backends)
{
    fuse_texts_fini(&backends->keys);
    fuse_texts_fini(&backends->names);
    free(backends->items);
    chassis_arena_fini(&backends->arena);
}

/* Indexed by draft.routing.v1.RetryOn. Connection failures are retried even without a policy. */
static const char *const retry_words[] = {
    [2] = "empty-response",
    [3] = "502 503 504",
    [4] = "500 501 502 503 504",
};

static void write_retry(const struct fuse_route *route, struct chassis_buf *out)
{
    if (route->retry.on == 0) {
        return;
    }
    chassis_buf_printf(out, "    retries %u\n    retry-on conn-failure",
                       (unsigned)route->retry.retries);
    for (unsigned i = 2; i < ARRAY_LEN(retry_words); i++) {
        bool covered = i == 3 && (route->retry.on & 1u << 4) != 0;
        if ((route->retry.on & 1u << i) != 0 && !covered) {
            chassis_buf_printf(out, " %s", retry_words[i]);
        }
    }
    for (unsigned i = 0; i < FUSE_RETRY_STATUSES; i++) {
        if ((route->retry.codes >> i & 1) != 0) {
            chassis_buf_printf(out, " %u", fuse_retry_statuses[i]);
        }
    }
    if (route->attempt_timeout_ms != 0 && (route->retry.on & FUSE_RETRY_SENT) != 0) {
        chassis_buf_append_str(out, " response-timeout");
    }
    chassis_buf_append_byte(out, '\n');
    /* Only a request that was whole when it was sent is repeated. A gRPC stream cannot wait. */
    if (route->retry.all_methods && !route->http2) {
        chassis_buf_append_str(out, "    option http-buffer-request\n");
    }
    /* After an interim answer, HAProxy before 3.0.7 has freed the request that it repeats. */
    chassis_buf_append_str(out,
                           "    http-request disable-l7-retry if { req.fhdr(expect) -m found }\n");
    if ((route->retry.on & FUSE_RETRY_SENT) != 0) {
        fuse_report_retries(out);
    }
    if (fuse_retry_is_for_safe_methods(&route->retry)) {
        chassis_buf_append_str(out, "    http-request disable-l7-retry unless " FUSE_IS_SAFE_METHOD
                                    "\n");
    }
}

/* HAProxy's own 502 says that the target closed the connection. txn.z = the target has answered. */
static void write_no_answer(struct chassis_buf *out)
{
    chassis_buf_append_str(out, "    http-response set-var(txn.z) int(1)\n"
                                "    http-error status 502 content-type text/plain"
                                " string \"no answer from the target\\n\"\n"
                                "    http-after-response set-status 503"
                                " if { status 502 } !{ var(txn.z) -m found }\n");
}

static void write_timeouts(const struct fuse_route *route, struct chassis_buf *out)
{
    unsigned long long whole = route->timeout_ms;
    unsigned long long ms = route->attempt_timeout_ms != 0 ? route->attempt_timeout_ms : whole;
    if (ms == 0) {
        return;
    }
    if (whole != 0) {
        chassis_buf_append_str(out, "    option abortonclose\n"); /* the first pass has given up */
        chassis_buf_printf(out, "    timeout queue %llums\n", whole);
        fuse_report_second_pass(out);
    }
    chassis_buf_printf(out, "    http-request set-header x-envoy-expected-rq-timeout-ms %llu\n",
                       ms);
    chassis_buf_printf(out, "    timeout server %llums\n", ms);
    if (ms < CONNECT_TIMEOUT_MS) {
        chassis_buf_printf(out, "    timeout connect %llums\n", ms);
    }
}

/* Without a usable hash key, the less busy of two random servers is taken. Several targets get round
 * robin, which keeps their weights exactly; the result is then false. The others place servers on a
 * ring by their numbers, so each server needs one. */
static bool write_balance(const struct fuse_route *route, struct chassis_buf *out)
{
    static const char *const fetches[] = {
        [FUSE_HASH_HEADER] = "req.fhdr",
        [FUSE_HASH_COOKIE] = "req.cook",
        [FUSE_HASH_QUERY] = "url_param",
    };
    const char *name = route->hash_name; /* may look like "filter[id]" */
    if (route->hash_kind == FUSE_HASH_SOURCE_ADDRESS) {
        chassis_buf_append_str(out, "    balance source\n");
    } else if (route->hash_kind != FUSE_HASH_NONE && name[0] != '\0' && fuse_text_is_key(name) &&
               strpbrk(name, "\"'(),\\") == NULL) {
        chassis_buf_printf(out, "    balance hash '%s(%s)'\n", fetches[route->hash_kind], name);
    } else {
        bool split = route->n_targets > 1;
        chassis_buf_append_str(out, split ? "    balance roundrobin\n" : "    balance random(2)\n");
        return !split;
    }
    chassis_buf_append_str(out, "    hash-type consistent sdbm avalanche\n");
    return true;
}

/* HAProxy limits connections per server, not per backend. The limit is set only for HTTP/1.1, where
 * each request has its own connection. */
static void write_breaker(const struct fuse_route *route, struct chassis_buf *head,
                          struct chassis_buf *params)
{
    const struct fuse_breaker *b = &route->breaker;
    if (b->max_requests != 0) { /* refused uploads must not take up those requests */
        chassis_buf_append_str(head, FUSE_RULE_ANSWER_AT_ONCE);
        chassis_buf_printf(head, "    http-request return status 503 if { be_conn gt %u }\n",
                           (unsigned)b->max_requests);
    }
    if (b->max_pending_requests != 0) {
        chassis_buf_printf(head, "    http-request return status 503 if { queue ge %u }\n",
                           (unsigned)b->max_pending_requests);
    }
    if (b->max_connections != 0 && !route->http2) {
        chassis_buf_printf(params, " maxconn %u", (unsigned)b->max_connections);
    }
}

/* Consecutive errors mark a server down, and its TCP checks become frequent. The first check may be
 * due at any time; the rest are spread over the ejection time. All must pass. Checks are rare while
 * a server is up, because a passing check counts as a successful response. */
static void write_outlier(const struct fuse_route *route, struct chassis_buf *params)
{
    const struct fuse_outlier *o = &route->outlier;
    unsigned long long ms = (o->base_ejection_ms + RETURN_CHECKS - 1) / RETURN_CHECKS;
    chassis_buf_printf(params,
                       " check inter %dms fastinter %llums downinter %llums fall 3 rise %d"
                       " observe layer7 error-limit %u on-error mark-down",
                       CHECK_INTERVAL_MS, ms, ms, RETURN_CHECKS + 1,
                       (unsigned)o->consecutive_errors);
}

static void write_rewrite(const struct fuse_route *route, struct chassis_buf *out)
{
    if (route->prefix_rewrite[0] == '\0' || route->path_kind == FUSE_PATH_REGEX ||
        !fuse_text_is_plain(route->prefix_rewrite)) {
        return;
    }
    if (fuse_dots_may_come_of_rewrite(route)) {
        chassis_buf_printf(out, "    " FUSE_RULE_REFUSE " if { path,bytes(%zu) -m reg '%s' }\n",
                           strlen(route->path), "^" FUSE_DOTS "(?:" FUSE_DOTS_AFTER "|$)");
    }
    chassis_buf_append_str(out, "    http-request set-path '");
    fuse_text_format(out, route->prefix_rewrite);
    if (route->path_kind == FUSE_PATH_PREFIX) {
        chassis_buf_printf(out, "%%[path,bytes(%zu)]", strlen(route->path));
    }
    chassis_buf_append_str(out, "'\n");
}

/* A server in the form that HAProxy needs. */
struct place {
    char name[FUSE_SERVER_NAME_MAX];
    char address[HOST_PORT_SIZE]; /* with brackets for IPv6 */
    const char *tls_name;
};

static bool place_of(const struct fuse_reach *reach, struct place *ret_place)
{
    const char *host = reach->ip.host;
    uint8_t ip[16] = {0}, nobody[16] = {0};
    if (reach->obstacle != NULL ||
        (inet_pton(AF_INET, host, ip) != 1 && inet_pton(AF_INET6, host, ip) != 1) ||
        memcmp(ip, nobody, sizeof ip) == 0) {
        return false;
    }
    char tls[24] = "";
    if (reach->tls_name[0] != '\0') {
        snprintf(tls, sizeof tls, "-tls.%08x",
                 (unsigned)chassis_fnv1a(reach->tls_name, strlen(reach->tls_name)));
    }
    snprintf(ret_place->name, sizeof ret_place->name, "%.45s:%u%s", host, reach->ip.port, tls);
    host_port_join(host, reach->ip.port, ret_place->address, sizeof ret_place->address);
    ret_place->tls_name = reach->tls_name;
    return true;
}

static const struct fuse_target *copy_targets(struct fuse_backends *backends,
                                              const struct fuse_route *route, unsigned *ret_n)
{
    struct fuse_target *out =
        chassis_arena_alloc(&backends->arena, (route->n_targets + 1) * sizeof *out);
    unsigned n = 0;
    for (unsigned i = 0; i < route->n_targets; i++) {
        const struct fuse_target *t = &route->targets[i];
        if (!fuse_target_is_used(route, i)) {
            continue;
        }
        out[n++] = (struct fuse_target){
            .service = chassis_arena_strdup(&backends->arena, t->service),
            .host = chassis_arena_strdup(&backends->arena, t->host),
            .port = t->port,
            .weight = route->n_targets == 1 ? 1 : t->weight,
            .tls_name = chassis_arena_strdup(&backends->arena, t->tls_name),
        };
    }
    *ret_n = n;
    return out;
}

/* Readable, then unique: "echo.0123456789abcdef". */
static const char *make_name(struct fuse_backends *backends, const struct fuse_backend *backend,
                             const struct fuse_route *route, bool own, struct chassis_view key)
{
    const char *readable = own                                      ? route->name
                           : backend->n_targets == 0                ? "none"
                           : backend->targets[0].service[0] != '\0' ? backend->targets[0].service
                                                                    : backend->targets[0].host;
    char start[49];
    snprintf(start, sizeof start, "%s", readable);
    for (char *c = start; *c != '\0'; c++) {
        if (!isalnum((unsigned char)*c) && strchr("._-", *c) == NULL) {
            *c = '_';
        }
    }
    uint64_t hash = chassis_fnv1a(key.data, key.len);
    for (bool is_new = false;; hash++) {
        char *name =
            chassis_arena_printf(&backends->arena, "%s%s.%016llx",
                                 route->timeout_ms != 0 ? FUSE_BACKEND_TIMED : FUSE_BACKEND_PLAIN,
                                 start, (unsigned long long)hash);
        fuse_texts_put(&backends->names, chassis_view_str(name), 0, &is_new);
        if (is_new) {
            return name;
        }
    }
}

static void write_key(const struct fuse_route *route, const struct chassis_buf *head,
                      const struct chassis_buf *params, bool own, struct chassis_buf *key)
{
    chassis_buf_printf(key, "%s\n%s\n%s\n", own ? route->name : "", (const char *)head->data,
                       params->len != 0 ? (const char *)params->data : "");
    for (unsigned i = 0; i < route->n_targets; i++) {
        const struct fuse_target *t = &route->targets[i];
        chassis_buf_printf(key, "%s %s %u %u %s\n", t->service, t->host, (unsigned)t->port,
                           route->n_targets == 1 ? 1 : (unsigned)t->weight, t->tls_name);
    }
}

static const struct fuse_backend *backend_with(struct fuse_backends *backends,
                                               const struct fuse_route *route,
                                               const struct fuse_headers *of_target,
                                               const struct fuse_entrance *entrance,
                                               const char *auth)
{
    struct chassis_buf head = {0}, params = {0}, key = {0};
    bool own = fuse_route_has_policies(route);
    bool hashed = write_balance(route, &head), is_new = false;
    chassis_buf_append_str(&head, route->http2 ? FUSE_POOL_RULES : "");
    write_timeouts(route, &head);
    write_retry(route, &head);
    /* Few servers take WebSockets by HTTP/2 (RFC 8441). */
    chassis_buf_append_str(&params, route->http2 ? " proto h2 ws h1" : "");
    if (route->breaker.set) {
        write_breaker(route, &head, &params);
    }
    if (route->outlier.set) {
        chassis_buf_append_str(&head, "    option allbackups\n");
        write_outlier(route, &params);
    }
    if (route->gateway_api && route->n_targets != 0) {
        write_no_answer(&head);
    }
    fuse_filters_write(route, of_target, entrance, auth, &head);
    write_rewrite(route, &head);
    write_key(route, &head, &params, own, &key);
    uint32_t room = fuse_filters_room(route, of_target);
    backends->room = room > backends->room ? room : backends->room;
    backends->limits_bodies = backends->limits_bodies || route->filters->body_bytes_max != 0;
    uint32_t at = fuse_texts_put(&backends->keys, chassis_buf_view(&key), backends->n, &is_new);
    if (is_new) {
        struct fuse_backend *backend = chassis_arena_zalloc(&backends->arena, sizeof *backend);
        backends->items = array_grow(backends->items, &backends->cap, at + 1, sizeof backend);
        backends->items[backends->n++] = backend;
        backend->head = chassis_arena_strndup(&backends->arena, head.data, head.len);
        backend->params = chassis_arena_strndup(&backends->arena, params.data, params.len);
        chassis_buf_clear(&head);
        fuse_filters_write_first_pass(route, of_target, &head);
        backend->first_pass = chassis_arena_strndup(&backends->arena, head.data, head.len);
        backend->names_client = route->n_targets != 0 && auth != fuse_auth_server_lines &&
                                !fuse_filters_set(route, of_target, "x-forwarded-for");
        backend->targets = copy_targets(backends, route, &backend->n_targets);
        backend->tls = backends->tls;
        backend->timeout_ms = fuse_deadline_ms(route);
        backend->http2 = route->http2;
        backend->retries = route->retry.on != 0;
        backend->hashed = hashed;
        backend->sticky = route->filters->sticky.cookie[0] != '\0';
        backend->pins_release = route->n_targets == 1 && !route->http2 && !backend->sticky &&
                                route->hash_kind == FUSE_HASH_NONE &&
                                auth != fuse_auth_server_lines;
        backend->checked = route->outlier.set;
        backend->name = make_name(backends, backend, route, own, chassis_buf_view(&key));
    }
    chassis_buf_fini(&head);
    chassis_buf_fini(&params);
    chassis_buf_fini(&key);
    return backends->items[at];
}

/* The lines that ask the route's authorization server, which gets a backend of its own. */
static void write_auth(struct fuse_backends *backends, const struct fuse_auth *auth,
                       const struct fuse_entrance *entrance, struct chassis_buf *out)
{
    if (auth->grpc) {
        fuse_auth_write_unsupported("HAProxy cannot ask an authorization server by gRPC", out);
        return;
    }
    const struct fuse_route to_server = {.name = "",
                                         .targets = &auth->server,
                                         .n_targets = 1,
                                         .prefix_rewrite = "",
                                         .filters = &fuse_no_filters,
                                         .hash_name = ""};
    const char *name =
        backend_with(backends, &to_server, NULL, entrance, fuse_auth_server_lines)->name;
    fuse_auth_write_rules(auth, backends->directory, name, out);
    backends->asks = true;
    uint32_t buffer = fuse_auth_buffer(auth);
    backends->buffer = buffer > backends->buffer ? buffer : backends->buffer;
}

const struct fuse_backend *fuse_backends_of_route(struct fuse_backends *backends,
                                                  const struct fuse_route *route,
                                                  const struct fuse_headers *of_target,
                                                  const struct fuse_entrance *entrance,
                                                  struct chassis_view upheld)
{
    struct chassis_buf auth = {0};
    chassis_buf_append_view(&auth, upheld);
    if (route->filters->auth != NULL) {
        write_auth(backends, route->filters->auth, entrance, &auth);
    }
    const struct fuse_backend *backend = backend_with(backends, route, of_target, entrance,
                                                      auth.len != 0 ? (const char *)auth.data : "");
    chassis_buf_fini(&auth);
    return backend;
}

struct share {
    struct place place;
    double of;
    struct fuse_release release;
};
struct shares {
    struct share *items;
    unsigned n;
    size_t cap;
};

static void add_share(struct shares *shares, struct fuse_reach reach, double of,
                      struct fuse_release release)
{
    struct place place;
    if (!place_of(&reach, &place)) {
        return;
    }
    shares->items = array_grow(shares->items, &shares->cap, shares->n + 1, sizeof *shares->items);
    shares->items[shares->n++] = (struct share){place, of, release};
}

static void add_target(struct shares *shares, const struct fuse_backend *backend,
                       const struct fuse_target *target, const struct fuse_model *model)
{
    if (target->service[0] == '\0') {
        add_share(shares, fuse_reach_target(model, target), target->weight,
                  (struct fuse_release){0});
        return;
    }
    const struct fuse_service *service = fuse_model_service(model, target->service);
    unsigned before = shares->n;
    for (unsigned i = 0; service != NULL && i < service->n_instances; i++) {
        const struct fuse_instance *instance = service->instances[i];
        if (instance->state == FUSE_INSTANCE_USABLE) {
            add_share(shares, fuse_reach_instance(model, instance, backend->http2), target->weight,
                      instance->release);
        }
    }
    for (unsigned i = before; i < shares->n; i++) {
        shares->items[i].of /= shares->n - before;
    }
}

static int by_server_name(const void *a, const void *b)
{
    const struct share *x = a, *y = b;
    return strcmp(x->place.name, y->place.name);
}

/* Two targets, or two instances, may have the same address: one server with both shares. */
static void merge(struct shares *shares)
{
    if (shares->n < 2) {
        return;
    }
    qsort(shares->items, shares->n, sizeof *shares->items, by_server_name);
    unsigned n = 1;
    for (unsigned i = 1; i < shares->n; i++) {
        if (strcmp(shares->items[i].place.name, shares->items[n - 1].place.name) == 0) {
            struct share *kept = &shares->items[n - 1];
            kept->of += shares->items[i].of;
            if (shares->items[i].release.deployment > kept->release.deployment) {
                kept->release = shares->items[i].release;
            }
        } else {
            shares->items[n++] = shares->items[i];
        }
    }
    shares->n = n;
}

static unsigned weight_of(double share, double least, double most)
{
    if (most - least <= most * 1e-9) {
        return EVEN_WEIGHT; /* equal shares: the weight is stable as servers come and go */
    }
    double weight = share / most * FUSE_SERVER_WEIGHT_MAX + 0.5;
    return weight < 1 ? 1 : (unsigned)weight;
}

/* A server's number on the hash ring. It derives from the name, so keys map to the same server
 * after a reload and on every HAProxy. */
static uint32_t number_of(const struct fuse_server *servers, unsigned n, const char *name)
{
    uint32_t number = (uint32_t)chassis_fnv1a(name, strlen(name)) & 0x3fffffff;
    for (unsigned i = 0; i < n; i++) {
        if (servers[i].number == number + 1) {
            number++;
            i = (unsigned)-1; /* collision: restart the scan */
        }
    }
    return number + 1;
}

static int by_name(const void *a, const void *b)
{
    const struct fuse_server *x = a, *y = b;
    return strcmp(x->name, y->name);
}

unsigned fuse_backend_servers(const struct fuse_backend *backend, const struct fuse_model *model,
                              struct chassis_arena *arena, struct fuse_server **ret_servers)
{
    struct shares shares = {0};
    for (unsigned i = 0; i < backend->n_targets; i++) {
        add_target(&shares, backend, &backend->targets[i], model);
    }
    merge(&shares);
    double least = 0, most = 0;
    for (unsigned i = 0; i < shares.n; i++) {
        least = i == 0 || shares.items[i].of < least ? shares.items[i].of : least;
        most = shares.items[i].of > most ? shares.items[i].of : most;
    }
    /* Where servers can be ejected each has a backup at its own address. */
    unsigned copies = backend->checked ? 2 : 1, n = shares.n * copies;
    struct fuse_server *servers = chassis_arena_zalloc(arena, (n + 1) * sizeof *servers);
    for (unsigned i = 0; i < n; i++) {
        const struct share *share = &shares.items[i / copies];
        const char *name = chassis_arena_strdup(arena, share->place.name);
        servers[i].backup = i % copies != 0;
        servers[i].name = servers[i].backup ? chassis_arena_printf(arena, "%s-backup", name) : name;
        servers[i].address = chassis_arena_strdup(arena, share->place.address);
        servers[i].tls_name = chassis_arena_strdup(arena, share->place.tls_name);
        servers[i].release = backend->pins_release ? share->release : (struct fuse_release){0};
        servers[i].weight = weight_of(share->of, least, most);
        servers[i].number = backend->hashed ? number_of(servers, i, servers[i].name) : 0;
    }
    free(shares.items);
    qsort(servers, n, sizeof *servers, by_name);
    *ret_servers = servers;
    return n;
}

void fuse_backend_lost_servers(const struct fuse_backend *backend, const struct fuse_model *model,
                               struct chassis_buf *names)
{
    for (unsigned t = 0; t < backend->n_targets; t++) {
        const struct fuse_service *service = fuse_model_service(model, backend->targets[t].service);
        for (unsigned i = 0; service != NULL && i < service->n_instances; i++) {
            if (service->instances[i]->state != FUSE_INSTANCE_LOST) {
                continue;
            }
            struct fuse_reach reach =
                fuse_reach_instance(model, service->instances[i], backend->http2);
            struct place place;
            if (place_of(&reach, &place) && !fuse_servers_include(names, place.name)) {
                chassis_buf_printf(names, " %s %s-backup ", place.name, place.name);
            }
        }
    }
}

bool fuse_servers_include(const struct chassis_buf *names, const char *name)
{
    char word[FUSE_SERVER_NAME_MAX + 2];
    snprintf(word, sizeof word, " %s ", name);
    return names->len != 0 && strstr((const char *)names->data, word) != NULL;
}

void fuse_backend_server_text(const struct fuse_backend *backend, const struct fuse_server *server,
                              const char *pool_option, struct chassis_buf *out)
{
    const char *end =
        server->backup ? strstr(backend->params, " check ") : strchr(backend->params, '\0');
    chassis_buf_printf(out, "%s weight %u%.*s%s", server->address, server->weight,
                       (int)(end - backend->params), backend->params,
                       server->backup ? " backup" : "");
    if (server->tls_name[0] != '\0') {
        chassis_buf_printf(out, " ssl verify required verifyhost %s alpn %s%s", server->tls_name,
                           backend->http2 ? "h2" : "http/1.1", backend->tls);
    }
    const char *sni = fuse_is_ip(server->tls_name) ? "" : server->tls_name;
    if (backend->http2 && server->tls_name[0] == '\0') {
        chassis_buf_printf(out, FUSE_POOL_PLAIN("%s"), pool_option);
    } else if (backend->http2) {
        chassis_buf_printf(out, FUSE_POOL_TLS, sni);
    } else if (sni[0] != '\0') {
        chassis_buf_printf(out, " sni str(%s)", sni);
    }
    if (backend->hashed) {
        chassis_buf_printf(out, " id %u", (unsigned)server->number);
    }
}
