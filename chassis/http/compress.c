/* gzip for the answers of routes that call chassis_call_compress. */
#include <sys/param.h>

#include "http/internal.h"
#include "http/protocols/gzip.h"
#include "rpc/call_impl.h"

enum { STEP_BYTES = 16 << 10 }; /* compressed at a time, so that other connections get their turn */

struct chassis_pair *http_find_answer_header(struct chassis_call *call, const char *name)
{
    for (size_t i = 0; i < call->headers.n; i++) {
        if (strcmp(call->headers.items[i].key, name) == 0) {
            return &call->headers.items[i];
        }
    }
    return NULL;
}

/* A strong tag stands for exact bytes (RFC 9110, 8.8.1). */
static void weaken_etag(struct chassis_call *call)
{
    struct chassis_pair *etag = http_find_answer_header(call, "etag");
    if (etag != NULL && chassis_view_starts_with(etag->value, chassis_view_str("\""))) {
        etag->value = chassis_view_str(
            chassis_arena_printf(&call->arena, "W/%.*s", CHASSIS_VIEW_ARG(etag->value)));
    }
}

bool http_choose_gzip(struct chassis_call *call, unsigned status)
{
    if (!chassis_call_compresses(call) || (status >= 204 && status <= 206) ||
        http_find_answer_header(call, "content-encoding") != NULL) {
        return false;
    }
    chassis_call_set_header(call, "vary", chassis_view_str("Accept-Encoding"));
    if (!http_accepts_gzip(chassis_call_metadata(call, "accept-encoding"))) {
        return false;
    }
    weaken_etag(call);
    return true;
}

struct gzip_source {
    struct http_source source;
    struct http_gzip_stream *stream;
    struct chassis_buf out; /* compressed, and not yet read */
    bool ended;
};

static ssize_t read_compressed(struct http_exchange *x, char *room, size_t max)
{
    struct gzip_source *g = chassis_container_of(x->source, struct gzip_source, source);
    if (g->out.len == 0 && g->ended) {
        return HTTP_READ_END;
    }
    if (g->out.len == 0) {
        char plain[STEP_BYTES];
        ssize_t n = http_read_queued(x, plain, sizeof plain);
        if (n == 0 || n == HTTP_READ_FAILED) {
            return n;
        }
        g->ended = n == HTTP_READ_END;
        http_gzip_stream_add(g->stream, chassis_view(plain, (size_t)MAX(n, 0)), g->ended, &g->out);
    }
    size_t len = MIN(max, g->out.len);
    memcpy(room, g->out.data, len);
    chassis_buf_consume(&g->out, len);
    return (ssize_t)len;
}

static void free_source(struct http_source *source)
{
    struct gzip_source *g = chassis_container_of(source, struct gzip_source, source);
    http_gzip_stream_free(g->stream);
    chassis_buf_fini(&g->out);
    free(g);
}

struct http_source *http_gzip_source_new(void)
{
    struct gzip_source *g = chassis_base_alloc(sizeof *g);
    *g = (struct gzip_source){.source = {.read = read_compressed, .free = free_source},
                              .stream = http_gzip_stream_new()};
    return &g->source;
}
