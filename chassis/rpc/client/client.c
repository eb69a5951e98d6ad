/* Clients: endpoints, picking, ejection, lifecycle. */
#include "rpc/client/client_impl.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include <chassis/plugin/secret_store.h>

#include "auth/keyring.h"
#include "base/assert.h"
#include "base/fault.h"
#include "base/host_port.h"
#include "base/unix_address.h"
#include "os/fibers.h"
#include "os/os.h"
#include "rpc/access/access.h"
#include "rpc/client/policies.h"
#include "rpc/transport.h"
#include "rpc/relay.h"

enum {
    ENDPOINTS_MAX = 256,
    METHODS_MAX = 64,
    WINDOW_BYTES = 1 << 20, /* of flow control, for each stream */
};

/* ---- endpoints ---- */

void rpc_endpoint_unref(struct rpc_endpoint *endpoint)
{
    if (--endpoint->refs == 0) {
        rpc_channel_release(endpoint->channel);
        free(endpoint->address);
        free(endpoint->server_name);
        free(endpoint);
    }
}

static const struct chassis_auth_tls *tls_for(const struct chassis_client *client, bool https)
{
    static const struct chassis_auth_tls system_authorities = {.generation = UINT64_MAX};
    if (!https && !client->always_tls) {
        return NULL;
    }
    return client->tls != NULL ? client->tls : &system_authorities;
}

static struct rpc_endpoint *endpoint_new(struct chassis_client *client, const char *address,
                                         bool https, const char *server_name, bool foreign)
{
    struct rpc_endpoint *endpoint = chassis_base_zalloc(sizeof *endpoint);
    const struct rpc_channel_options options = {
        .address = address,
        .tls = tls_for(client, https),
        .server_name = client->server_name == NULL && server_name[0] != '\0' ? server_name
                                                                             : client->server_name,
        .response_bytes_max = client->response_bytes_max,
        .keepalive_ms = foreign ? client->foreign_keepalive_ms : client->keepalive_ms,
        .window_bytes = client->window_bytes,
    };
    endpoint->address = chassis_base_strdup(address);
    endpoint->server_name = chassis_base_strdup(server_name);
    endpoint->https = https;
    endpoint->foreign = foreign;
    endpoint->channel = rpc_channel_acquire(&options);
    endpoint->refs = 1;
    return endpoint;
}

static struct rpc_endpoint *endpoint_find(struct rpc_endpoint **list, size_t n, const char *address,
                                          bool https)
{
    for (size_t i = 0; i < n; i++) {
        if (list[i] != NULL && list[i]->https == https && strcmp(list[i]->address, address) == 0) {
            return list[i];
        }
    }
    return NULL;
}

/* "host:port" of an endpoint. "unix:///path" has no scheme that is known here, and stays whole. */
static const char *without_scheme(const char *endpoint)
{
    enum url_scheme scheme = host_port_scheme(chassis_view_str(endpoint));
    return scheme == URL_PLAIN || scheme == URL_TLS ? strstr(endpoint, "://") + 3 : endpoint;
}

const char *rpc_client_advice(const struct chassis_client *client,
                              const struct rpc_endpoint *endpoint, const struct rpc_result *result,
                              struct chassis_arena *arena)
{
    if (result->too_large) {
        return client->logs_failures
                   ? "a message is too large (for an answer, raise service.limits.message)"
                   : NULL;
    }
    if (client->handshake_advice != NULL) {
        return result->handshake_failed ? client->handshake_advice : NULL;
    }
    if (!result->never_run || result->verdict != RPC_UNREACHABLE || !endpoint->https ||
        client->always_tls) {
        return NULL;
    }
    return chassis_arena_printf(
        arena, "no TLS connection to %s (if it has no TLS, write http:// in %s)", endpoint->address,
        client->target_key != NULL ? client->target_key : "its URL");
}

/* Replaces the list. Endpoints that stay keep their connection. Removed ones drain. */
static void endpoints_set(struct chassis_client *client, const struct chassis_endpoint *endpoints,
                          size_t n)
{
    n = n > ENDPOINTS_MAX ? ENDPOINTS_MAX : n;
    struct rpc_endpoint **list = chassis_base_zalloc((n + 1) * sizeof *list);
    size_t kept = 0;
    for (size_t i = 0; i < n; i++) {
        const char *address = without_scheme(endpoints[i].address);
        bool https = host_port_scheme(chassis_view_str(endpoints[i].address)) == URL_TLS;
        const char *name = endpoints[i].server_name != NULL ? endpoints[i].server_name : "";
        struct rpc_endpoint *old =
            endpoint_find(client->balancer.endpoints, client->balancer.n, address, https);
        if (endpoint_find(list, kept, address, https) != NULL) {
            continue;
        }
        if (old != NULL && strcmp(old->server_name, name) == 0 &&
            old->foreign == endpoints[i].foreign) {
            old->refs++;
            list[kept++] = old;
        } else {
            list[kept++] = endpoint_new(client, address, https, name, endpoints[i].foreign);
        }
    }
    for (size_t i = 0; i < client->balancer.n; i++) {
        rpc_endpoint_unref(client->balancer.endpoints[i]);
    }
    free(client->balancer.endpoints);
    client->balancer.endpoints = list;
    client->balancer.n = kept;
}

void rpc_client_set_learned(struct chassis_client *client, const char *const *addresses, size_t n,
                            bool https)
{
    struct rpc_balancer *b = &client->balancer;
    struct rpc_endpoint **list = chassis_base_zalloc((b->n + n + 1) * sizeof *list);
    size_t kept = 0;
    for (size_t i = 0; i < b->n; i++) {
        struct rpc_endpoint *e = b->endpoints[i];
        bool stays = !e->learned;
        for (size_t k = 0; k < n && !stays; k++) {
            stays = e->https == https && strcmp(e->address, addresses[k]) == 0;
        }
        if (stays) {
            list[kept++] = e;
        } else {
            rpc_endpoint_unref(e);
        }
    }
    for (size_t i = 0; i < n; i++) {
        if (endpoint_find(list, kept, addresses[i], https) == NULL) {
            list[kept] = endpoint_new(client, addresses[i], https, "", false);
            list[kept]->learned = true;
            list[kept++]->standing = RPC_SHUNNED;
        }
    }
    free(b->endpoints);
    b->endpoints = list;
    b->n = kept;
}

void rpc_cluster_wake(struct chassis_client *client)
{
    if (client->cluster != NULL && !client->closed) {
        rpc_timer_start(&client->cluster->timer, 0);
    }
}

static void on_endpoints(const struct chassis_endpoint *endpoints, size_t n, const char *why,
                         void *data)
{
    struct chassis_client *client = data;
    pthread_mutex_lock(&client->lock);
    if (!client->closed) {
        endpoints_set(client, endpoints, n);
        rpc_cluster_wake(client);
        client->resolved = true;
        snprintf(client->why, sizeof client->why, "%s", why != NULL ? why : "");
        chassis_list_foreach (it, &client->active) {
            struct rpc_client_op *op = chassis_list_entry(it, struct rpc_client_op, link);
            if (op->unresolved) {
                op->unresolved = false;
                rpc_timer_expire(&op->timer);
            }
        }
    }
    pthread_mutex_unlock(&client->lock);
}

void rpc_client_set_attempt_timeout(struct chassis_client *client, uint32_t ms)
{
    client->of_nodes = true;
    client->attempt_ms = ms;
}

int rpc_client_pick(struct chassis_client *client, enum rpc_way way,
                    const struct rpc_endpoint *avoid, uint64_t now_ns,
                    struct rpc_choice *ret_choice, struct chassis_error *err)
{
    if (!client->resolved) {
        return chassis_error_set(err, CHASSIS_BUSY, "'%s' is not resolved yet", client->target);
    }
    if (client->balancer.n == 0) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "nothing is known to serve '%s'%s%s",
                                 client->target, client->why[0] != '\0' ? ": " : "", client->why);
    }
    *ret_choice = rpc_balancer_choose(&client->balancer, way, avoid, now_ns);
    ret_choice->endpoint->refs++;
    return 0;
}

static void log_breaker(const struct chassis_client *client, const char *address, bool open,
                        int code)
{
    if (open) {
        chassis_log_warn(client->log, "an instance fails most calls: it is ejected for a while",
                         chassis_f_str("target", client->name), chassis_f_str("instance", address),
                         chassis_f_code(code));
    } else {
        chassis_log_info(client->log, "an instance is used again",
                         chassis_f_str("target", client->name), chassis_f_str("instance", address));
    }
}

void rpc_client_report(struct chassis_client *client, struct rpc_choice *choice,
                       const struct rpc_result *result)
{
    struct rpc_endpoint *endpoint = choice->endpoint;
    uint64_t now_ns = chassis_os_monotonic_ns();
    pthread_mutex_lock(&client->lock);
    bool was_open = endpoint->ejection.breaker != RPC_BREAKER_CLOSED;
    rpc_balancer_learn(&client->balancer, choice, result->verdict, now_ns);
    if (was_open != (endpoint->ejection.breaker != RPC_BREAKER_CLOSED)) {
        pthread_mutex_unlock(&client->lock); /* a log sink may make calls */
        log_breaker(client, endpoint->address, !was_open, result->code);
        pthread_mutex_lock(&client->lock);
    }
    choice->endpoint = NULL;
    rpc_endpoint_unref(endpoint);
    pthread_mutex_unlock(&client->lock);
}

struct rpc_method *rpc_client_method(struct chassis_client *client, const char *path)
{
    struct rpc_method **at = &client->methods;
    unsigned i = 0;
    for (; *at != NULL && i < METHODS_MAX && strcmp((*at)->path, path) != 0; i++) {
        at = &(*at)->next;
    }
    if (*at == NULL) {
        path = i < METHODS_MAX ? path : "other";
        *at = chassis_base_zalloc(sizeof **at + strlen(path) + 1);
        memcpy((*at)->path, path, strlen(path) + 1);
    }
    return *at;
}

/* ---- lifecycle ---- */

/* The certificates changed. New calls use new connections. An old connection closes after its last
 * call. */
static void on_identity(void *data)
{
    struct chassis_client *client = data;
    const struct chassis_auth_tls *tls = chassis_auth_identity_ref(client->identity), *old = tls;
    pthread_mutex_lock(&client->lock);
    if (!client->closed && client->tls != tls) {
        old = client->tls;
        client->tls = tls;
        for (size_t i = 0; i < client->balancer.n; i++) {
            struct rpc_endpoint *former = client->balancer.endpoints[i];
            client->balancer.endpoints[i] = endpoint_new(client, former->address, former->https,
                                                         former->server_name, former->foreign);
            client->balancer.endpoints[i]->learned = former->learned;
            client->balancer.endpoints[i]->standing = former->standing;
            rpc_endpoint_unref(former);
        }
        rpc_cluster_wake(client);
    }
    pthread_mutex_unlock(&client->lock);
    chassis_auth_identity_unref(old);
}

static int open_tls(struct chassis_client *client, const struct chassis_tls_files *files,
                    struct chassis_error *err)
{
    int rc = chassis_auth_identity_open(files->ca, files->certificate, files->key,
                                        &client->identity, err);
    if (rc != 0) {
        return rc;
    }
    client->server_name =
        files->server_name != NULL ? chassis_base_strdup(files->server_name) : NULL;
    client->watch = (struct chassis_auth_watch){.changed = on_identity, .data = client};
    chassis_auth_watch_start(client->identity, &client->watch);
    on_identity(client); /* load the current certificates */
    return 0;
}

/* Cuts off the spaces after an endpoint, and validates the path of a socket, which may have spaces. */
static int trim_endpoint(char *endpoint, struct chassis_error *err)
{
    const char *path = unix_address_path(endpoint);
    size_t len = path != NULL ? strlen(endpoint) : strcspn(endpoint, " ");
    while (len != 0 && endpoint[len - 1] == ' ') {
        len--;
    }
    endpoint[len] = '\0';
    const char *problem = path != NULL ? unix_path_problem(path) : NULL;
    return problem == NULL
               ? 0
               : chassis_error_set(err, CHASSIS_CONFIG, "target '%.200s': %s", endpoint, problem);
}

/* "a:1, b:2" into endpoints. */
static int fixed_endpoints(struct chassis_client *client, struct chassis_error *err)
{
    struct chassis_endpoint list[ENDPOINTS_MAX];
    size_t n = 0;
    char *copy = chassis_base_strdup(client->target), *rest = copy, *one;
    int rc = 0;
    while (rc == 0 && (one = strsep(&rest, ",")) != NULL) {
        one += strspn(one, " ");
        rc = trim_endpoint(one, err);
        if (rc != 0) {
            break;
        }
        struct chassis_view host;
        char *address = one + (without_scheme(one) - one);
        if (address != one) {
            address[strcspn(address, "/")] = '\0';
        }
        const char *port = host_port_cut(address, &host);
        bool known = strstr(address, "://") == NULL || strncmp(address, "unix:", 5) == 0;
        if (known && host.len != 0 && port != NULL && port[0] != '\0' && n < ENDPOINTS_MAX) {
            list[n++] = (struct chassis_endpoint){.address = one};
        } else if (one[0] != '\0') {
            rc = chassis_error_set(
                err, CHASSIS_CONFIG,
                "target '%s': '%s' is not of the form host:port or https://host:port",
                client->target, one);
        }
    }
    if (rc == 0 && n == 0) {
        rc =
            chassis_error_set(err, CHASSIS_CONFIG, "target '%s' names no endpoint", client->target);
    }
    if (rc == 0) {
        endpoints_set(client, list, n);
        client->resolved = true;
    }
    free(copy);
    return rc;
}

static const char scheme[] = "draft:///";

static bool is_registered(const char *target)
{
    return strncmp(target, scheme, sizeof scheme - 1) == 0;
}

static int open_target(struct chassis_client *client, struct chassis_error *err)
{
    if (CHASSIS_FAULT("rpc.client.target")) {
        return chassis_error_code(err, -EMFILE, "open target '%s'", client->target);
    }
    if (!is_registered(client->target)) {
        return fixed_endpoints(client, err);
    }
    if (client->resolver == NULL) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "target '%s' needs the registry: set service.entrypoint, and make "
                                 "the client in a runner's start or later",
                                 client->target);
    }
    return client->resolver->start(client->resolver, client->target + sizeof scheme - 1,
                                   on_endpoints, client, &client->resolution, err);
}

static void client_destroy(struct chassis_client *client)
{
    rpc_target_remove_client(client);
    if (client->cluster != NULL) {
        client->cluster->destroy(client->cluster);
    }
    for (struct rpc_method *m = client->methods, *next; m != NULL; m = next) {
        next = m->next;
        free(m->hedge);
        free(m);
    }
    free(client->interceptors);
    if (client->identity != NULL) {
        chassis_auth_watch_stop(&client->watch);
        chassis_auth_identity_unref(client->tls);
        chassis_auth_identity_close(client->identity);
    }
    for (size_t i = 0; i < client->balancer.n; i++) {
        rpc_endpoint_unref(client->balancer.endpoints[i]);
    }
    free(client->balancer.endpoints);
    free(client->target);
    free(client->target_key);
    free(client->handshake_advice);
    free(client->authorization);
    free(client->server_name);
    keyring_unref(client->keyring);
    pthread_mutex_destroy(&client->lock);
    pthread_cond_destroy(&client->changed);
    free(client);
    rpc_client_env_unref();
}

static void unref(struct chassis_client *client, bool own)
{
    pthread_mutex_lock(&client->lock);
    client->own_refs -= own;
    unsigned refs = --client->refs;
    pthread_cond_broadcast(&client->changed);
    pthread_mutex_unlock(&client->lock);
    if (refs == 0) {
        client_destroy(client);
    }
}

void rpc_client_unref(struct chassis_client *client)
{
    unref(client, false);
}

void rpc_client_unref_own(struct chassis_client *client)
{
    unref(client, true);
}

static unsigned percent_of(int option, unsigned standard)
{
    return option == 0 ? standard : option < 0 ? 0 : (unsigned)MIN(option, 100000);
}

void rpc_client_set_policies(struct chassis_client *client, const struct chassis_client_options *o)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    client->attempts_max = o->attempts_max != 0 ? o->attempts_max : 3;
    rpc_budget_init(&client->retries, percent_of(o->retries_percent, 10), RPC_RETRIES_PER_S,
                    now_ns);
    rpc_budget_init(&client->hedges, percent_of(o->hedges_percent, 5), 0, now_ns);
    if (o->n_interceptors != 0) {
        free(client->interceptors);
        size_t bytes = o->n_interceptors * sizeof *o->interceptors;
        client->interceptors = memcpy(chassis_base_alloc(bytes), o->interceptors, bytes);
        client->n_interceptors = o->n_interceptors;
    }
}

void rpc_client_explain_failures(struct chassis_client *client, const char *handshake_advice)
{
    client->logs_failures = true;
    if (handshake_advice != NULL) {
        client->handshake_advice = chassis_base_strdup(handshake_advice);
    }
}

static int client_new(const struct chassis_client_options *o, uint32_t window_bytes,
                      struct chassis_client **ret_client, struct chassis_error *err)
{
    int rc = rpc_client_env_ref(err);
    if (rc != 0) {
        return rc;
    }
    struct chassis_client *client = chassis_base_zalloc(sizeof *client);
    client->log = chassis_log_module("rpc.client");
    client->target = chassis_base_strdup(o->target != NULL ? o->target : "");
    client->executor = o->executor;
    client->timeout_ms = o->timeout_ms != 0 ? o->timeout_ms : 10000;
    client->response_bytes_max = o->response_bytes_max != 0 ? o->response_bytes_max : 4UL << 20;
    client->foreign_keepalive_ms =
        o->keepalive_ms != 0 ? o->keepalive_ms : RPC_FOREIGN_KEEPALIVE_MS;
    client->keepalive_ms = o->keepalive_ms == 0 && is_registered(client->target)
                               ? CHASSIS_KEEPALIVE_MS
                               : client->foreign_keepalive_ms;
    client->window_bytes = window_bytes;
    client->resolver = o->resolver;
    client->token_now = o->token_now;
    client->token_data = o->token_data;
    client->refs = 1;
    client->lock = (pthread_mutex_t)PTHREAD_ADAPTIVE_MUTEX_INITIALIZER_NP;
    pthread_cond_init(&client->changed, NULL);
    chassis_list_init(&client->active);
    chassis_list_init(&client->of_target);
    client->name = client->target + (is_registered(client->target) ? sizeof scheme - 1 : 0);
    uint64_t seed;
    chassis_base_random_bytes(&seed, sizeof seed);
    chassis_prng_init(&client->balancer.prng, seed);
    rpc_client_set_policies(client, o);
    if (o->token != NULL) {
        struct chassis_buf text = {0};
        chassis_buf_printf(&text, "Bearer %s", o->token);
        client->authorization = (char *)text.data;
    }
    client->target_key = o->target_key != NULL ? chassis_base_strdup(o->target_key) : NULL;
    client->always_tls = o->tls != NULL;
    if (o->tls != NULL) {
        rc = open_tls(client, o->tls, err);
    } else if (o->ca != NULL && strstr(client->target, "://") != NULL) {
        rc = open_tls(client, &(struct chassis_tls_files){.ca = o->ca}, err);
    }
    if (rc == 0 && o->cluster_secret_file != NULL) {
        rc = keyring_open(o->cluster_secret_file, &client->keyring, err);
    }
    rc = rc != 0 ? rc : open_target(client, err);
    if (rc != 0) {
        client_destroy(client);
        return rc;
    }
    client->metrics = rpc_target(client->name);
    rpc_target_add_client(client->metrics, client);
    *ret_client = client;
    return 0;
}

int chassis_client_new(const struct chassis_client_options *o, struct chassis_client **ret_client,
                       struct chassis_error *err)
{
    return client_new(o, WINDOW_BYTES, ret_client, err);
}

int rpc_relay_client_new(const struct chassis_client_options *o, struct chassis_client **ret_client,
                         struct chassis_error *err)
{
    return client_new(o, RPC_RELAY_WINDOW_BYTES, ret_client, err);
}

/* The thread that runs callbacks cannot wait for them. There the last callback frees the client. */
void chassis_client_free(struct chassis_client *client)
{
    if (client == NULL || client->is_declared) {
        return;
    }
    if (client->resolution != NULL) {
        client->resolver->stop(client->resolver, client->resolution);
    }
    bool wait = !rpc_client_on_queue() &&
                (client->executor == NULL || !chassis_is_current(client->executor));
    pthread_mutex_lock(&client->lock);
    client->closed = true;
    chassis_list_foreach (it, &client->active) {
        struct rpc_client_op *op = chassis_list_entry(it, struct rpc_client_op, link);
        wait = wait && !(op->of_fiber && os_fibers_exist()); /* that call may need this thread */
        rpc_client_op_close(op);
    }
    while (wait ? client->refs > 1 : client->own_refs != 0 && !rpc_client_on_queue()) {
        pthread_cond_wait(&client->changed, &client->lock);
    }
    pthread_mutex_unlock(&client->lock);
    if (client->cluster != NULL) {
        rpc_timer_stop(&client->cluster->timer);
    }
    rpc_client_unref(client);
}
