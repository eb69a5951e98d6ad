/* The life of an exchange, which its connection and its call share. */
#include <strings.h>

#include "http/internal.h"
#include "http/upgrade.h"
#include "rpc/memory.h"

enum { USUAL_SIZE = sizeof(struct http_exchange) + 128 }; /* with its names */

/* Copies method, path and authority behind the new exchange, as a handler may outlive the connection. If the target is an
 * absolute URL, its host overrides the Host header (RFC 9112, 3.2.2). */
static struct http_exchange *new_with_names(struct http_home *home, const char *method,
                                            const char *target)
{
    const char *scheme_end = target[0] != '/' ? strstr(target, "://") : NULL;
    const char *authority = scheme_end != NULL ? scheme_end + 3 : "";
    size_t authority_len = scheme_end != NULL ? strcspn(authority, "/") : 0;
    const char *path = scheme_end == NULL ? target : authority + authority_len;
    path = path[0] != '\0' ? path : "/";
    size_t method_size = strlen(method) + 1, path_size = strlen(path) + 1;
    size_t size = sizeof(struct http_exchange) + method_size + path_size + authority_len + 1;
    struct http_exchange *x = size > USUAL_SIZE
                                  ? chassis_base_alloc(size)
                                  : http_spare_take(&home->spare_exchanges, USUAL_SIZE);
    memset(x, 0, size);
    x->has_long_names = size > USUAL_SIZE;
    x->method = (char *)(x + 1);
    x->path = memcpy(x->method + method_size, path, path_size);
    x->authority = memcpy(x->path + path_size, authority, authority_len);
    memcpy(x->method, method, method_size);
    return x;
}

/* Routes on the queue need no lock for their state, although each version of HTTP has its thread. */
pthread_mutex_t *http_route_enter(const struct http_exchange *x)
{
    if (x->route == NULL || x->rpc->runs_on != CHASSIS_ON_QUEUE) {
        return NULL;
    }
    pthread_mutex_lock(&x->http->routes_mutex);
    return &x->http->routes_mutex;
}

void http_route_leave(pthread_mutex_t *entered)
{
    if (entered != NULL) {
        pthread_mutex_unlock(entered);
    }
}

void http_route_tell(struct http_exchange *x, void (*event)(struct chassis_call *call))
{
    pthread_mutex_t *entered = http_route_enter(x);
    event(x->call);
    http_route_leave(entered);
}

static void release_call(struct http_exchange *x)
{
    struct chassis_call *call = x->call;
    x->call = NULL;
    http_timer_cancel(x);
    x->in_release = true;
    chassis_call_release(call);
    x->in_release = false;
}

static void release_when_over(struct http_exchange *x)
{
    if (x->from == NULL && x->call != NULL && http_is_now(x, http_ended)) {
        release_call(x);
    }
}

static void take_news(struct http_exchange *x)
{
    release_when_over(x);
    if (x->from != NULL) {
        x->wire->resume(x);
    }
    pthread_mutex_lock(&x->mutex);
    bool freed = x->call_state == HTTP_CALL_FREED, dropped = x->output == HTTP_OUTPUT_DROPPED;
    if (freed) {
        http_move_call(x, HTTP_CALL_FORGOTTEN);
    }
    pthread_mutex_unlock(&x->mutex);
    if (dropped && x->from != NULL) {
        x->wire->abort(x);
    }
    if (freed) {
        http_exchange_unref(x); /* the caller holds another */
    }
}

static void leave_call(struct http_exchange *x)
{
    if (x->call == NULL) {
        return;
    }
    pthread_mutex_lock(&x->mutex);
    bool ended = http_ended(x);
    http_cut(x);
    pthread_mutex_unlock(&x->mutex);
    if (ended) {
        release_call(x);
        return;
    }
    http_route_tell(x, chassis_call_cancel);
    release_when_over(x);
}

static void on_news(struct chassis_task *task)
{
    struct http_exchange *x = chassis_container_of(task, struct http_exchange, news);
    atomic_store(&x->news_posted, false);
    take_news(x);
    http_exchange_unref(x);
}

/* A posted task costs another wait for events. HTTP/2 shares that among its streams. */
void http_wake(struct http_exchange *x)
{
    if (!atomic_exchange(&x->news_posted, true)) {
        bool defers = !x->wire->duplex && chassis_is_current(x->home->executor);
        atomic_fetch_add(&x->refs, 1);
        (defers ? chassis_defer : chassis_post)(x->home->executor, &x->news);
    }
}

struct http_exchange *http_exchange_new(struct http_listener *l, struct http_home *home,
                                        const struct http_wire *wire, const char *method,
                                        const char *url)
{
    struct http_exchange *x = new_with_names(home, method, url);
    x->http = l->http;
    x->listener = l;
    x->home = home;
    x->wire = wire;
    x->began_ns = chassis_os_monotonic_ns();
    x->news.run = on_news;
    atomic_init(&x->refs, 1);
    pthread_mutex_init(&x->mutex, NULL);
    chassis_list_init(&x->body_link);
    chassis_list_append(&home->exchanges, &x->link);
    return x;
}

void http_exchange_unref(struct http_exchange *x)
{
    if (atomic_fetch_sub(&x->refs, 1) != 1) {
        return;
    }
    CHASSIS_ASSERT(chassis_is_current(x->home->executor));
    http_timer_cancel(x);
    chassis_list_remove(&x->link);
    http_body_unreserve(x);
    chassis_buf_fini(&x->body);
    chassis_buf_fini(&x->parameters);
    chassis_buf_fini(&x->out);
    http_buf_recycle(&x->home->spare_bufs, &x->out_headers);
    chassis_buf_fini(&x->body_headers);
    chassis_buf_fini(&x->error_location);
    chassis_buf_fini(&x->out_trailers);
    if (x->source != NULL) {
        x->source->free(x->source);
    }
    if (x->form != NULL) {
        x->free_form(x->form);
    }
    pthread_mutex_destroy(&x->mutex);
    free(x->query);
    if (x->has_long_names) {
        free(x);
    } else {
        http_spare_give(&x->home->spare_exchanges, x);
    }
}

bool http_count_as_lasting(struct http_exchange *x)
{
    struct http_listener *l = x->listener;
    CHASSIS_ASSERT(x->from->admitted && !x->is_counted_as_lasting);
    if (atomic_fetch_add(&l->n_lasting, 1) >= l->lasting_max) {
        atomic_fetch_sub(&l->n_lasting, 1);
        return false;
    }
    atomic_fetch_sub(&l->net.n_admitted, 1);
    x->is_counted_as_lasting = true;
    return true;
}

void http_exchange_detach(struct http_exchange *x)
{
    if (x->is_counted_as_lasting) {
        atomic_fetch_add(&x->listener->net.n_admitted, 1);
        atomic_fetch_sub(&x->listener->n_lasting, 1);
    }
    http_buf_recycle(&x->home->spare_bufs, &x->response.headers);
    http_buf_recycle(&x->home->spare_bufs, &x->response.owned);
    x->connection = NULL;
    x->stream = NULL;
    x->from = NULL;
    if (x->upgrade != NULL) {
        x->upgrade->detach(x);
    }
    leave_call(x);
    http_exchange_unref(x);
}

const char *http_host(const struct http_exchange *x)
{
    return x->authority[0] != '\0' ? x->authority : http_header(x, "Host");
}

bool http_expects_continue(const struct http_exchange *x)
{
    const char *expect = http_header(x, "Expect");
    return expect != NULL && strcasecmp(expect, "100-continue") == 0 && !x->old;
}

void http_report_cut(const struct http_exchange *x, enum rpc_cut_reason reason)
{
    rpc_report_cut(reason, x->rpc != NULL ? x->rpc->method->path : NULL, x->from->address);
}

struct chassis_view http_sent_path(const struct http_exchange *x)
{
    const char *target = x->target;
    const char *host = target[0] != '/' ? strstr(target, "://") : NULL;
    const char *path = host != NULL ? host + 3 + strcspn(host + 3, "/?") : target;
    return chassis_view(path, (size_t)(strchrnul(path, '?') - path));
}

void http_report_full_memory(const struct http_exchange *x)
{
    static _Atomic uint64_t warn_again_ns;
    uint64_t now_ns = chassis_os_monotonic_ns();
    if (now_ns >= warn_again_ns) {
        warn_again_ns = now_ns + 10 * CHASSIS_NS_PER_S;
        chassis_log_warn(x->http->log,
                         "requests get 429, because memory for calls is full: raise "
                         "service.limits.call_bytes, or give forms with files an upload_directory",
                         chassis_f_str("method", x->rpc != NULL ? x->rpc->method->path : ""));
    }
}

bool http_is_get(const struct http_exchange *x)
{
    return http_has_method(x, "GET") || http_has_method(x, "HEAD");
}

void http_forget_wish(struct http_exchange *x)
{
    pthread_mutex_lock(&x->mutex);
    x->wants_piece = false;
    pthread_mutex_unlock(&x->mutex);
}

void http_body_unreserve(struct http_exchange *x)
{
    if (x->body_reserved != 0) {
        chassis_server_unreserve(x->http->options.server, x->body_reserved);
        x->body_reserved = 0;
        chassis_list_remove(&x->body_link);
    }
}

static bool has_header(const void *request, const char *name)
{
    return http_header(request, name) != NULL;
}

bool http_is_proxied(const struct http_exchange *x)
{
    return rpc_request_is_proxied(has_header, x);
}

bool http_is_local(const struct http_exchange *x)
{
    return chassis_request_is_local(x->from->address, has_header, x);
}
