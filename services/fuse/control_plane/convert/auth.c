/* The field external_auth. The message is the filters' own copy, and is normalised here. */
#include "fuse/control_plane/checks/ambiguous.h"
#include "fuse/control_plane/convert/parts.h"
#include "fuse/control_plane/dots.h"

#define FIELD(name) "external_auth." name

enum { HEADERS_MAX = 64, BODY_MAX = 65535, TIMEOUT_MS = 5000 };

static void convert_server(struct fuse_converting *c, const ROUTING(ExternalAuth) * m,
                           struct fuse_target *to)
{
    *to = (struct fuse_target){
        .service = m->service, .host = "", .weight = 1, .tls_name = m->tls_name};
    if ((*m->service != '\0') == (*m->host != '\0' || m->port != 0)) {
        fuse_problem_error(c->problems, "external_auth",
                           "needs either a service, or a host and a port");
    } else if (*m->service != '\0') {
        fuse_convert_fine(c, FIELD("service"), m->service, fuse_check_name(m->service));
    } else {
        fuse_convert_address(c, FIELD("host"), FIELD("port"), m->host, m->port, to);
    }
    if (*m->tls_name != '\0') {
        fuse_convert_fine(c, FIELD("tls_name"), m->tls_name,
                          *m->service != '\0'
                              ? "is for host and port: a service's instances say it themselves"
                              : fuse_check_address(m->tls_name));
    }
}

static const char *check_sent(const char *name)
{
    return strcmp(name, "host") == 0 || strcmp(name, "content-length") == 0
               ? "is always sent: leave it out"
           : strcmp(name, "*") == 0 ? "is no header: name each one"
                                    : fuse_check_changed_header(name);
}

static const char *check_replaced(const char *name)
{
    return strcmp(name, "x-forwarded-for") == 0 ? "is the proxy's own to write"
                                                : fuse_check_changed_header(name);
}

/* A copied header is removed from requests in all its spellings (forwarding.h). So "x_draft_proxy" would
 * remove the mark that keeps the rights of the proxy's certificate from a client. */
static bool is_other_spelling_of_own_header(const char *name)
{
    char dashed[32]; /* the proxy's own names are shorter */
    if (strpbrk(name, "_.") == NULL || strlen(name) >= sizeof dashed) {
        return false;
    }
    for (size_t i = 0; i <= strlen(name); i++) {
        dashed[i] = (char)(name[i] == '_' || name[i] == '.' ? '-' : name[i]);
    }
    return check_replaced(dashed) != NULL || strcmp(dashed, "x-forwarded-proto") == 0 ||
           strcmp(dashed, "x-forwarded-host") == 0;
}

static const char *check_copied(const char *name)
{
    if (strcmp(name, "*") == 0) {
        return "stands for all: give it alone";
    }
    const char *wrong = check_replaced(name);
    return wrong == NULL && is_other_spelling_of_own_header(name)
               ? "would remove the proxy's own header of that name with '-': use another name"
               : wrong;
}

static unsigned convert_headers(struct fuse_converting *c, const char *field, char **names,
                                size_t n, const char *(*check)(const char *))
{
    if (n > HEADERS_MAX) {
        fuse_problem_error(c->problems, field, "has %zu entries, at most %d are allowed", n,
                           HEADERS_MAX);
        return 0;
    }
    for (size_t i = 0; i < n; i++) {
        names[i] = (char *)(uintptr_t)fuse_convert_lower(c, names[i]);
        bool twice = i != 0 && fuse_list_admits((const char *const *)names, (unsigned)i, names[i]);
        fuse_convert_fine(c, fuse_convert_field(c, field, i, ""), names[i],
                          twice ? "is named twice" : check(names[i]));
    }
    return (unsigned)n;
}

static const char *convert_prefix(struct fuse_converting *c, const char *prefix)
{
    size_t len = strlen(prefix);
    if (len != 0 && fuse_convert_fine(c, FIELD("path_prefix"), prefix, fuse_check_path(prefix)) &&
        fuse_dots_in_path(prefix)) {
        fuse_convert_fine(c, FIELD("path_prefix"), prefix, "has a segment '.' or '..'");
    }
    return chassis_arena_strndup(c->arena, prefix, len - (len != 0 && prefix[len - 1] == '/'));
}

static void refuse_beside_grpc(struct fuse_converting *c, const char *field, bool is_set)
{
    if (is_set) {
        fuse_problem_error(c->problems, field,
                           "does not go with grpc: that server gets the whole request, and says "
                           "itself what to change");
    }
}

const char *fuse_check_guarded_path(const struct fuse_route *route)
{
    if (route->path_kind == FUSE_PATH_REGEX) {
        return strchr(route->path, '%') != NULL
                   ? "has '%', but the host would answer 400 to such paths: match a prefix instead"
                   : NULL;
    }
    if (fuse_ambiguous_path(route->path)) {
        return "is an ambiguous path, to which the host would answer 400: match a prefix before "
               "the '//', ';' or '%'";
    }
    return fuse_ambiguous_count(route->path) > FUSE_SPELLINGS_MAX
               ? "has more than 64 reserved or percent-encoded bytes: match a shorter prefix"
               : NULL;
}

const struct fuse_auth *fuse_convert_auth(struct fuse_converting *c,
                                          const ROUTING(ExternalAuth) * m)
{
    static const struct fuse_time_range limit = {1, 60000, "1 ms to 1 min are allowed"};
    struct fuse_auth *to = chassis_arena_zalloc(c->arena, sizeof *to);
    convert_server(c, m, &to->server);
    fuse_convert_fine(c, "external_auth", c->draft->path, fuse_check_guarded_path(c->draft));
    to->grpc = m->grpc;
    to->path_prefix = convert_prefix(c, m->path_prefix);
    to->request_headers = (const char *const *)m->request_headers;
    to->n_request_headers = convert_headers(c, FIELD("request_headers"), m->request_headers,
                                            m->n_request_headers, check_sent);
    to->response_headers = (const char *const *)m->response_headers;
    to->copies_all = m->n_response_headers == 1 && strcmp(m->response_headers[0], "*") == 0;
    to->n_response_headers =
        to->copies_all ? 1
                       : convert_headers(c, FIELD("response_headers"), m->response_headers,
                                         m->n_response_headers, check_copied);
    to->allows_2xx = m->allow_2xx;
    to->forwards_cookies = m->forward_cookies;
    to->body_bytes_max = m->max_body_bytes;
    if (m->max_body_bytes > BODY_MAX) {
        fuse_problem_error(c->problems, FIELD("max_body_bytes"), "is %u: at most 65,535",
                           m->max_body_bytes);
    }
    to->timeout_ms = m->timeout != NULL
                         ? fuse_convert_duration(c, FIELD("timeout"), m->timeout, &limit)
                         : TIMEOUT_MS;
    refuse_beside_grpc(c, FIELD("path_prefix"), m->grpc && *m->path_prefix != '\0');
    refuse_beside_grpc(c, FIELD("request_headers"), m->grpc && m->n_request_headers != 0);
    refuse_beside_grpc(c, FIELD("response_headers"), m->grpc && m->n_response_headers != 0);
    refuse_beside_grpc(c, FIELD("allow_2xx"), m->grpc && m->allow_2xx);
    refuse_beside_grpc(c, FIELD("forward_cookies"), m->grpc && m->forward_cookies);
    return to;
}
