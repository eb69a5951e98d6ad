/* Serves the embedded single-page application. An unknown path gets the index if it has no
 * extension and the client wants HTML. The application routes such paths itself. */
#include <stdio.h>

#include "http/internal.h"

static const struct chassis_http_file *find(const struct chassis_http_options *o, const char *path)
{
    for (size_t i = 0; i < o->n_files; i++) {
        if (strcmp(o->files[i].path, path) == 0) {
            return &o->files[i];
        }
    }
    return NULL;
}

static bool wants_index(const struct http_exchange *x)
{
    const char *accept = http_header(x, "Accept");
    const char *last = strrchr(x->path, '/');
    return strchr(last != NULL ? last : x->path, '.') == NULL &&
           (accept == NULL || strstr(accept, "text/html") != NULL || strstr(accept, "*/*") != NULL);
}

bool http_web_file(struct http_exchange *x, enum http_result *ret_result)
{
    const struct chassis_http_options *o = &x->http->options;
    const struct chassis_http_file *file = find(o, x->path);
    if (file != NULL && !http_is_get(x)) {
        *ret_result = http_wrong_method(x, "GET, HEAD");
        return true;
    }
    if (file == NULL && http_is_get(x) && wants_index(x)) {
        file = find(o, "/index.html");
    }
    if (file == NULL) {
        return false;
    }
    char etag[32];
    snprintf(etag, sizeof etag, "\"%016llx\"", (unsigned long long)x->http->etags[file - o->files]);
    const char *known = http_header(x, "If-None-Match");
    bool same = known != NULL && (strstr(known, etag) != NULL || strcmp(known, "*") == 0);
    /* The files live as long as the process: nothing is copied. A 304 has the headers of a 200, the length
     * too; the wire leaves the body out. */
    x->response.body = chassis_view(file->data, file->len);
    http_add_header(x, "ETag", etag);
    http_add_header(x, "Cache-Control", "no-cache");
    http_add_header(x, "Content-Type", file->content_type);
    *ret_result = http_queue(x, same ? 304 : 200);
    return true;
}
