/* The filters of a route, and which of its fields exclude each other. */
#include "base/array.h"
#include "base/assert.h"
#include "base/host_port.h"
#include "core/control_plane/networking/v1/networking.chassis.h"
#include "fuse/control_plane/convert/parts.h"
#include "fuse/control_plane/dots.h"

enum { BODY_MAX = 4096, REQUESTS_MAX = 1000000, MILLION = 1000000, ALLOWED_MAX = 256 };

/* `owner` is such as "redirect" or "targets[1].redirect". */
static const char *member(struct fuse_converting *c, const char *owner, const char *name)
{
    return chassis_arena_printf(c->arena, "%s.%s", owner, name);
}

/* ---- paths and hosts ---- */

static size_t without_final_slash(const char *path)
{
    size_t len = strlen(path);
    return len - (len != 0 && path[len - 1] == '/');
}

static struct fuse_path_change convert_path_change(struct fuse_converting *c, const char *owner,
                                                   const char *path, const char *prefix)
{
    const struct fuse_route *route = c->draft;
    bool whole = *path != '\0';
    const char *text = whole ? path : prefix;
    const char *field = member(c, owner, whole ? "path" : "prefix");
    if (*text == '\0') {
        return (struct fuse_path_change){.text = ""};
    }
    if (whole && *prefix != '\0') {
        fuse_problem_error(c->problems, field, "stands beside %s.prefix: give one of them", owner);
    }
    if (fuse_convert_fine(c, field, text, fuse_check_path(text)) && fuse_dots_in_path(text)) {
        fuse_convert_fine(c, field, text, "has a segment '.' or '..'");
    }
    if (whole) {
        return (struct fuse_path_change){FUSE_PATH_REPLACED, path, 0};
    }
    size_t matched = without_final_slash(route->path);
    if (route->path_kind != FUSE_PATH_PREFIX ||
        (!route->by_segments && route->path[matched] != '/')) {
        fuse_problem_error(c->problems, field,
                           "replaces whole segments: use match.path_prefix, or %s.path", owner);
    }
    return (struct fuse_path_change){
        FUSE_PREFIX_REPLACED, chassis_arena_strndup(c->arena, prefix, without_final_slash(prefix)),
        matched};
}

static const char *check_plain_host(const char *host)
{
    return strchr(host, ':') != NULL ? "must be a name, without scheme and port"
                                     : fuse_check_address(host);
}

static void convert_rewrite(struct fuse_converting *c, const char *owner,
                            const ROUTING(Rewrite) * m, struct fuse_target_action *to)
{
    struct host_port at;
    to->rewrite_path = convert_path_change(c, owner, m->path, m->prefix);
    to->rewrite_host = m->host;
    if (*m->host != '\0') {
        bool fine = host_port_split(chassis_view_str(m->host), &at) && !at.bracketed &&
                    (!at.has_port || at.port != 0);
        fuse_convert_fine(c, member(c, owner, "host"), m->host,
                          fine ? check_plain_host(at.host) : "is no host, or host:port");
    } else if (to->rewrite_path.kind == FUSE_PATH_STAYS) {
        fuse_problem_error(c->problems, owner, "is empty: give host, path or prefix");
    }
}

/* ---- answers of the proxy ---- */

static bool changes_nothing(const struct fuse_path_change *change, const struct fuse_route *route)
{
    if (change->kind == FUSE_PATH_REPLACED) {
        return route->path_kind == FUSE_PATH_EXACT && strcmp(change->text, route->path) == 0;
    }
    return strlen(change->text) == change->matched &&
           strncmp(change->text, route->path, change->matched) == 0;
}

static void convert_redirect(struct fuse_converting *c, const char *owner,
                             const ROUTING(Redirect) * m, struct fuse_redirect *to)
{
    *to = (struct fuse_redirect){.status = m->status != 0 ? m->status : 302,
                                 .scheme = m->scheme,
                                 .host = m->host,
                                 .port = (uint16_t)m->port,
                                 .path = convert_path_change(c, owner, m->path, m->prefix)};
    if ((to->status < 301 || to->status > 303) && to->status != 307 && to->status != 308) {
        fuse_problem_error(c->problems, member(c, owner, "status"),
                           "is %u: 301, 302, 303, 307 and 308 are allowed", m->status);
    }
    if (*m->scheme != '\0' && strcmp(m->scheme, "http") != 0 && strcmp(m->scheme, "https") != 0) {
        fuse_convert_fine(c, member(c, owner, "scheme"), m->scheme, "is neither http nor https");
    }
    if (*m->host != '\0') {
        fuse_convert_fine(c, member(c, owner, "host"), m->host, check_plain_host(m->host));
    }
    if (m->port > UINT16_MAX) {
        fuse_problem_error(c->problems, member(c, owner, "port"),
                           "is %u: give a port from 1 to 65535", m->port);
    }
    if (*m->scheme != '\0' || *m->host != '\0' || m->port != 0 ||
        !changes_nothing(&to->path, c->draft)) {
        return;
    }
    static const char text[] =
        "leads to the same URL: give another scheme, host, port, path or prefix";
    if (m->status == 0) {
        fuse_problem_error(c->problems, owner, "%s", text);
    } else { /* after a POST, 303 does lead somewhere */
        fuse_problem_warning(c->problems, owner, NULL, "%s", text);
    }
}

static void convert_respond(struct fuse_converting *c, const char *owner,
                            const ROUTING(Respond) * m, struct fuse_respond *to)
{
    bool has_type = *m->content_type != '\0';
    *to = (struct fuse_respond){m->status, m->body,
                                has_type ? m->content_type : "text/plain; charset=utf-8"};
    if (m->status < 200 || m->status > 599) {
        fuse_problem_error(c->problems, member(c, owner, "status"),
                           "is %u: give one from 200 to 599", m->status);
    }
    if (strlen(m->body) > BODY_MAX) {
        fuse_problem_error(c->problems, member(c, owner, "body"), "is longer than 4,096 bytes");
    } else if (*m->body != '\0' && (m->status == 204 || m->status == 205 || m->status == 304)) {
        fuse_problem_error(c->problems, member(c, owner, "body"), "does not go with the status %u",
                           m->status);
    }
    if (has_type) {
        fuse_convert_fine(c, member(c, owner, "content_type"), m->content_type,
                          *m->body != '\0' ? fuse_check_header_value(m->content_type)
                                           : "needs a body");
    }
}

/* ---- of a route or of a target ---- */

/* `at` is "" or such as "targets[1].". */
static struct fuse_target_action convert_action(struct fuse_converting *c, const char *at,
                                                const ROUTING(Target) * m)
{
    const struct fuse_filters *none = &fuse_no_filters;
    struct fuse_target_action to = {"", none->rewrite_path, none->redirect, none->respond};
    if (m->rewrite != NULL) {
        convert_rewrite(c, chassis_arena_printf(c->arena, "%srewrite", at), m->rewrite, &to);
    }
    if (m->redirect != NULL) {
        convert_redirect(c, chassis_arena_printf(c->arena, "%sredirect", at), m->redirect,
                         &to.redirect);
    }
    if (m->respond != NULL) {
        convert_respond(c, chassis_arena_printf(c->arena, "%srespond", at), m->respond,
                        &to.respond);
    }
    return to;
}

static void convert_actions(struct fuse_converting *c, const NET(Route) * m,
                            struct fuse_filters *to)
{
    ROUTING(Target) *of_route = ROUTING_NEW(c->arena, target);
    of_route->rewrite = m->rewrite;
    of_route->redirect = m->redirect;
    of_route->respond = m->respond;
    struct fuse_target_action own = convert_action(c, "", of_route);
    to->rewrite_host = own.rewrite_host;
    to->rewrite_path = own.rewrite_path;
    to->redirect = own.redirect;
    to->respond = own.respond;
    struct fuse_target_action *of = chassis_arena_alloc(c->arena, (m->n_targets + 1) * sizeof *of);
    for (size_t i = 0; i < m->n_targets; i++) {
        of[i] =
            convert_action(c, chassis_arena_printf(c->arena, "targets[%zu].", i), m->targets[i]);
        to->actions = fuse_target_has_action(m->targets[i]) ? of : to->actions;
    }
}

/* ---- the others ---- */

/* "192.0.2.10/2" is likely a slip for "/32" or "/24", and admits a quarter of all addresses. */
static void warn_of_host_bits(struct fuse_converting *c, size_t i, const char *text,
                              const struct ip_network *network)
{
    struct ip_network host;
    if (ip_network_parse(chassis_arena_strndup(c->arena, text, strcspn(text, "/")), &host) &&
        strcmp(host.address, network->address) != 0) {
        fuse_problem_warning(c->problems, fuse_convert_field(c, "allow_addresses", i, ""), NULL,
                             "'%s' admits all of %s/%u: write that, or the address alone", text,
                             network->address, network->bits);
    }
}

static void convert_allowed(struct fuse_converting *c, const NET(Route) * m,
                            struct fuse_filters *to)
{
    if (m->n_allow_addresses > ALLOWED_MAX) {
        fuse_problem_error(c->problems, "allow_addresses",
                           "has %zu entries, at most %d are allowed", m->n_allow_addresses,
                           ALLOWED_MAX);
        return;
    }
    struct ip_network *networks =
        chassis_arena_zalloc(c->arena, m->n_allow_addresses * sizeof *networks);
    for (size_t i = 0; i < m->n_allow_addresses; i++) {
        if (!ip_network_parse(m->allow_addresses[i], &networks[i])) {
            fuse_convert_fine(c, fuse_convert_field(c, "allow_addresses", i, ""),
                              m->allow_addresses[i], "is no IP address or network (10.0.0.0/8)");
        } else {
            warn_of_host_bits(c, i, m->allow_addresses[i], &networks[i]);
        }
    }
    fuse_convert_fine(c, "allow_addresses", c->draft->path, fuse_check_guarded_path(c->draft));
    to->allowed = networks;
    to->n_allowed = (unsigned)m->n_allow_addresses;
}

static void convert_rate_limit(struct fuse_converting *c, const ROUTING(RateLimit) * m,
                               struct fuse_rate_limit *to)
{
    static const struct fuse_time_range period = {100, 86400000, "100 ms to 24 h are allowed"};
    to->requests = m->requests;
    to->per_ms =
        m->per != NULL ? fuse_convert_duration(c, "rate_limit.per", m->per, &period) : 1000;
    if (m->requests == 0 || m->requests > REQUESTS_MAX) {
        fuse_problem_error(c->problems, "rate_limit.requests", "is %u: 1 to 1,000,000 are allowed",
                           m->requests);
    }
    if (m->by == NULL) {
        return;
    }
    if (m->by->of_case == DRAFT__ROUTING__V1__RATE_LIMIT__BY__OF_HEADER) {
        to->key = FUSE_RATE_BY_HEADER;
        to->header = fuse_convert_lower(c, m->by->header);
        fuse_convert_fine(c, "rate_limit.by.header", m->by->header, fuse_check_header(to->header));
    } else if (m->by->of_case != 0 && m->by->source_address) {
        to->key = FUSE_RATE_BY_ADDRESS;
    } else {
        fuse_problem_error(c->problems, "rate_limit.by",
                           "is empty: give header or source_address: true, or leave it out");
    }
}

static struct fuse_mirror convert_mirror(struct fuse_converting *c, const char *field,
                                         const ROUTING(Mirror) * m)
{
    struct fuse_mirror to = {.target = {.service = m->service, .host = "", .tls_name = ""},
                             .millionths = MILLION};
    struct chassis_arena *a = c->arena;
    if ((*m->service != '\0') == (*m->host != '\0' || m->port != 0)) {
        fuse_problem_error(c->problems, field, "needs either a service, or a host and a port");
    } else if (*m->service != '\0') {
        fuse_convert_fine(c, chassis_arena_printf(a, "%s.service", field), m->service,
                          fuse_check_name(m->service));
    } else {
        fuse_convert_address(c, chassis_arena_printf(a, "%s.host", field),
                             chassis_arena_printf(a, "%s.port", field), m->host, m->port,
                             &to.target);
    }
    if (m->_percent_case != 0 && m->percent >= 0 && m->percent <= 100) {
        to.millionths = (uint32_t)(m->percent * MILLION / 100 + 0.5);
    } else if (m->_percent_case != 0) {
        fuse_problem_error(c->problems, chassis_arena_printf(a, "%s.percent", field),
                           "is %g: 0 to 100 are allowed", m->percent);
    }
    return to;
}

static void convert_mirrors(struct fuse_converting *c, const NET(Route) * m,
                            struct fuse_filters *to)
{
    unsigned n = fuse_convert_count(c, "mirrors", m->n_mirrors);
    struct fuse_mirror *mirrors = chassis_arena_zalloc(c->arena, (n + 1) * sizeof *mirrors);
    for (unsigned i = 0; i < n; i++) {
        mirrors[i] = convert_mirror(c, fuse_convert_field(c, "mirrors", i, ""), m->mirrors[i]);
    }
    if (m->mirror != NULL) {
        mirrors[n++] = convert_mirror(c, "mirror", m->mirror);
    }
    to->mirrors = mirrors;
    to->n_mirrors = n;
}

/* ---- what does not go together ---- */

static void refuse_beside_answer(struct fuse_converting *c, const NET(Route) * m)
{
    const char *answer = m->redirect != NULL ? "redirect" : "respond";
    const struct {
        bool is_set;
        const char *field;
    } fields[] = {
        {m->redirect != NULL && m->respond != NULL, "respond"},
        {m->n_targets != 0, "targets"},
        {m->endpoint != NULL, "endpoint"},
        {m->rewrite != NULL, "rewrite"},
        {*m->prefix_rewrite != '\0', "prefix_rewrite"},
        {m->request_headers != NULL, "request_headers"},
        {m->timeout != NULL, "timeout"},
        {m->attempt_timeout != NULL, "attempt_timeout"},
        {m->retry != NULL, "retry"},
        {m->hash_key != NULL, "hash_key"},
        {m->circuit_breaker != NULL, "circuit_breaker"},
        {m->outlier_detection != NULL, "outlier_detection"},
        {m->sticky != NULL, "sticky"},
        {m->mirror != NULL, "mirror"},
        {m->n_mirrors != 0, "mirrors"},
        {m->compress, "compress"},
        {m->strict_weights, "strict_weights"},
    };
    for (size_t i = 0; i < ARRAY_LEN(fields); i++) {
        if (fields[i].is_set) {
            fuse_problem_error(c->problems, fields[i].field,
                               "does not go with %s, which answers in the place of a target",
                               answer);
        }
    }
}

static void refuse_in_target(struct fuse_converting *c, const NET(Route) * route, size_t i)
{
    const ROUTING(Target) *m = route->targets[i];
    const struct {
        bool is_set;
        const char *field;
    } fields[] = {
        {m->redirect != NULL && m->respond != NULL, "respond"},
        {*m->service != '\0', "service"},
        {*m->host != '\0', "host"},
        {m->port != 0, "port"},
        {*m->tls_name != '\0', "tls_name"},
        {m->rewrite != NULL, "rewrite"},
        {m->request_headers != NULL, "request_headers"},
    };
    for (size_t k = 0; k < ARRAY_LEN(fields) && (m->redirect != NULL || m->respond != NULL); k++) {
        if (fields[k].is_set) {
            fuse_problem_error(c->problems, fuse_convert_field(c, "targets", i, fields[k].field),
                               "does not go with %s, which the proxy answers itself",
                               m->redirect != NULL ? "redirect" : "respond");
        }
    }
    if (m->rewrite != NULL && (*m->rewrite->path != '\0' || *m->rewrite->prefix != '\0') &&
        *route->prefix_rewrite != '\0') {
        fuse_problem_error(c->problems, fuse_convert_field(c, "targets", i, "rewrite"),
                           "stands beside prefix_rewrite: use rewrite for the route too");
    }
}

static void refuse_rivals(struct fuse_converting *c, const NET(Route) * m,
                          const struct fuse_filters *filters)
{
    bool split = m->n_targets > 1 && (m->strict_weights || filters->of_targets != NULL);
    const struct {
        bool holds;
        const char *field, *text;
    } errors[] = {
        {filters->rewrite_path.kind != FUSE_PATH_STAYS && *m->prefix_rewrite != '\0',
         "prefix_rewrite", "stands beside a path or prefix in rewrite: give one of them"},
        {m->sticky != NULL && m->hash_key != NULL, "sticky",
         "stands beside hash_key: both choose the instance, so give one of them"},
        {m->sticky != NULL && split, "sticky",
         "does not go with strict_weights or filters of targets, which draw a target each time"},
        {m->hash_key != NULL && split, "hash_key",
         "does not go with strict_weights or filters of targets, which draw a target each time"},
        {m->mirror != NULL && m->n_mirrors != 0, "mirror",
         "stands beside mirrors: give one of them"},
    };
    for (size_t i = 0; i < ARRAY_LEN(errors); i++) {
        if (errors[i].holds) {
            fuse_problem_error(c->problems, errors[i].field, "%s", errors[i].text);
        }
    }
    for (size_t i = 0; i < m->n_targets && i < FUSE_LIST_MAX; i++) {
        refuse_in_target(c, m, i);
    }
}

/* ---- the whole ---- */

void fuse_filters_to_message(const void *filters_message, NET(Route) * to)
{
    const NET(Route) *from = filters_message;
    to->rewrite = from->rewrite;
    to->redirect = from->redirect;
    to->respond = from->respond;
    to->request_headers = from->request_headers;
    to->response_headers = from->response_headers;
    to->cors = from->cors;
    to->rate_limit = from->rate_limit;
    to->sticky = from->sticky;
    to->mirror = from->mirror;
    to->n_mirrors = from->n_mirrors;
    to->mirrors = from->mirrors;
    to->compress = from->compress;
    to->external_auth = from->external_auth;
    to->n_allow_addresses = from->n_allow_addresses;
    to->allow_addresses = from->allow_addresses;
    to->max_body_bytes = from->max_body_bytes;
    for (size_t i = 0; i < to->n_targets && i < from->n_targets; i++) {
        to->targets[i]->request_headers = from->targets[i]->request_headers;
        to->targets[i]->response_headers = from->targets[i]->response_headers;
        to->targets[i]->rewrite = from->targets[i]->rewrite;
        to->targets[i]->redirect = from->targets[i]->redirect;
        to->targets[i]->respond = from->targets[i]->respond;
    }
}

/* Appends a Route that has only the filters of `message`. False if there are none. */
static bool encode_filters(struct fuse_converting *c, const NET(Route) * message,
                           struct chassis_buf *out)
{
    NET(Route) *only = NET_NEW(c->arena, route);
    only->targets = chassis_arena_alloc(c->arena, FUSE_LIST_MAX * sizeof *only->targets);
    for (size_t i = 0; i < message->n_targets && i < FUSE_LIST_MAX; i++) {
        while (fuse_target_has_filters(message->targets[i]) &&
               only->n_targets < message->n_targets && only->n_targets < FUSE_LIST_MAX) {
            only->targets[only->n_targets++] = ROUTING_NEW(c->arena, target);
        }
    }
    fuse_filters_to_message(message, only);
    core__control_plane__networking__v1__route__encode(only, out);
    return out->len != 0;
}

static void convert_each(struct fuse_converting *c, NET(Route) * m, struct fuse_filters *to)
{
    convert_actions(c, m, to);
    if (m->external_auth != NULL) {
        to->auth = fuse_convert_auth(c, m->external_auth);
    }
    if (m->n_allow_addresses != 0) {
        convert_allowed(c, m, to);
    }
    to->body_bytes_max = m->max_body_bytes;
    if (m->cors != NULL) {
        fuse_convert_cors(c, m->cors, &to->cors);
    }
    if (m->rate_limit != NULL) {
        convert_rate_limit(c, m->rate_limit, &to->rate_limit);
    }
    if (m->sticky != NULL) {
        to->sticky.cookie = m->sticky->cookie;
        fuse_convert_fine(c, "sticky.cookie", to->sticky.cookie,
                          fuse_check_cookie(to->sticky.cookie));
    }
    if (m->sticky != NULL && m->sticky->max_age != NULL) {
        to->sticky.max_age_s = fuse_convert_seconds(c, "sticky.max_age", m->sticky->max_age, 1);
    }
    fuse_convert_header_changes(c, m, to);
    convert_mirrors(c, m, to);
    to->compress = m->compress;
}

void fuse_convert_filters(struct fuse_converting *c, const NET(Route) * message)
{
    enum { BYTES_MAX = 128 * 1024 };
    struct chassis_buf encoded = {0};
    struct chassis_error err = {0};
    if (!encode_filters(c, message, &encoded)) {
        chassis_buf_fini(&encoded);
        return;
    }
    struct fuse_filters *filters = chassis_base_alloc(sizeof *filters);
    struct fuse_converting own = {&filters->arena, c->problems, c->draft};
    NET(Route) *copy = NULL;
    *filters = fuse_no_filters;
    chassis_arena_init(&filters->arena, NULL, 0, 0);
    c->draft->filters = filters;
    if (encoded.len > BYTES_MAX) {
        fuse_problem_error(c->problems, "", "its filters have %zu bytes, at most %d are allowed",
                           encoded.len, BYTES_MAX);
    } else if (core__control_plane__networking__v1__route__decode(
                   chassis_arena_copy(own.arena, chassis_buf_view(&encoded)), own.arena, &copy,
                   &err) != 0) {
        fuse_problem_error(c->problems, "", "%s", chassis_error_text(&err));
    } else {
        filters->message = copy;
        convert_each(&own, copy, filters);
    }
    chassis_buf_fini(&encoded);
    if (message->redirect != NULL || message->respond != NULL) {
        refuse_beside_answer(c, message);
    } else {
        refuse_rivals(c, message, filters);
    }
}
