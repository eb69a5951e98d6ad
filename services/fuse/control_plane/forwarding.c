#include "fuse/control_plane/forwarding.h"

#include <string.h>

const char *const fuse_forwarding_headers[FUSE_FORWARDING_HEADERS] = {
    "forwarded",
    "script_name", /* gunicorn cuts it off the path, which would lead past a route's guards */
    "x-forwarded-client-cert",
    "x-forwarded-host",
    "x-forwarded-port",
    "x-forwarded-prefix",
    "x-forwarded-proto",
    "x-forwarded-protocol",
    "x-forwarded-scheme",
    "x-forwarded-server",
    "x-forwarded-ssl",
    "x-real-ip",
};

bool fuse_is_forwarding_header(const char *name)
{
    return fuse_list_admits(fuse_forwarding_headers, FUSE_FORWARDING_HEADERS, name);
}

static void add_if_missing(struct fuse_header *headers, unsigned *n, const char *name,
                           const char *value)
{
    for (unsigned i = 0; i < *n; i++) {
        if (strcmp(headers[i].name, name) == 0) {
            return;
        }
    }
    if (value[0] != '\0') {
        headers[(*n)++] = (struct fuse_header){name, value};
    }
}

void fuse_forwarding_apply(struct fuse_request *request, struct fuse_arrival arrival,
                           struct chassis_arena *arena)
{
    struct fuse_header *headers =
        chassis_arena_alloc(arena, (request->n_headers + 2) * sizeof *headers);
    unsigned n = 0;
    for (unsigned i = 0; i < request->n_headers; i++) {
        if (arrival.trusted || !fuse_is_forwarding_header(request->headers[i].name)) {
            headers[n++] = request->headers[i];
        }
    }
    add_if_missing(headers, &n, "x-forwarded-proto", arrival.entrance.tls ? "https" : "http");
    add_if_missing(headers, &n, "x-forwarded-host", request->host);
    request->headers = headers;
    request->n_headers = n;
}

bool fuse_forwarding_is_https(const struct fuse_request *request)
{
    for (unsigned i = request->n_headers; i > 0; i--) {
        if (strcmp(request->headers[i - 1].name, "x-forwarded-proto") == 0) {
            return strcmp(request->headers[i - 1].value, "https") == 0;
        }
    }
    return false;
}
