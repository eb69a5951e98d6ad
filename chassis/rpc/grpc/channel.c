/* A channel to one endpoint: its arguments, and how it finds a name again. */
#include <arpa/inet.h>
#include <grpc/grpc_security.h>
#include <grpc/support/time.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#if __has_include(<grpc/credentials.h>)
#include <grpc/credentials.h>
#endif

#include "auth/revocations.h"
#include "base/assert.h"
#include "os/os.h"
#include "rpc/client/lines.h"
#include "rpc/grpc/internal.h"
#include "rpc/grpc/proxy.h"

enum {
    KEEPALIVE_TIMEOUT_MS = 5000,
    CONNECT_MS = 8000, /* for TCP, TLS and SETTINGS, which take four round trips */
    LOOKUP_MS = 1000,  /* between two lookups of a name that leads to no connection */
    NUDGE_MS = 5000,   /* of failure, after which gRPC's pause before its next attempt is ended */
    /* gRPC 1.51 closes the whole connection when metadata exceeds its limit. So the limit is high. */
    METADATA_BYTES = 256 << 10,
    ARGS_MAX = 24,
    METHODS_MAX = 16, /* that are registered with one channel */
};

/* A call of a registered method needs no copy of its path. */
struct method {
    char *path;
    void *handle;
};

/* The core never ends a call that is started after its channel was destroyed. So each call holds it. */
struct rpc_grpc_core {
    grpc_channel *channel;
    atomic_uint refs;
};

struct rpc_transport_channel {
    struct rpc_poller *poller;
    char target[512];
    bool has_name; /* and not an address */
    char *server_name;
    char *authority;
    grpc_channel_credentials *credentials;
    grpc_arg args[ARGS_MAX];
    size_t n_args;

    pthread_mutex_t lock; /* guards the rest */
    struct rpc_grpc_core *current;
    struct method methods[METHODS_MAX]; /* of `current` */
    size_t n_methods;
    uint64_t connecting_ns;          /* when a call last found `current` idle */
    uint64_t nudge_ns;               /* 0 unless `current` is failing */
    struct rpc_grpc_core *successor; /* NULL unless `current` is failing */
    uint64_t successor_ns;           /* when it was made */
};

/* ---- arguments ---- */

static char *proxy;

void rpc_grpc_use_proxy(char *url)
{
    proxy = url;
}

/* The core puts its own part first. A line would not go through the proxy. */
bool rpc_grpc_name_agent(char *ret_text, size_t size)
{
    snprintf(ret_text, size, "grpc-c/%s (linux; chttp2) " RPC_LINES_AGENT, grpc_version_string());
    return proxy == NULL;
}

static grpc_arg *add_arg(struct rpc_transport_channel *c, const char *key, grpc_arg_type type)
{
    CHASSIS_ASSERT(c->n_args < ARGS_MAX);
    c->args[c->n_args] = (grpc_arg){.type = type, .key = (char *)(uintptr_t)key};
    return &c->args[c->n_args++];
}

static void add_int(struct rpc_transport_channel *c, const char *key, size_t value)
{
    add_arg(c, key, GRPC_ARG_INTEGER)->value.integer = (int)MIN(value, INT32_MAX);
}

static void set_args(struct rpc_transport_channel *c, const struct rpc_channel_options *o)
{
    add_int(c, "draft.reconnects", 0);      /* first: see rpc_grpc_reconnect */
    add_int(c, GRPC_ARG_ENABLE_RETRIES, 0); /* they are ours: with a budget, to another endpoint */
    add_int(c, GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, 50);
    add_int(c, GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, 2000);
    add_int(c, GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, CONNECT_MS); /* in fact the limit of an attempt */
    add_int(c, GRPC_ARG_DNS_MIN_TIME_BETWEEN_RESOLUTIONS_MS, LOOKUP_MS);
    add_int(c, GRPC_ARG_KEEPALIVE_TIME_MS, o->keepalive_ms);
    add_int(c, GRPC_ARG_KEEPALIVE_TIMEOUT_MS, MIN(o->keepalive_ms, KEEPALIVE_TIMEOUT_MS));
    /* Newer releases wait this long in its place, by default a minute. Older ones ignore it. */
    add_int(c, "grpc.http2.ping_timeout_ms", MIN(o->keepalive_ms, KEEPALIVE_TIMEOUT_MS));
    add_int(c, GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0); /* no limit; default: 2 */
    add_int(c, GRPC_ARG_MAX_METADATA_SIZE, METADATA_BYTES);
    add_int(c, GRPC_ARG_ENABLE_HTTP_PROXY, proxy != NULL);
    if (proxy != NULL) {
        add_arg(c, GRPC_ARG_HTTP_PROXY, GRPC_ARG_STRING)->value.string = proxy;
    }
    add_int(c, GRPC_ARG_ENABLE_CHANNELZ, 0);
    /* Each filter costs every call. Deadlines are ours, and a call names its authority itself. */
#ifdef GRPC_ARG_ENABLE_DEADLINE_CHECKS /* newer releases have no such filter */
    add_int(c, GRPC_ARG_ENABLE_DEADLINE_CHECKS, 0);
#endif
    add_int(c, GRPC_ARG_DISABLE_CLIENT_AUTHORITY_FILTER, 1);
    add_int(c, GRPC_ARG_SERVICE_CONFIG_DISABLE_RESOLUTION, 1);
    /* A fixed window: gRPC's tuning sends a ping for nearly every read. */
    add_int(c, GRPC_ARG_HTTP2_BDP_PROBE, 0);
    add_int(c, GRPC_ARG_HTTP2_STREAM_LOOKAHEAD_BYTES, o->window_bytes);
    add_int(c, GRPC_ARG_MAX_RECEIVE_MESSAGE_LENGTH, o->response_bytes_max);
    if (rpc_lines != NULL) {
        static char agent[] = RPC_LINES_AGENT;
        add_arg(c, GRPC_ARG_SECONDARY_USER_AGENT_STRING, GRPC_ARG_STRING)->value.string = agent;
    }
    if (o->server_name != NULL && o->tls != NULL) {
        c->server_name = chassis_base_strdup(o->server_name);
        add_arg(c, GRPC_SSL_TARGET_NAME_OVERRIDE_ARG, GRPC_ARG_STRING)->value.string =
            c->server_name;
    }
}

static const char *pem_or_null(const struct chassis_buf *buf)
{
    return buf->len != 0 ? (const char *)buf->data : NULL;
}

static int is_revoked(const char *host, const char *pem, void *data)
{
    struct certificate_id id;
    return revocations_generation() != 0 && certificate_id_of_pem(chassis_view_str(pem), &id) &&
           revocations_refuse(&id);
}

static grpc_channel_credentials *credentials_new(const struct chassis_auth_tls *tls)
{
    if (tls == NULL) {
        return grpc_insecure_credentials_create();
    }
    grpc_ssl_pem_key_cert_pair pair = {pem_or_null(&tls->key), pem_or_null(&tls->certificate)};
    static const grpc_ssl_verify_peer_options verify = {.verify_peer_callback = is_revoked};
    return grpc_ssl_credentials_create_ex(pem_or_null(&tls->ca),
                                          pair.private_key != NULL ? &pair : NULL, &verify, NULL);
}

static bool is_name(const char *address)
{
    struct host_port parts;
    struct in_addr ipv4;
    return !host_port_split(chassis_view_str(address), &parts) ||
           (!parts.bracketed && inet_pton(AF_INET, parts.host, &ipv4) != 1);
}

/* ---- lifecycle ---- */

static struct rpc_grpc_core *create(struct rpc_transport_channel *c)
{
    const grpc_channel_args args = {c->n_args, c->args};
    struct rpc_grpc_core *core = chassis_base_alloc(sizeof *core);
    core->channel = grpc_channel_create(c->target, c->credentials, &args);
    atomic_init(&core->refs, 1);
    return core;
}

void rpc_grpc_core_unref(struct rpc_grpc_core *core)
{
    if (atomic_fetch_sub(&core->refs, 1) == 1) {
        grpc_channel_destroy(core->channel);
        free(core);
    }
}

struct rpc_transport_channel *rpc_grpc_channel_new(struct rpc_poller *poller,
                                                   const struct rpc_channel_options *o)
{
    struct rpc_transport_channel *c = chassis_base_zalloc(sizeof *c);
    bool is_unix = strncmp(o->address, "unix:", 5) == 0;
    /* Without "dns:///", a host such as "xds" would be taken for a scheme. */
    snprintf(c->target, sizeof c->target, "%s%s", is_unix ? "" : "dns:///", o->address);
    c->poller = poller;
    c->has_name = !is_unix && is_name(o->address);
    c->credentials = credentials_new(o->tls);
    set_args(c, o);
    c->authority = chassis_base_strdup(c->server_name != NULL ? c->server_name
                                       : is_unix              ? "localhost"
                                                              : o->address);
    pthread_mutex_init(&c->lock, NULL);
    c->current = create(c);
    return c;
}

static void drop_current(struct rpc_transport_channel *c)
{
    rpc_grpc_core_unref(c->current);
    while (c->n_methods != 0) {
        free(c->methods[--c->n_methods].path);
    }
}

static void drop_successor(struct rpc_transport_channel *c)
{
    if (c->successor != NULL) {
        rpc_grpc_core_unref(c->successor);
        c->successor = NULL;
    }
}

void rpc_grpc_channel_free(struct rpc_transport_channel *c)
{
    drop_successor(c);
    drop_current(c);
    grpc_channel_credentials_release(c->credentials);
    pthread_mutex_destroy(&c->lock);
    free(c->server_name);
    free(c->authority);
    free(c);
}

struct rpc_poller *rpc_grpc_channel_poller(const struct rpc_transport_channel *c)
{
    return c->poller;
}

/* ---- connecting ---- */

static grpc_connectivity_state state_of(const struct rpc_grpc_core *core)
{
    return grpc_channel_check_connectivity_state(core->channel, 0);
}

bool rpc_grpc_is_connected(struct rpc_transport_channel *c)
{
    pthread_mutex_lock(&c->lock);
    bool connected = state_of(c->current) == GRPC_CHANNEL_READY;
    pthread_mutex_unlock(&c->lock);
    return connected;
}

/* Calls under way keep the old connection. The core shares one between channels with equal arguments. */
void rpc_grpc_reconnect(struct rpc_transport_channel *c)
{
    static atomic_int reconnects;
    pthread_mutex_lock(&c->lock);
    if (state_of(c->current) == GRPC_CHANNEL_READY) {
        drop_current(c);
        c->args[0].value.integer = ++reconnects;
        c->current = create(c);
    }
    pthread_mutex_unlock(&c->lock);
}

/* While calls find the channel failing, a new channel tries to connect beside it, and takes its place
 * once it has. After a failed lookup gRPC waits up to two minutes for the next, and offers no way to
 * shorten that; a new channel looks the name up at once. Meanwhile calls fail quickly on the old one. */
static void seek_successor(struct rpc_transport_channel *c)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    grpc_connectivity_state state =
        c->successor != NULL ? state_of(c->successor) : GRPC_CHANNEL_IDLE;
    if (state == GRPC_CHANNEL_READY) {
        drop_current(c);
        c->current = c->successor;
        c->successor = NULL;
    } else if (state != GRPC_CHANNEL_CONNECTING &&
               now_ns - c->successor_ns >= LOOKUP_MS * CHASSIS_NS_PER_MS) {
        drop_successor(c);
        c->successor = create(c);
        c->successor_ns = now_ns;
        grpc_channel_check_connectivity_state(c->successor->channel, 1);
    }
}

/* Makes a channel that keeps failing try again, without relying on gRPC's timers. Their threads sleep
 * until a time of the wall clock, so after that clock is set back by a day they stand for a day. */
static void nudge(struct rpc_transport_channel *c)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    if (now_ns < c->nudge_ns) {
        return;
    }
    if (c->nudge_ns != 0) {
        grpc_channel_reset_connect_backoff(c->current->channel);
    }
    c->nudge_ns = now_ns + NUDGE_MS * CHASSIS_NS_PER_MS;
}

/* ---- calls ---- */

/* NULL if there is no room for another. */
static void *method_handle(struct rpc_transport_channel *c, const char *path)
{
    for (size_t i = 0; i < c->n_methods; i++) {
        if (strcmp(c->methods[i].path, path) == 0) {
            return c->methods[i].handle;
        }
    }
    if (c->n_methods == METHODS_MAX) {
        return NULL;
    }
    struct method *m = &c->methods[c->n_methods++];
    m->path = chassis_base_strdup(path);
    m->handle = grpc_channel_register_call(c->current->channel, m->path, c->authority, NULL);
    return m->handle;
}

static grpc_call *create_call(struct rpc_transport_channel *c, const char *path)
{
    const gpr_timespec never = gpr_inf_future(GPR_CLOCK_MONOTONIC);
    void *handle = method_handle(c, path);
    if (handle != NULL) {
        return grpc_channel_create_registered_call(
            c->current->channel, NULL, GRPC_PROPAGATE_DEFAULTS, c->poller->cq, handle, never, NULL);
    }
    grpc_slice method = grpc_slice_from_copied_string(path);
    grpc_slice host = grpc_slice_from_copied_string(c->authority);
    grpc_call *call = grpc_channel_create_call(c->current->channel, NULL, GRPC_PROPAGATE_DEFAULTS,
                                               c->poller->cq, method, &host, never, NULL);
    grpc_slice_unref(host);
    grpc_slice_unref(method);
    return call;
}

grpc_call *rpc_grpc_channel_call(struct rpc_transport_channel *c, const char *path,
                                 uint64_t *ret_connecting_ns, struct rpc_grpc_core **ret_core)
{
    pthread_mutex_lock(&c->lock);
    grpc_connectivity_state state = state_of(c->current);
    if (state == GRPC_CHANNEL_TRANSIENT_FAILURE) {
        nudge(c);
    } else {
        c->nudge_ns = 0;
    }
    if (state == GRPC_CHANNEL_TRANSIENT_FAILURE && c->has_name) {
        seek_successor(c);
    } else {
        drop_successor(c);
    }
    if (state == GRPC_CHANNEL_IDLE) {
        c->connecting_ns = chassis_os_monotonic_ns();
    }
    bool waits = state == GRPC_CHANNEL_IDLE || state == GRPC_CHANNEL_CONNECTING;
    *ret_connecting_ns = waits ? c->connecting_ns : 0;
    grpc_call *call = create_call(c, path);
    atomic_fetch_add(&c->current->refs, 1);
    *ret_core = c->current;
    pthread_mutex_unlock(&c->lock);
    return call;
}
