/* The threads of HTTP/1.1, their iterations, and their stop. */
#include "http/http1/internal.h"
#include "os/future.h"
#include "rpc/overload/shed.h"

enum { BUSY_CONNECTIONS = 2 }; /* a further thread is started when each has so many */

/* Connections that are scheduled meanwhile wait for the next run. */
static void on_run(struct chassis_task *task)
{
    struct http1 *h1 = chassis_container_of(task, struct http1, run);
    const struct chassis_list *last = h1->due.prev;
    for (bool more = !chassis_list_empty(&h1->due); more;) {
        struct chassis_list *first = h1->due.next;
        more = first != last;
        chassis_list_remove(first);
        http1_connection_run(chassis_list_entry(first, struct http1_connection, due));
    }
    rpc_shed_thread_caught_up();
}

/* ---- the end of the grace time ---- */

static void on_give_up(struct chassis_timer *timer)
{
    struct http1 *h1 = chassis_container_of(timer, struct http1, give_up);
    h1->gave_up = true;
    chassis_list_foreach_safe (it, &h1->connections) {
        struct http1_connection *c = chassis_list_entry(it, struct http1_connection, link);
        if (c->turn.exchange != NULL && c->turn.exchange->call != NULL) {
            http1_connection_free(c);
        }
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
    return server->n_connections[HTTP_PUBLIC_PORT] + server->n_connections[HTTP_GRPC_PORT] == 0;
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
    h1->run.run = on_run;
    chassis_list_init(&h1->connections);
    chassis_list_init(&h1->due);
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

/* Surplus connections stay on the acceptor's thread, where a newer one can displace them. */
bool http1_adopt(struct net_listener *listener, const struct net_arrival *arrival)
{
    struct http_listener *l = chassis_container_of(listener, struct http_listener, net);
    struct http1_server *server = l->http->http1;
    if (server->n_connections[l->kind] >=
        l->http->options.connections_max + l->n_lasting + HTTP_REFUSED_MAX) {
        return false;
    }
    bool stays = arrival->surplus || l->admin || l->http->options.only != NULL;
    struct http1 *h1 = stays ? server->threads[0] : least_busy(server);
    struct http1_connection *c = chassis_base_alloc(sizeof *c);
    *c = (struct http1_connection){.h1 = h1,
                                   .listener = l,
                                   .net = arrival->connection,
                                   .in = arrival->early,
                                   .open = {.run = http1_connection_open}};
    http_peer_identify(l->http, &c->peer, arrival);
    if (net_is_scarce(&l->http->acceptor, c->net.socket.fd)) {
        CHASSIS_ASSERT(stays);
        net_surplus_add(&l->http->acceptor, &c->surplus, c->net.socket.fd);
    }
    chassis_gauge_add(l->http->connections, 1);
    h1->n_connections++;
    server->n_connections[l->kind]++;
    http1_admit(c);
    chassis_post(h1->home.executor, &c->open);
    return true;
}

/* ---- the server ---- */

struct http1_server *http1_server_new(struct chassis_http *http)
{
    struct http1_server *server = chassis_base_zalloc(sizeof *server);
    server->http = http;
    add_thread(server, http->acceptor.loop);
    return server;
}

/* Open requests get the rest of the grace time. Then their calls are cancelled and awaited. */
static int stop_if_idle(void *data)
{
    struct http1 *h1 = data;
    if (!h1->gave_up && (h1->run.queued || !chassis_list_empty(&h1->home.exchanges))) {
        return false;
    }
    chassis_list_foreach_safe (it, &h1->connections) {
        http1_connection_free(chassis_list_entry(it, struct http1_connection, link));
    }
    chassis_cancel(h1->home.executor, &h1->give_up);
    chassis_cancel(h1->home.executor, &h1->home.stalls);
    return true;
}

static int is_gone(void *data)
{
    const struct http1 *h1 = data;
    return chassis_list_empty(&h1->home.exchanges) && !h1->run.queued;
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
        chassis_buf_fini(&h1->in);
        chassis_buf_fini(&h1->out);
        http_home_fini(&h1->home);
        free(h1);
    }
    free(server);
}
