/* The life of the server, and its iterations: the steps of streams, then one write for each
 * connection. */
#include <sys/param.h>

#include "http/http2/internal.h"
#include "rpc/overload/shed.h"

enum { PHASE_MS = 5 }; /* for the reads, the steps and the writes of an iteration, each */

/* ---- iterations ---- */

static void run_soon(struct http2 *h2)
{
    if (!h2->paused) {
        chassis_defer(h2->home.executor, &h2->run);
    }
}

/* A step sees what happens during it. */
void http2_schedule(struct http2_stream *s)
{
    struct http2 *h2 = s->h2;
    if (s != h2->stepping && chassis_list_empty(&s->due)) {
        chassis_list_append(&h2->due, &s->due);
        run_soon(h2);
    }
}

/* Deferred tasks of handlers run before the stream's next step. */
void http2_schedule_again(struct http2_stream *s)
{
    s->h2->stepping = NULL;
    s->h2->until_ns = 0;
    http2_schedule(s);
}

void http2_schedule_after_writes(struct http2_stream *s)
{
    if (chassis_list_empty(&s->due)) {
        chassis_list_append(&s->h2->due_later, &s->due);
    }
}

void http2_schedule_read(struct http2_connection *c)
{
    if (chassis_list_empty(&c->unread)) {
        chassis_list_append(&c->h2->unread, &c->unread);
        run_soon(c->h2);
    }
}

void http2_schedule_flush(struct http2_connection *c)
{
    if (chassis_list_empty(&c->unflushed)) {
        chassis_list_append(&c->h2->unflushed, &c->unflushed);
        run_soon(c->h2);
    }
}

bool http2_is_out_of_time(const struct http2 *h2)
{
    return chassis_os_monotonic_ns() >= h2->until_ns;
}

static void run_steps(struct http2 *h2)
{
    for (bool in_time = true; in_time && !chassis_list_empty(&h2->due);) {
        struct http2_stream *s = chassis_list_entry(h2->due.next, struct http2_stream, due);
        chassis_list_remove(&s->due);
        h2->stepping = s;
        http2_stream_step(s);
        h2->stepping = NULL;
        if (h2->turn_changed) {
            http2_input_offer_permit(h2);
        }
        in_time = !http2_is_out_of_time(h2);
    }
}

/* Serves connections in their order. Those that are left are the first of the next iteration. */
static void serve(struct chassis_list *list, size_t offset, void (*fn)(struct http2_connection *c))
{
    bool several = list->next != list->prev; /* one alone needs no clock */
    uint64_t until_ns = several ? chassis_os_monotonic_ns() + PHASE_MS * CHASSIS_NS_PER_MS : 0;
    for (bool in_time = true; in_time && !chassis_list_empty(list);) {
        fn((struct http2_connection *)(void *)((char *)list->next - offset));
        in_time = several && chassis_os_monotonic_ns() < until_ns;
    }
}

static void flush_all(struct http2 *h2)
{
    serve(&h2->unflushed, offsetof(struct http2_connection, unflushed), http2_connection_flush);
    chassis_list_foreach_safe (it, &h2->due_later) {
        chassis_list_remove(it);
        chassis_list_append(&h2->due, it);
    }
}

/* The second steps release the calls whose answers were written. What is left needs another
 * iteration; timers and other sockets of the loop get their turn before it. */
static void run(struct http2 *h2)
{
    h2->paused = true;
    serve(&h2->unread, offsetof(struct http2_connection, unread), http2_connection_read);
    h2->until_ns = chassis_os_monotonic_ns() + PHASE_MS * CHASSIS_NS_PER_MS;
    run_steps(h2);
    if (chassis_list_empty(&h2->due) && chassis_list_empty(&h2->unread)) {
        rpc_shed_thread_caught_up();
    }
    flush_all(h2);
    if (!http2_is_out_of_time(h2)) {
        run_steps(h2);
        flush_all(h2);
    }
    h2->paused = !chassis_list_empty(&h2->due) || !chassis_list_empty(&h2->unread) ||
                 !chassis_list_empty(&h2->unflushed);
    if (h2->paused) {
        chassis_post(h2->home.executor, &h2->resume);
    }
}

static void on_run(struct chassis_task *task)
{
    run(chassis_container_of(task, struct http2, run));
}

static void on_resume(struct chassis_task *task)
{
    run(chassis_container_of(task, struct http2, resume));
}

/* ---- threads; on the acceptor's loop ---- */

static struct http2 *thread_new(struct http2_server *all, struct chassis_loop *loop)
{
    const struct chassis_http_options *o = &all->http->options;
    struct http2 *h2 = chassis_base_zalloc(sizeof *h2);
    h2->all = all;
    h2->http = all->http;
    h2->server = o->server;
    h2->limits = chassis_server_limits(o->server);
    h2->head_bytes_max = MAX(o->header_bytes_max, h2->limits->metadata_bytes_max);
    (void)chassis_counter("draft_rpc_server_bundled_calls_total", "Deprecated: always 0.", NULL, 0);
    h2->loop = loop;
    h2->run.run = on_run;
    h2->resume.run = on_resume;
    http_home_init(&h2->home, loop);
    chassis_list_init(&h2->connections);
    chassis_list_init(&h2->unread);
    chassis_list_init(&h2->due);
    chassis_list_init(&h2->due_later);
    chassis_list_init(&h2->unflushed);
    chassis_list_init(&h2->pool);
    chassis_list_init(&h2->waiting);
    chassis_list_init(&h2->permitted);
    http2_frames_init(h2);
    return h2;
}

/* The thread with the fewest connections. Another is started if each has one. */
static struct http2 *least_busy(struct http2_server *all)
{
    struct http2 *best = NULL;
    struct chassis_loop *loop;
    struct chassis_error err = {0};
    unsigned i = 1;
    for (; i <= all->http->options.n_threads && all->threads[i] != NULL; i++) {
        struct http2 *h2 = all->threads[i];
        best = best == NULL || h2->n_open < best->n_open ? h2 : best;
    }
    if (i > all->http->options.n_threads || (best != NULL && best->n_open == 0)) {
        return best;
    }
    if (chassis_loop_start_serving("http2", &loop, &err) == 0) {
        all->threads[i] = thread_new(all, loop);
        return all->threads[i];
    }
    if (best == NULL) {
        chassis_log_error(all->http->log, "a connection of HTTP/2 is closed", chassis_f_err(&err));
    }
    return best;
}

static struct http2 *thread_for(const struct http_listener *l)
{
    const struct chassis_http_options *o = &l->http->options;
    struct http2_server *all = l->http->http2;
    if (o->loop == NULL || (!l->grpc_only && o->grpc_address != NULL)) {
        return least_busy(all);
    }
    if (all->threads[0] == NULL) {
        all->threads[0] = thread_new(all, o->loop);
    }
    return all->threads[0];
}

void http2_adopt(struct net_listener *listener, const struct net_arrival *arrival)
{
    struct http_listener *l = chassis_container_of(listener, struct http_listener, net);
    struct http2_connection *c = chassis_base_alloc(sizeof *c);
    *c = (struct http2_connection){.h2 = thread_for(l),
                                   .listener = l,
                                   .net = arrival->connection,
                                   .early = arrival->early,
                                   .open = {.run = http2_connection_open}};
    if (c->h2 == NULL) {
        net_connection_close(&c->net);
        chassis_buf_fini(&c->early);
        free(c);
        return;
    }
    http_peer_identify(l->http, &c->peer, arrival);
    c->h2->n_open++;
    chassis_post(c->h2->home.executor, &c->open);
}

/* ---- closing; the functions with `data` run on a thread's loop ---- */

static void cut_streams(struct http2_connection *c, bool all)
{
    static const char text[] = "this server is shutting down";
    chassis_list_foreach (it, &c->streams) {
        struct http2_stream *s = chassis_list_entry(it, struct http2_stream, link);
        if (s->grpc.call != NULL && (all || s->grpc.codec.rpc->access == CHASSIS_ACCESS_PEER)) {
            http2_grpc_cut(s, CHASSIS_UNAVAILABLE, text);
        } else if (s->exchange != NULL && all) {
            http_rpc_cut(s->exchange, CHASSIS_UNAVAILABLE, 503, text);
        }
    }
}

static int leave(struct http2 *h2, bool cut_all)
{
    chassis_list_foreach (it, &h2->connections) {
        struct http2_connection *c = chassis_list_entry(it, struct http2_connection, link);
        http2_connection_leave(c);
        cut_streams(c, cut_all);
    }
    return 0;
}

/* Streams between nodes never end by themselves. */
static int leave_gently(void *data)
{
    return leave(data, false);
}

static int leave_now(void *data)
{
    return leave(data, true);
}

static int is_closed(void *data)
{
    struct http2 *h2 = data;
    unsigned n_silent = 0;
    chassis_list_foreach (it, &h2->connections) {
        const struct http2_connection *c = chassis_list_entry(it, struct http2_connection, link);
        n_silent += c->state == HTTP2_LINGERING && c->ignores_goaway;
    }
    return h2->n_open == n_silent;
}

/* The chassis' clients follow a refusal, and the nodes of a cluster need their connections. */
static int send_others_away(void *data)
{
    struct http2 *h2 = data;
    chassis_list_foreach (it, &h2->connections) {
        struct http2_connection *c = chassis_list_entry(it, struct http2_connection, link);
        if (c->listener->leaving && !c->from_chassis) {
            http2_connection_leave(c);
        }
    }
    return 0;
}

static bool expects_request(struct http2_connection *c)
{
    chassis_list_foreach (it, &c->streams) {
        const struct http2_stream *s = chassis_list_entry(it, struct http2_stream, link);
        bool has_call = s->exchange != NULL ? s->exchange->phase != HTTP_BODY
                                            : s->grpc.call != NULL || s->grpc.input_done;
        if (s->state <= HTTP2_STREAM_OPEN && !has_call) {
            return true;
        }
    }
    return c->state == HTTP2_NOTIFIED;
}

static int has_all_requests(void *data)
{
    struct http2 *h2 = data;
    chassis_list_foreach (it, &h2->connections) {
        struct http2_connection *c = chassis_list_entry(it, struct http2_connection, link);
        if (c->state != HTTP2_OPEN && expects_request(c)) {
            return false;
        }
    }
    return true;
}

static int has_delivered(void *data)
{
    struct http2 *h2 = data;
    chassis_list_foreach (it, &h2->connections) {
        if (http2_connection_is_delivering(chassis_list_entry(it, struct http2_connection, link))) {
            return false;
        }
    }
    return true;
}

static int close_all(void *data)
{
    struct http2 *h2 = data;
    chassis_list_foreach (it, &h2->connections) {
        http2_connection_close(chassis_list_entry(it, struct http2_connection, link));
    }
    return 0;
}

static int is_idle(void *data)
{
    struct http2 *h2 = data;
    bool idle = chassis_list_empty(&h2->connections) && chassis_list_empty(&h2->home.exchanges) &&
                !h2->run.queued && !h2->paused;
    if (idle) {
        chassis_cancel(h2->home.executor, &h2->permits);
        chassis_cancel(h2->home.executor, &h2->home.stalls);
    }
    return idle;
}

static void on_each(struct http2_server *all, int (*fn)(void *h2), uint64_t repeat_until_ns)
{
    for (unsigned i = 0; i <= HTTP_THREADS_MAX; i++) {
        struct http2 *h2 = all->threads[i];
        if (h2 != NULL) {
            http_wait_until(h2->loop, fn, h2, repeat_until_ns);
        }
    }
}

static void close_by(struct http2_server *all, int (*begin)(void *h2), uint64_t until_ns)
{
    on_each(all, begin, 0);
    on_each(all, is_closed, until_ns);
    on_each(all, has_delivered, all->http->give_up_ns); /* on a slow link */
    on_each(all, close_all, 0);
}

void http2_leave(struct http2_server *server)
{
    on_each(server, send_others_away, 0);
}

void http2_await_requests(struct http2_server *server, uint64_t until_ns)
{
    on_each(server, has_all_requests, until_ns);
}

void http2_close(struct http2_server *server, uint64_t until_ns)
{
    close_by(server, leave_gently, until_ns);
}

void http2_close_now(struct http2_server *server, uint64_t until_ns)
{
    close_by(server, leave_now, until_ns);
}

/* ---- the server ---- */

struct http2_server *http2_server_new(struct chassis_http *http)
{
    struct http2_server *server = chassis_base_zalloc(sizeof *server);
    server->http = http;
    return server;
}

void http2_server_free(struct http2_server *server)
{
    if (server == NULL) {
        return;
    }
    on_each(server, is_idle, UINT64_MAX);
    for (unsigned i = 0; i <= HTTP_THREADS_MAX; i++) {
        struct http2 *h2 = server->threads[i];
        if (h2 == NULL) {
            continue;
        }
        if (i != 0) {
            chassis_loop_stop(h2->loop);
        }
        nghttp2_session_callbacks_del(h2->callbacks);
        nghttp2_option_del(h2->option);
        http2_pool_free(h2);
        chassis_buf_fini(&h2->in);
        chassis_buf_fini(&h2->out);
        http_home_fini(&h2->home);
        free(h2);
    }
    free(server);
}
