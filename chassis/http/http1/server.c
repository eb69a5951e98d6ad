/* The threads of HTTP/1.1 and their daemons of libmicrohttpd. A loop runs a daemon when the
 * daemon's epoll set is ready, when its timeout is due, and after a connection was resumed. */
#include <stdio.h>
#include <unistd.h>

#include "http/http1/internal.h"
#include "os/future.h"
#include "rpc/overload/shed.h"

enum { BUSY_CONNECTIONS = 2 }; /* a further thread is started when each has so many */

struct adoption {
    struct chassis_task task;
    struct http1_daemon *daemon;
    int fd;
    struct sockaddr_storage address;
    socklen_t address_len;
};

/* ---- running a daemon ---- */

void http1_run_soon(struct http1_daemon *d)
{
    chassis_defer(d->h1->home.executor, &d->run);
}

/* A timeout that has moved further away is left as it is: running early does no harm. */
static void on_run(struct chassis_task *task)
{
    struct http1_daemon *d = chassis_container_of(task, struct http1_daemon, run);
    MHD_UNSIGNED_LONG_LONG ms;
    if (d->mhd == NULL) {
        return;
    }
    d->runs++;
    d->awaits_short_tasks = false;
    MHD_run(d->mhd);
    rpc_shed_thread_caught_up();
    if (d->awaits_short_tasks && !d->run.queued) {
        chassis_post(d->h1->home.executor, &d->run); /* a deferred task would run before them */
        return;
    }
    if (MHD_get_timeout(d->mhd, &ms) != MHD_YES) {
        return;
    }
    uint64_t delay_ns = ms * CHASSIS_NS_PER_MS;
    if (ms == 0) {
        http1_run_soon(d);
    } else if (d->timeout.slot == 0 || chassis_os_monotonic_ns() + delay_ns < d->timeout.due_ns) {
        chassis_post_after(d->h1->home.executor, &d->timeout, delay_ns);
    }
}

static void on_ready(struct chassis_socket *socket, unsigned events)
{
    http1_run_soon(chassis_container_of(socket, struct http1_daemon, ready));
}

static void on_timeout(struct chassis_timer *timer)
{
    http1_run_soon(chassis_container_of(timer, struct http1_daemon, timeout));
}

static void on_mhd_log(void *data, const char *format, va_list args) CHASSIS_PRINTF(2, 0);
static void on_mhd_log(void *data, const char *format, va_list args)
{
    struct chassis_http *http = data;
    char text[256];
    vsnprintf(text, sizeof text, format, args);
    text[strcspn(text, "\n")] = '\0';
    chassis_log_debug(http->log, "libmicrohttpd", chassis_f_str("text", text));
}

/* `pem` is only what the library insists on: each connection gets the current credentials. */
static struct MHD_Daemon *mhd_start(struct http1_daemon *d, const struct chassis_auth_tls *pem)
{
    struct chassis_http *http = d->listener->http;
    const struct chassis_http_options *o = &http->options;
    bool tls = pem != NULL;
    struct MHD_OptionItem secure[] = {
        {tls ? MHD_OPTION_HTTPS_MEM_KEY : MHD_OPTION_END, 0, tls ? pem->key.data : NULL},
        {MHD_OPTION_HTTPS_MEM_CERT, 0, tls ? pem->certificate.data : NULL},
        /* The strength that OpenSSL demands of clients with HTTP/2: 112 bits. */
        {MHD_OPTION_HTTPS_PRIORITIES, 0, "NORMAL:-VERS-TLS1.0:-VERS-TLS1.1:%PROFILE_MEDIUM"},
        {http->asks_certificates ? MHD_OPTION_HTTPS_MEM_TRUST : MHD_OPTION_END, 0,
         tls ? pem->ca.data : NULL},
        {MHD_OPTION_END, 0, NULL},
    };
    struct MHD_OptionItem psk[HTTP_PSK_OPTIONS];
    http_tls_psk_options(http, psk);
    return MHD_start_daemon(
        MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME | MHD_USE_ERROR_LOG | MHD_USE_NO_LISTEN_SOCKET |
            (d->listener->tls ? MHD_USE_TLS : 0),
        0, NULL, NULL, http_on_request, d, MHD_OPTION_EXTERNAL_LOGGER, on_mhd_log, http,
        MHD_OPTION_URI_LOG_CALLBACK, http_on_target, NULL, MHD_OPTION_NOTIFY_COMPLETED,
        http_on_completed, d, MHD_OPTION_NOTIFY_CONNECTION, http_socket_event, d,
        MHD_OPTION_CONNECTION_LIMIT, (unsigned)o->connections_max + HTTP_REFUSED_MAX,
        MHD_OPTION_CONNECTION_TIMEOUT, (unsigned)((o->idle_timeout_ms + 999) / 1000),
        MHD_OPTION_CONNECTION_MEMORY_LIMIT, o->header_bytes_max,
#if MHD_VERSION >= 0x01000000 /* it would unfold lines before head.c can refuse them */
        MHD_OPTION_CLIENT_DISCIPLINE_LVL, 1,
#endif
        MHD_OPTION_ARRAY, d->listener->tls && !tls ? psk : secure, MHD_OPTION_END);
}

static int daemon_start(void *data)
{
    struct http1_daemon *d = data;
    struct http_tls *tls = d->listener->tls ? http_tls_current(d->h1->server) : NULL;
    d->mhd = mhd_start(d, tls != NULL ? http_tls_content(tls) : NULL);
    http_tls_unref(tls);
    if (d->mhd == NULL) {
        return CHASSIS_INTERNAL;
    }
    d->ready.fd = MHD_get_daemon_info(d->mhd, MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd;
    int rc = chassis_socket_watch(d->h1->loop, &d->ready, CHASSIS_SOCKET_READ);
    if (rc != 0) {
        MHD_stop_daemon(d->mhd);
        d->mhd = NULL;
    }
    return rc;
}

/* ---- the end of the grace time ---- */

static void on_give_up(struct chassis_timer *timer)
{
    struct http1 *h1 = chassis_container_of(timer, struct http1, give_up);
    h1->gave_up = true;
    chassis_list_foreach_safe (it, &h1->home.exchanges) {
        http_rpc_give_up(chassis_list_entry(it, struct http_exchange, link));
    }
}

static void arm_give_up(void *data)
{
    struct http1 *h1 = data;
    uint64_t until_ns = h1->server->give_up_ns, now_ns = chassis_os_monotonic_ns();
    chassis_post_after(h1->home.executor, &h1->give_up, until_ns > now_ns ? until_ns - now_ns : 0);
}

static void quiesce_threads(void *data)
{
    const struct http1_server *server = data;
    arm_give_up(server->threads[0]);
    for (unsigned i = 1; i < server->n_threads; i++) {
        chassis_os_post_call(server->threads[i]->home.executor, arm_give_up, server->threads[i]);
    }
}

void http1_quiesce(struct http1_server *server, uint64_t until_ns)
{
    server->give_up_ns = until_ns;
    chassis_os_post_call(server->threads[0]->home.executor, quiesce_threads, server);
}

static int has_no_clients(void *data)
{
    const struct http1_server *server = data;
    return server->n_connections[HTTP_PUBLIC_PORT] == 0;
}

static int has_all_bodies(void *data)
{
    struct http1 *h1 = data;
    chassis_list_foreach (it, &h1->home.exchanges) {
        if (chassis_list_entry(it, struct http_exchange, link)->phase == HTTP_BODY) {
            return false;
        }
    }
    return true;
}

void http1_await_requests(struct http1_server *server, uint64_t idle_ns, uint64_t until_ns)
{
    http_wait_until(server->threads[0]->loop, has_no_clients, server, idle_ns);
    for (unsigned i = 0; i < server->n_threads; i++) {
        http_wait_until(server->threads[i]->loop, has_all_bodies, server->threads[i], until_ns);
    }
}

/* ---- new connections ---- */

static void add_thread(struct http1_server *server, struct chassis_loop *loop)
{
    struct http1 *h1 = chassis_base_zalloc(sizeof *h1);
    h1->server = server;
    h1->loop = loop;
    h1->give_up.run = on_give_up;
    http_home_init(&h1->home, loop);
    for (unsigned i = 0; i < HTTP1_LISTENERS; i++) {
        h1->daemons[i] = (struct http1_daemon){.h1 = h1,
                                               .listener = &server->http->listeners[i],
                                               .ready.ready = on_ready,
                                               .run.run = on_run,
                                               .timeout = {.run = on_timeout}};
    }
    server->threads[server->n_threads++] = h1;
}

static struct http1 *least_busy(struct http1_server *server)
{
    struct http1 *best = server->threads[0];
    for (unsigned i = 1; i < server->n_threads; i++) {
        if (server->threads[i]->n_connections < best->n_connections) {
            best = server->threads[i];
        }
    }
    struct chassis_loop *loop;
    if (best->n_connections < BUSY_CONNECTIONS || server->give_up_ns != 0 ||
        server->n_threads == server->http->options.n_threads ||
        chassis_loop_start_serving("http", &loop, NULL) != 0) {
        return best;
    }
    add_thread(server, loop);
    return server->threads[server->n_threads - 1];
}

void http1_count(struct http1_daemon *d, int change)
{
    atomic_fetch_add(&d->h1->n_connections, (unsigned)change);
    atomic_fetch_add(&d->h1->server->n_connections[d->listener->kind], (unsigned)change);
}

/* The library closes the socket if it cannot take it. */
static void on_adoption(struct chassis_task *task)
{
    struct adoption *a = chassis_container_of(task, struct adoption, task);
    struct http1_daemon *d = a->daemon;
    if (d->mhd != NULL || daemon_start(d) == 0) {
        MHD_add_connection(d->mhd, a->fd, (struct sockaddr *)&a->address, a->address_len);
        http1_run_soon(d);
    } else {
        chassis_log_error(d->listener->http->log,
                          "a connection is closed: libmicrohttpd cannot start on another thread");
        close(a->fd);
    }
    http1_count(d, -1);
    free(a);
}

/* Surplus connections stay on the acceptor's thread, where a newer one can displace them. */
bool http1_adopt(struct net_listener *listener, const struct net_arrival *arrival)
{
    const struct http_listener *l = chassis_container_of(listener, struct http_listener, net);
    struct http1_server *server = l->http->http1;
    if (server->n_connections[l->kind] >= l->http->options.connections_max + HTTP_REFUSED_MAX) {
        return false;
    }
    bool stays = arrival->surplus || l->admin || l->http->options.only != NULL;
    struct http1 *h1 = stays ? server->threads[0] : least_busy(server);
    struct adoption *a = chassis_base_alloc(sizeof *a);
    *a = (struct adoption){.task = {.run = on_adoption},
                           .daemon = &h1->daemons[l->kind],
                           .fd = arrival->connection.socket.fd,
                           .address = arrival->address,
                           .address_len = arrival->address_len};
    http1_count(a->daemon, 1);
    if (h1 == server->threads[0]) {
        on_adoption(&a->task);
    } else {
        chassis_post(h1->home.executor, &a->task);
    }
    return true;
}

/* ---- the server ---- */

int http1_server_new(struct chassis_http *http, struct http1_server **ret_server,
                     struct chassis_error *err)
{
    struct http1_server *server = *ret_server = chassis_base_zalloc(sizeof *server);
    server->http = http;
    pthread_mutex_init(&server->mutex, NULL);
    add_thread(server, http->acceptor.loop);
    if (http->options.identity != NULL && http->listeners[HTTP_PUBLIC_PORT].open) {
        int rc = http_tls_open(server, err);
        if (rc != 0) {
            return rc;
        }
    }
    for (unsigned i = 0; i < HTTP1_LISTENERS; i++) {
        const struct http_listener *l = &http->listeners[i];
        struct http1 *first = server->threads[0];
        if (l->open && chassis_loop_call(first->loop, daemon_start, &first->daemons[i]) != 0) {
            return chassis_error_set(err, CHASSIS_INTERNAL, "start http listener on port %u%s",
                                     l->port,
                                     l->tls ? ": TLS key or certificate not accepted" : "");
        }
    }
    return 0;
}

/* Open requests get the rest of the grace time. Then their calls are cancelled and awaited. */
static int stop_if_idle(void *data)
{
    struct http1 *h1 = data;
    if (h1->home.n_calls != 0 || (!h1->gave_up && !chassis_list_empty(&h1->home.exchanges))) {
        return false;
    }
    for (struct http1_daemon *d = h1->daemons; d < h1->daemons + HTTP1_LISTENERS; d++) {
        if (d->mhd != NULL) {
            MHD_run(d->mhd); /* finishes the resumed connections */
            (void)chassis_socket_watch(h1->loop, &d->ready, 0);
            MHD_stop_daemon(d->mhd);
            d->mhd = NULL;
        }
        chassis_cancel(h1->home.executor, &d->timeout);
    }
    chassis_cancel(h1->home.executor, &h1->give_up);
    chassis_cancel(h1->home.executor, &h1->home.stalls);
    return true;
}

static int is_gone(void *data)
{
    const struct http1 *h1 = data;
    return chassis_list_empty(&h1->home.exchanges) && !h1->daemons[HTTP_PUBLIC_PORT].run.queued &&
           !h1->daemons[HTTP_ADMIN_PORT].run.queued;
}

void http1_server_free(struct http1_server *server)
{
    if (server == NULL) {
        return;
    }
    for (unsigned i = 0; i < server->n_threads; i++) {
        struct http1 *h1 = server->threads[i];
        http_wait_until(h1->loop, stop_if_idle, h1, UINT64_MAX);
        http_wait_until(h1->loop, is_gone, h1, UINT64_MAX);
        if (i != 0) {
            chassis_loop_stop(h1->loop);
        }
        free(h1);
    }
    http_tls_close(server);
    pthread_mutex_destroy(&server->mutex);
    free(server);
}
