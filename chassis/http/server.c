/* The listeners, and the start and stop of the module. The thread `http` accepts all connections. */
#include <sys/param.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "http/http1/http1.h"
#include "http/http2/http2.h"
#include "http/internal.h"

enum { THREADS_BY_DEFAULT_MAX = 8, GRPC_HANDSHAKE_MS = 10000 };

/* ---- settings ---- */

/* Every message type a method can send or receive, so that Any of them is readable in JSON. */
static void add_types(struct chassis_type_registry *types, const ProtobufCMessageDescriptor *type)
{
    if (chassis_type_registry_find(types, chassis_view_str(type->name)) != NULL) {
        return;
    }
    chassis_type_registry_add(types, type);
    for (unsigned i = 0; i < type->n_fields; i++) {
        if (type->fields[i].type == PROTOBUF_C_TYPE_MESSAGE) {
            add_types(types, type->fields[i].descriptor);
        }
    }
}

static void collect_types(struct chassis_http *http)
{
    http->types = http->options.types;
    if (http->types != NULL) {
        return;
    }
    http->types = http->own_types = chassis_type_registry_new();
    size_t n = http->options.server != NULL ? chassis_server_method_count(http->options.server) : 0;
    for (size_t i = 0; i < n; i++) {
        const struct chassis_method *m = chassis_server_method_at(http->options.server, i)->method;
        if (m->request != NULL) {
            add_types(http->own_types, chassis_message_descriptor(m->request));
        }
        if (m->response != NULL) {
            add_types(http->own_types, chassis_message_descriptor(m->response));
        }
    }
}

static void fill_defaults(struct chassis_http *http)
{
    struct chassis_http_options *o = &http->options;
    long half = sysconf(_SC_NPROCESSORS_ONLN) / 2;
    o->n_threads = o->n_threads != 0 ? MIN(o->n_threads, HTTP_THREADS_MAX)
                                     : (unsigned)MAX(1, MIN(half, THREADS_BY_DEFAULT_MAX));
    o->connections_max = o->connections_max != 0 ? o->connections_max : 1024;
    o->header_bytes_max = o->header_bytes_max != 0 ? o->header_bytes_max : 32 * 1024;
    o->body_bytes_max = o->body_bytes_max != 0 ? o->body_bytes_max : 4 * 1024 * 1024;
    o->idle_timeout_ms = o->idle_timeout_ms != 0 ? o->idle_timeout_ms : 30000;
    o->upload_timeout_ms = o->upload_timeout_ms != 0 ? o->upload_timeout_ms : 30000;
    o->call_timeout_ms = o->call_timeout_ms != 0 ? o->call_timeout_ms : 60000;
    if (o->n_files != 0) {
        o->file_server->init(http);
    }
}

static void make_metrics(struct chassis_http *http)
{
    static const char *const classes[6] = {"0xx", "1xx", "2xx", "3xx", "4xx", "5xx"};
    http->connections =
        chassis_gauge("chassis_http_connections", "Open HTTP connections.", NULL, 0);
    for (unsigned i = 1; i < 6; i++) {
        struct chassis_label label = {"status", classes[i]};
        http->requests[i] = chassis_counter("chassis_http_requests_total",
                                            "HTTP requests by class of status.", &label, 1);
    }
}

/* Catalyst's port for devices and the admin pages stay with HTTP/1.1. */
static bool speaks_http2(const struct chassis_http_options *o, enum http_port kind)
{
    return kind != HTTP_ADMIN_PORT && o->server != NULL && o->only == NULL && o->psk == NULL;
}

static int check_identity(struct chassis_http *http, const char *address, struct chassis_error *err)
{
    const struct chassis_auth_tls *tls = chassis_auth_identity_ref(http->options.identity);
    bool pair = tls->certificate.len != 0;
    http->asks_certificates = tls->ca.len != 0;
    chassis_auth_identity_unref(tls);
    if (!pair) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "TLS at '%s' needs a certificate and a key: give both", address);
    }
    if (http->options.client_certificate_required && !http->asks_certificates) {
        return chassis_error_set(
            err, CHASSIS_CONFIG,
            "TLS at '%s' asks for client certificates: give the ca to check them with", address);
    }
    return 0;
}

/* ---- listeners ---- */

/* With one_port a fifth of the descriptors is left to HTTP/1.1, peers and files. */
static size_t most_of_http2(const struct http_listener *l)
{
    struct rlimit files;
    if (!l->grpc_only && !l->http->options.one_port) {
        return l->http->options.connections_max;
    }
    return !l->grpc_only && getrlimit(RLIMIT_NOFILE, &files) == 0 && files.rlim_cur < INT32_MAX
               ? (size_t)files.rlim_cur / 5 * 4
               : INT32_MAX;
}

/* Sockets and streams leave a quarter of the descriptors to other requests. */
static unsigned limit_lasting_connections(const struct chassis_http_options *o)
{
    struct rlimit files;
    return getrlimit(RLIMIT_NOFILE, &files) == 0
               ? (unsigned)MIN(o->connections_max, files.rlim_cur / 4 * 3)
               : o->connections_max;
}

static enum http_port port_of_peers(const struct chassis_http_options *o)
{
    return o->peer_address != NULL   ? HTTP_PEER_PORT
           : o->grpc_address != NULL ? HTTP_GRPC_PORT
                                     : HTTP_PUBLIC_PORT;
}

static struct net_listener_options net_options(struct http_listener *l)
{
    const struct chassis_http_options *o = &l->http->options;
    struct net_listener_options net = {
        .acceptor = &l->http->acceptor,
        .http1 = l->kind != HTTP_PEER_PORT ? http1_adopt : NULL,
        .http2 = speaks_http2(o, l->kind) ? http2_adopt : NULL,
        .peers = l->kind == port_of_peers(o) ? o->peers : (struct net_peers){0},
        .for_peers_only = l->kind == HTTP_PEER_PORT,
        .encrypted = l->tls,
        .expects_http2 = l->grpc_only,
        .identity = o->identity,
        .psk = {.key = o->psk, .data = o->psk_data, .for_devices = true},
    };
    if (l->grpc_only) {
        net.policy =
            o->client_certificate_required ? NET_TLS_REQUIRE_CLIENT : NET_TLS_VERIFY_CLIENT;
        net.connections_max = UINT32_MAX;
        net.timeout_ms = GRPC_HANDSHAKE_MS;
    } else {
        net.policy = NET_TLS_REPORT_CLIENT;
        net.connections_max = o->connections_max;
        net.timeout_ms = o->idle_timeout_ms;
        net.gauge = l->http->connections;
    }
    return net;
}

static int listener_open(struct chassis_http *http, enum http_port kind, const char *address,
                         struct chassis_error *err)
{
    const struct chassis_http_options *o = &http->options;
    struct http_listener *l = &http->listeners[kind];
    struct net_sockets sockets;
    l->http = http;
    l->kind = kind;
    l->admin = kind == HTTP_ADMIN_PORT;
    l->grpc_only = kind == HTTP_GRPC_PORT || kind == HTTP_PEER_PORT;
    l->tls = !l->admin && (o->identity != NULL || o->psk != NULL);
    l->http2_max = most_of_http2(l);
    l->lasting_max = limit_lasting_connections(o);
    int rc = l->tls && o->identity != NULL ? check_identity(http, address, err) : 0;
    if (rc != 0) {
        return rc;
    }
    rc = net_bind(address, l->tls || o->plaintext_beyond_loopback, &sockets, err);
    if (rc != 0) {
        return rc;
    }
    struct net_listener_options options = net_options(l);
    net_listener_init(&l->net, &options, &sockets);
    l->open = true;
    l->port = sockets.port;
    if (speaks_http2(o, kind)) {
        http->front.exposed = http->front.exposed || !sockets.local;
        http->http2 = http->http2 != NULL ? http->http2 : http2_server_new(http);
    }
    return 0;
}

/* The functions with `data` run on the acceptor's loop. */
static int start_listeners(void *data)
{
    struct chassis_http *http = data;
    int rc = 0;
    for (unsigned i = 0; rc == 0 && i < HTTP_PORTS; i++) {
        rc = http->listeners[i].open ? net_listener_start(&http->listeners[i].net) : 0;
    }
    return rc;
}

static int close_listeners(void *data)
{
    struct chassis_http *http = data;
    for (unsigned i = 0; i < HTTP_PORTS; i++) {
        if (http->listeners[i].open) {
            net_listener_close(&http->listeners[i].net);
        }
    }
    return 0;
}

static int stop_accepting(void *data)
{
    struct chassis_http *http = data;
    for (struct http_listener *l = http->listeners; l < http->listeners + HTTP_PORTS; l++) {
        if (l->open && (l->kind == HTTP_PUBLIC_PORT || l->kind == HTTP_GRPC_PORT)) {
            l->leaving = true;
            net_listener_stop_accepting(&l->net);
        }
    }
    return 0;
}

static int all_are_handed_over(void *data)
{
    struct chassis_http *http = data;
    for (struct http_listener *l = http->listeners; l < http->listeners + HTTP_PORTS; l++) {
        if (l->leaving && !chassis_list_empty(&l->net.pending)) {
            return false;
        }
    }
    return true;
}

static int end_http2(void *data)
{
    struct chassis_http *http = data;
    for (struct http_listener *l = http->listeners; l < http->listeners + HTTP_PORTS; l++) {
        l->net.http2_closed = true;
        if (l->open && l->grpc_only) {
            net_listener_close(&l->net);
        }
    }
    return 0;
}

static void on_drained(struct chassis_server_front *front, uint64_t wait_ms)
{
    struct chassis_http *http = chassis_container_of(front, struct chassis_http, front);
    chassis_loop_call(http->acceptor.loop, end_http2, http);
    http2_close_now(http->http2, chassis_os_monotonic_ns() + wait_ms * CHASSIS_NS_PER_MS);
}

static int open_all(struct chassis_http *http, struct chassis_error *err)
{
    const struct chassis_http_options *o = &http->options;
    const struct {
        enum http_port kind;
        const char *address;
    } ports[] = {{HTTP_GRPC_PORT, o->grpc_address},
                 {HTTP_PEER_PORT, o->peer_address},
                 {HTTP_PUBLIC_PORT, o->address},
                 {HTTP_ADMIN_PORT, o->admin_address}};
    int rc = 0;
    for (unsigned i = 0; rc == 0 && i < HTTP_PORTS; i++) {
        if (ports[i].address != NULL && ports[i].address[0] != '\0') {
            rc = listener_open(http, ports[i].kind, ports[i].address, err);
        }
    }
    if (rc != 0) {
        return rc;
    }
    http->http1 = http1_server_new(http);
    if (http->http2 != NULL) {
        http->front.close = on_drained;
        chassis_server_add_front(o->server, &http->front);
    }
    return 0;
}

/* ---- start and stop ---- */

int chassis_http_new(const struct chassis_http_options *options, struct chassis_http **ret_http,
                     struct chassis_error *err)
{
    struct chassis_http *http = chassis_base_zalloc(sizeof *http);
    http->options = *options;
    http->log = chassis_log_module("http");
    http->started_s = time(NULL);
    fill_defaults(http);
    make_metrics(http);
    collect_types(http);
    http_warn_of_null_origin(http);
    int rc = http_routes_init(http, err);
    if (rc != 0 || (rc = http_rest_init(http, err)) != 0) {
        chassis_http_free(http);
        return rc;
    }
    *ret_http = http;
    return 0;
}

int chassis_http_open(const struct chassis_http_options *options, struct chassis_http **ret_http,
                      struct chassis_error *err)
{
    struct chassis_http *http = NULL;
    struct chassis_loop *loop;
    CHASSIS_TRY(chassis_http_new(options, &http, err));
    int rc = chassis_loop_start_serving("http", &loop, err);
    if (rc != 0) {
        chassis_http_free(http);
        return rc;
    }
    net_acceptor_init(&http->acceptor, loop, http->log);
    rc = open_all(http, err);
    if (rc != 0) {
        chassis_http_stop(http);
        return rc;
    }
    *ret_http = http;
    return 0;
}

int chassis_http_serve(struct chassis_http *http, struct chassis_error *err)
{
    int rc = chassis_loop_call(http->acceptor.loop, start_listeners, http);
    return rc == 0 ? 0 : chassis_error_code(err, rc, "watch a listening socket");
}

int chassis_http_start(const struct chassis_http_options *options, struct chassis_http **ret_http,
                       struct chassis_error *err)
{
    struct chassis_http *http;
    int rc = chassis_http_open(options, &http, err);
    if (rc != 0) {
        return rc;
    }
    rc = chassis_http_serve(http, err);
    if (rc != 0) {
        chassis_http_stop(http);
        return rc;
    }
    *ret_http = http;
    return 0;
}

uint16_t chassis_http_port(const struct chassis_http *http)
{
    return http->listeners[HTTP_PUBLIC_PORT].port;
}

uint16_t chassis_http_admin_port(const struct chassis_http *http)
{
    return http->listeners[HTTP_ADMIN_PORT].port;
}

uint16_t chassis_http_grpc_port(const struct chassis_http *http)
{
    return http->listeners[http->options.one_port ? HTTP_PUBLIC_PORT : HTTP_GRPC_PORT].port;
}

uint16_t chassis_http_peer_port(const struct chassis_http *http)
{
    return http->listeners[HTTP_PEER_PORT].port;
}

void chassis_http_quiesce(struct chassis_http *http, uint64_t grace_ms)
{
    http->give_up_ns = chassis_os_monotonic_ns() + grace_ms * CHASSIS_NS_PER_MS;
    http->listeners[HTTP_PUBLIC_PORT].quiesced = true;
    http->listeners[HTTP_GRPC_PORT].quiesced = true;
    http1_quiesce(http->http1, http->give_up_ns);
}

void chassis_http_leave(struct chassis_http *http)
{
    chassis_loop_call(http->acceptor.loop, stop_accepting, http);
    if (http->http2 != NULL) {
        http2_leave(http->http2);
    }
}

void chassis_http_await_requests(struct chassis_http *http, uint64_t until_ns)
{
    enum { SILENT_MS = 500 }; /* a connection that brings no request in this time is not in use */
    uint64_t silent_ns = chassis_os_monotonic_ns() + SILENT_MS * CHASSIS_NS_PER_MS;
    silent_ns = MIN(silent_ns, until_ns);
    http_wait_until(http->acceptor.loop, all_are_handed_over, http, silent_ns);
    http1_await_requests(http->http1, silent_ns, until_ns);
    if (http->http2 != NULL) {
        http2_await_requests(http->http2, until_ns);
    }
}

void chassis_http_stop(struct chassis_http *http)
{
    if (http == NULL) {
        return;
    }
    if (http->give_up_ns == 0 && http->http1 != NULL) {
        chassis_http_quiesce(http, 0);
    }
    chassis_loop_call(http->acceptor.loop, close_listeners, http);
    if (http->front.close != NULL) {
        http2_close(http->http2, http->give_up_ns);
        chassis_server_remove_front(http->options.server, &http->front);
    }
    http1_server_free(http->http1);
    http2_server_free(http->http2);
    chassis_loop_stop(http->acceptor.loop);
    chassis_http_free(http);
}

void chassis_http_free(struct chassis_http *http)
{
    chassis_type_registry_free(http->own_types);
    http_routes_fini(http);
    free(http->rests);
    if (http->embedded != NULL) {
        http->options.file_server->fini(http);
    }
    free(http);
}
