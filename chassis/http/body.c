/* Receives request bodies. They count against the memory limit that all calls share. */
#include "http/internal.h"
#include "rpc/memory.h"

enum {
    STANDS_MS = 1000, /* a body that stalls this long may lose its memory to others */
    LOOK_MS = 250,
    KEPT_BYTES = 64 << 10, /* a buffer of this size may be almost empty */
};

void http_compact(struct chassis_buf *buf, size_t *begin)
{
    size_t left = buf->len - *begin;
    if (buf->cap > KEPT_BYTES && left < buf->cap / 4) {
        struct chassis_buf large = chassis_buf_move(buf);
        if (left != 0) {
            chassis_buf_append(buf, large.data + *begin, left);
        }
        chassis_buf_fini(&large);
    } else {
        chassis_buf_consume(buf, *begin);
    }
    *begin = 0;
}

/* The rest of the body is read and discarded, so that the client receives the error. */
static enum http_result refuse(struct http_exchange *x, unsigned status, const char *why)
{
    chassis_buf_fini(&x->body);
    http_body_unreserve(x);
    return http_answer_error(x, CHASSIS_RESOURCE_EXHAUSTED, status, why);
}

static enum http_result refuse_for_others(struct http_exchange *x)
{
    return refuse(
        x, 429,
        "requests and answers in flight have reached service.limits.call_bytes: try again "
        "later");
}

/* The request whose body has been stalled longest, or NULL. */
static struct http_exchange *slowest(struct http_home *home, uint64_t now_ns)
{
    while (!chassis_list_empty(&home->bodies)) {
        struct http_exchange *x =
            chassis_list_entry(home->bodies.next, struct http_exchange, body_link);
        if (x->phase == HTTP_BODY && x->from != NULL) {
            return x->body_came_ns + STANDS_MS * CHASSIS_NS_PER_MS <= now_ns ? x : NULL;
        }
        chassis_list_remove(&x->body_link); /* no more of it will come */
    }
    return NULL;
}

/* A request cannot take memory from the bodies of another thread. So while memory is full, each thread
 * refuses its stalled ones without being asked. */
static void look_for_stalls(struct chassis_timer *timer)
{
    struct http_home *home = chassis_container_of(timer, struct http_home, stalls);
    uint64_t now_ns = chassis_os_monotonic_ns();
    struct http_exchange *x;
    while ((x = slowest(home, now_ns)) != NULL && chassis_server_is_full(x->http->options.server)) {
        http_report_cut(x, RPC_CUT_REQUEST_MEMORY);
        refuse_for_others(x);
    }
    if (!chassis_list_empty(&home->bodies)) {
        chassis_post_after(home->executor, timer, LOOK_MS * CHASSIS_NS_PER_MS);
    }
}

/* If memory is short, takes it from stalled requests. */
static bool reserve(struct http_exchange *x, size_t len)
{
    struct chassis_server *server = x->http->options.server;
    if (server == NULL) {
        return true; /* pages only, whose bodies are small */
    }
    x->body_came_ns = chassis_os_monotonic_ns();
    chassis_list_remove(&x->body_link);
    while (!chassis_server_reserve(server, len)) {
        struct http_exchange *other = slowest(x->home, x->body_came_ns);
        if (other == NULL) {
            return false;
        }
        http_report_cut(other, RPC_CUT_REQUEST_MEMORY);
        refuse_for_others(other);
    }
    x->body_reserved += len;
    if (x->body_reserved != 0) {
        chassis_list_append(&x->home->bodies, &x->body_link);
    }
    if (x->home->stalls.slot == 0) {
        x->home->stalls.run = look_for_stalls;
        chassis_post_after(x->home->executor, &x->home->stalls, STANDS_MS * CHASSIS_NS_PER_MS);
    }
    return true;
}

enum http_result http_body_add(struct http_exchange *x, const char *data, size_t len)
{
    if (x->body.len + len > x->body_max) {
        return refuse(x, 413, "the request body is larger than this method's limit");
    }
    if (!reserve(x, len)) {
        http_report_full_memory(x);
        return refuse_for_others(x);
    }
    chassis_buf_append(&x->body, data, len);
    return HTTP_CONTINUE;
}
