/* Serves the embedded single-page application. An unknown path gets the index if the client
 * asks for a page. The application routes such paths itself. */
#include <inttypes.h>
#include <stdio.h>

#include "base/hash.h"
#include "http/files/conditions.h"
#include "http/files/names.h"
#include "http/internal.h"
#include "http/protocols/gzip.h"

enum { GZIP_BYTES_MIN = 1024, GZIP_BYTES_MAX = 64 << 20, SAMPLE_BYTES = 16 << 10 };

struct variant {
    struct chassis_view bytes;
    char etag[sizeof "\"0123456789abcdef\""];
};

struct http_embedded_file {
    struct variant plain, gzip;
    void *compressed; /* the bytes of `gzip`; NULL = it does not pay */
};

/* ---- at the start ---- */

static void variant_init(struct variant *v, const void *data, size_t len)
{
    v->bytes = chassis_view(len != 0 ? data : "", len);
    snprintf(v->etag, sizeof v->etag, "\"%016" PRIx64 "\"", chassis_fnv1a(data, len));
}

static bool shrinks_by_gzip(const void *data, size_t len, struct chassis_buf *out)
{
    chassis_buf_clear(out);
    http_compress(chassis_view(data, len), HTTP_GZIP, out);
    return out->len < len / 10 * 9;
}

/* A sample comes first, so that pictures and videos do not slow the start down. */
static void compress_file(const struct chassis_http_file *file, struct http_embedded_file *e)
{
    struct chassis_buf out = {0};
    if (file->len >= GZIP_BYTES_MIN && file->len <= GZIP_BYTES_MAX &&
        (file->len <= SAMPLE_BYTES || shrinks_by_gzip(file->data, SAMPLE_BYTES, &out)) &&
        shrinks_by_gzip(file->data, file->len, &out)) {
        e->compressed = memcpy(chassis_base_alloc(out.len), out.data, out.len);
        variant_init(&e->gzip, e->compressed, out.len);
    }
    chassis_buf_fini(&out);
}

static void init_files(struct chassis_http *http)
{
    const struct chassis_http_options *o = &http->options;
    http->embedded = chassis_base_zalloc(o->n_files * sizeof *http->embedded);
    for (size_t i = 0; i < o->n_files; i++) {
        variant_init(&http->embedded[i].plain, o->files[i].data, o->files[i].len);
        compress_file(&o->files[i], &http->embedded[i]);
    }
}

static void fini_files(struct chassis_http *http)
{
    for (size_t i = 0; i < http->options.n_files; i++) {
        free(http->embedded[i].compressed);
    }
    free(http->embedded);
}

/* ---- requests ---- */

static const struct chassis_http_file *find(const struct chassis_http_options *o, const char *path)
{
    for (size_t i = 0; i < o->n_files; i++) {
        if (strcmp(o->files[i].path, path) == 0) {
            return &o->files[i];
        }
    }
    return NULL;
}

static enum http_result send_file(struct http_exchange *x, const struct chassis_http_file *file)
{
    const struct http_embedded_file *e = &x->http->embedded[file - x->http->options.files];
    bool is_gzip = e->compressed != NULL && http_accepts_gzip(http_header(x, "Accept-Encoding")) &&
                   http_may_select_gzip(http_header(x, "Range"), http_header(x, "If-Range"),
                                        http_header(x, "If-Match"), e->gzip.etag);
    const struct variant *v = is_gzip ? &e->gzip : &e->plain;
    const struct http_representation representation = {.size = v->bytes.len, .etag = v->etag};
    struct http_conditions conditions = {.of = &representation};
    char range[HTTP_CONTENT_RANGE_SIZE];
    x->wire->each_header(x, http_conditions_add, &conditions);
    struct http_selection s = http_conditions_evaluate(&conditions, http_has_method(x, "HEAD"));
    if (http_format_content_range(s, v->bytes.len, range)) {
        http_add_header(x, "Content-Range", range);
    }
    if (s.status >= 400) {
        return http_answer_text(x, s.status, "the file %s",
                                s.status == 412 ? "has changed" : "is shorter");
    }
    /* The files live as long as the server: nothing is copied. A 304 has the headers of a 200, the length
     * too; the wire leaves the body out. */
    x->response.body = chassis_view(v->bytes.data + s.offset, (size_t)s.bytes);
    http_add_header(x, "ETag", v->etag);
    http_add_header(x, "Cache-Control", "no-cache");
    http_add_header(x, "Content-Type", file->content_type);
    http_add_header(x, "Accept-Ranges", "bytes");
    if (e->compressed != NULL) {
        http_add_header(x, "Vary", "Accept-Encoding");
    }
    if (is_gzip) {
        http_add_header(x, "Content-Encoding", "gzip");
    }
    return http_queue(x, s.status);
}

static bool accept_request(struct http_exchange *x, enum http_result *ret_result)
{
    const struct chassis_http_options *o = &x->http->options;
    const struct chassis_http_file *file = find(o, x->path);
    if (file == NULL && http_is_get(x) && http_asks_for_page(x->path, http_header(x, "Accept"))) {
        file = find(o, "/index.html");
        if (file != NULL) {
            http_add_header(x, "Vary", "Accept");
        }
    }
    if (file == NULL) {
        return false;
    }
    *ret_result = http_is_get(x) ? send_file(x, file) : http_wrong_method(x, "GET, HEAD");
    return true;
}

const struct chassis_http_file_server chassis_http_file_server = {init_files, accept_request,
                                                                  fini_files};
