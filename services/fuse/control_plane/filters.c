#include "fuse/control_plane/filters.h"

#include <stdlib.h>

const struct fuse_filters fuse_no_filters = {
    .rewrite_host = "",
    .rewrite_path = {.text = ""},
    .redirect = {.scheme = "", .host = "", .path = {.text = ""}},
    .respond = {.body = "", .content_type = ""},
    .cors = {.methods = "", .headers = "", .expose_headers = ""},
    .rate_limit = {.header = ""},
    .sticky = {.cookie = ""},
};

const struct fuse_filters fuse_closed_filters = {
    .rewrite_host = "",
    .rewrite_path = {.text = ""},
    .redirect = {.scheme = "", .host = "", .path = {.text = ""}},
    .respond = {.status = 503, .body = "the route is quarantined\n", .content_type = "text/plain"},
    .cors = {.methods = "", .headers = "", .expose_headers = ""},
    .rate_limit = {.header = ""},
    .sticky = {.cookie = ""},
};

const char *const fuse_compressed_types[FUSE_COMPRESSED_TYPES] = {
    "text/html",        "text/plain",
    "text/css",         "text/csv",
    "text/xml",         "text/javascript",
    "text/markdown",    "application/javascript",
    "application/json", "application/problem+json",
    "application/xml",  "application/xhtml+xml",
    "application/wasm", "image/svg+xml",
};

void fuse_filters_free(const struct fuse_filters *filters)
{
    if (filters != NULL && filters != &fuse_no_filters && filters != &fuse_closed_filters) {
        struct fuse_filters *own = (struct fuse_filters *)(uintptr_t)filters;
        chassis_arena_fini(&own->arena);
        free(own);
    }
}

bool fuse_target_is_answered(const struct fuse_filters *filters, unsigned i)
{
    return filters->actions != NULL &&
           (filters->actions[i].redirect.status != 0 || filters->actions[i].respond.status != 0);
}

struct fuse_filters fuse_filters_of_target(const struct fuse_filters *filters, unsigned i)
{
    struct fuse_filters one = *filters;
    if (filters->actions == NULL) {
        return one;
    }
    const struct fuse_target_action *action = &filters->actions[i];
    one.redirect = action->redirect;
    one.respond = action->respond;
    one.rewrite_host = *action->rewrite_host != '\0' ? action->rewrite_host : one.rewrite_host;
    if (action->rewrite_path.kind != FUSE_PATH_STAYS) {
        one.rewrite_path = action->rewrite_path;
    }
    return one;
}

void fuse_path_change_apply(const struct fuse_path_change *change, const char *path,
                            struct chassis_buf *out)
{
    const char *rest =
        change->kind == FUSE_PATH_REPLACED ? path + strcspn(path, "?") : path + change->matched;
    bool is_empty = change->kind == FUSE_PREFIX_REPLACED && change->text[0] == '\0' && *rest != '/';
    chassis_buf_printf(out, "%s%s", is_empty ? "/" : change->text, rest);
}

struct fuse_redirect fuse_redirect_to_https(const struct fuse_entrance *entrance)
{
    return (struct fuse_redirect){.status = 308,
                                  .scheme = "https",
                                  .host = "",
                                  .port = entrance->https_port,
                                  .path = {.text = ""}};
}

int fuse_redirect_port(const struct fuse_redirect *redirect, const struct fuse_entrance *entrance)
{
    bool has_scheme = redirect->scheme[0] != '\0';
    if (!has_scheme && entrance->behind_proxies) {
        return redirect->port != 0         ? redirect->port
               : redirect->host[0] != '\0' ? FUSE_PORT_OMITTED
                                           : FUSE_PORT_OF_REQUEST;
    }
    bool tls = has_scheme ? strcmp(redirect->scheme, "https") == 0 : entrance->tls;
    int port = redirect->port != 0 || has_scheme ? redirect->port : entrance->port;
    return port == (tls ? 443 : 80) ? FUSE_PORT_OMITTED : port;
}

static bool origin_matches(const char *pattern, const char *origin)
{
    const char *star = strchr(pattern, '*');
    if (star == NULL || star == pattern) {
        return star != NULL || strcmp(pattern, origin) == 0;
    }
    size_t head = (size_t)(star - pattern), tail = strlen(star + 1), len = strlen(origin);
    return len > head + tail && strncmp(origin, pattern, head) == 0 &&
           strcmp(origin + len - tail, star + 1) == 0 &&
           strspn(origin + head, "abcdefghijklmnopqrstuvwxyz0123456789._-") >= len - head - tail;
}

bool fuse_cors_allows(const struct fuse_cors *cors, const char *origin)
{
    bool allowed = false;
    for (unsigned i = 0; i < cors->n_origins && !allowed; i++) {
        allowed = origin_matches(cors->origins[i], origin);
    }
    return allowed;
}
