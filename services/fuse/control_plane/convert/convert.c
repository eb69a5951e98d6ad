#include "fuse/control_plane/convert/convert.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <stdio.h>

#include "base/assert.h"
#include "core/control_plane/networking/v1/networking.chassis.h"
#include "fuse/control_plane/checks/warnings.h"
#include "fuse/control_plane/convert/parts.h"

enum { WEIGHT_MAX = 10000, PRIORITY_MAX = 1000, DECODED_MAX = 64 * FUSE_ROUTE_BYTES_MAX };

/* ---- helpers of all parts ---- */

bool fuse_convert_fine(struct fuse_converting *c, const char *field, const char *value,
                       const char *why)
{
    if (why != NULL && *value == '\0') {
        fuse_problem_error(c->problems, field, "%s", why);
    } else if (why != NULL) {
        fuse_problem_error(c->problems, field, "'%.64s' %s", value, why);
    }
    return why == NULL;
}

const char *fuse_convert_field(struct fuse_converting *c, const char *list, size_t i,
                               const char *member)
{
    const char *dot = *member != '\0' ? "." : "";
    return chassis_arena_printf(c->arena, "%s[%zu]%s%s", list, i, dot, member);
}

unsigned fuse_convert_count(struct fuse_converting *c, const char *field, size_t n)
{
    if (n > FUSE_LIST_MAX) {
        fuse_problem_error(c->problems, field, "has %zu entries, at most %d are allowed", n,
                           FUSE_LIST_MAX);
        return FUSE_LIST_MAX;
    }
    return (unsigned)n;
}

const char *fuse_convert_lower(struct fuse_converting *c, const char *text)
{
    char *lower = chassis_arena_strdup(c->arena, text);
    for (char *p = lower; *p != '\0'; p++) {
        *p = (char)tolower((unsigned char)*p);
    }
    return lower;
}

/* ---- targets ---- */

/* The canonical form of an address, so that equal addresses compare equal. */
static const char *plain_address(struct fuse_converting *c, const char *host)
{
    uint8_t binary[16];
    char text[INET6_ADDRSTRLEN];
    int family = strchr(host, ':') != NULL ? AF_INET6 : AF_INET;
    if (inet_pton(family, host, binary) != 1) {
        return fuse_convert_lower(c, host);
    }
    return chassis_arena_strdup(c->arena, inet_ntop(family, binary, text, sizeof text));
}

void fuse_convert_address(struct fuse_converting *c, const char *host_field, const char *port_field,
                          const char *host, uint32_t port, struct fuse_target *target)
{
    if (fuse_convert_fine(c, host_field, host, fuse_check_address(host))) {
        target->host = plain_address(c, host);
    }
    if (port == 0 || port > UINT16_MAX) {
        fuse_problem_error(c->problems, port_field, "is %u: give a port from 1 to 65535", port);
    }
    target->port = (uint16_t)port;
}

static void convert_tls_name(struct fuse_converting *c, size_t i, const ROUTING(Target) * message,
                             struct fuse_target *target)
{
    const char *field = fuse_convert_field(c, "targets", i, "tls_name");
    if (*message->service != '\0') {
        fuse_problem_error(c->problems, field,
                           "is for host and port: a service's instances say it themselves");
    } else if (fuse_convert_fine(c, field, message->tls_name,
                                 fuse_check_address(message->tls_name))) {
        target->tls_name = message->tls_name;
    }
}

bool fuse_target_has_action(const ROUTING(Target) * message)
{
    return message->rewrite != NULL || message->redirect != NULL || message->respond != NULL;
}

bool fuse_target_has_filters(const ROUTING(Target) * message)
{
    return fuse_target_has_action(message) || message->request_headers != NULL ||
           message->response_headers != NULL;
}

static void convert_target(struct fuse_converting *c, size_t i, const ROUTING(Target) * message,
                           struct fuse_target *target)
{
    bool by_address = *message->host != '\0' || message->port != 0;
    *target =
        (struct fuse_target){.service = "", .host = "", .weight = message->weight, .tls_name = ""};
    if (*message->tls_name != '\0') {
        convert_tls_name(c, i, message, target);
    }
    if (message->redirect != NULL || message->respond != NULL) {
        /* fuse_convert_filters refuses a place beside them */
    } else if (*message->service != '\0' && by_address) {
        fuse_problem_error(c->problems, fuse_convert_field(c, "targets", i, ""),
                           "has a service and an address: give one of them");
    } else if (by_address) {
        fuse_convert_address(c, fuse_convert_field(c, "targets", i, "host"),
                             fuse_convert_field(c, "targets", i, "port"), message->host,
                             message->port, target);
    } else if (*message->service == '\0') {
        fuse_problem_error(c->problems, fuse_convert_field(c, "targets", i, ""),
                           "is empty: give a service, or a host and a port");
    } else if (fuse_convert_fine(c, fuse_convert_field(c, "targets", i, "service"),
                                 message->service, fuse_check_name(message->service))) {
        target->service = message->service;
    }
    if (message->weight > WEIGHT_MAX) {
        fuse_problem_error(
            c->problems, fuse_convert_field(c, "targets", i, "weight"),
            "is %u: at most 10,000; weights are relative to those of the other targets",
            message->weight);
    }
}

static void check_same_target(struct fuse_converting *c, const NET(Route) * message,
                              const struct fuse_target *targets, unsigned i)
{
    for (unsigned k = 0; k < i && !fuse_target_has_filters(message->targets[i]); k++) {
        if (!fuse_target_has_filters(message->targets[k]) && targets[k].port == targets[i].port &&
            strcmp(targets[k].service, targets[i].service) == 0 &&
            strcmp(targets[k].host, targets[i].host) == 0) {
            fuse_problem_error(c->problems, fuse_convert_field(c, "targets", i, ""),
                               "is the same as targets[%u]: give it once, with one weight", k);
            return;
        }
    }
}

static void convert_targets(struct fuse_converting *c, const NET(Route) * message)
{
    unsigned n = fuse_convert_count(c, "targets", message->n_targets);
    unsigned before = c->problems->n_errors;
    struct fuse_target *targets = chassis_arena_zalloc(c->arena, n * sizeof *targets);
    uint64_t sum = 0;
    for (unsigned i = 0; i < n; i++) {
        convert_target(c, i, message->targets[i], &targets[i]);
        sum += targets[i].weight;
    }
    for (unsigned i = 1; i < n && before == c->problems->n_errors; i++) {
        check_same_target(c, message, targets, i);
    }
    if (n == 1) {
        targets[0].weight = 1;
    } else if (sum == 0) {
        fuse_problem_error(
            c->problems, "targets",
            "all have weight 0 or none, so that none gets a request: give each its weight");
    }
    c->draft->targets = targets;
    c->draft->n_targets = n;
}

static void convert_endpoint(struct fuse_converting *c, const NET(Endpoint) * endpoint,
                             const char *service)
{
    struct fuse_target *target = chassis_arena_zalloc(c->arena, sizeof *target);
    *target = (struct fuse_target){.service = "", .host = "", .weight = 1, .tls_name = ""};
    c->draft->targets = target;
    c->draft->n_targets = 1;
    if (endpoint != NULL && *endpoint->host != '\0') {
        c->draft->by_endpoint = true;
        fuse_convert_address(c, "endpoint.host", "endpoint.port", endpoint->host, endpoint->port,
                             target);
        return;
    }
    if (*service == '\0') {
        fuse_problem_error(c->problems, endpoint != NULL ? "endpoint.host" : "targets",
                           "is not set: say where the requests go, by targets or an endpoint");
        return;
    }
    if (endpoint != NULL && endpoint->port != 0) {
        fuse_problem_warning(c->problems, "endpoint.port", NULL,
                             "is ignored without a host: requests go to the instances of '%.64s'",
                             service);
    }
    if (fuse_convert_fine(c, "targets[0].service", service, fuse_check_name(service))) {
        target->service = service;
    }
}

static void convert_where(struct fuse_converting *c, const NET(Route) * message,
                          const char *service)
{
    if (message->redirect != NULL || message->respond != NULL) {
        return;
    }
    c->draft->strict_weights = message->strict_weights;
    if (message->n_targets == 0) {
        convert_endpoint(c, message->endpoint, service);
        return;
    }
    if (message->endpoint != NULL) {
        fuse_problem_error(c->problems, "endpoint", "stands beside targets: give one of them");
    }
    convert_targets(c, message);
}

/* ---- the rest ---- */

unsigned fuse_convert_names(struct fuse_converting *c, const char *field, char **names,
                            size_t n_names, const char *(*check)(const char *))
{
    unsigned n = fuse_convert_count(c, field, n_names);
    for (unsigned i = 0; i < n; i++) {
        const char *here = fuse_convert_field(c, field, i, "");
        fuse_convert_fine(c, here, names[i], check(names[i]));
        for (unsigned k = 0; k < i; k++) {
            if (strcmp(names[k], names[i]) == 0) {
                fuse_problem_error(c->problems, here, "'%.64s' is named twice", names[i]);
                break;
            }
        }
    }
    return n;
}

static void convert_rewrite(struct fuse_converting *c, const char *rewrite)
{
    if (*rewrite == '\0') {
        return;
    }
    if (c->draft->path_kind == FUSE_PATH_REGEX) {
        fuse_problem_error(c->problems, "prefix_rewrite",
                           "does not go with match.regex, which has no prefix: use match.prefix");
    }
    if (c->draft->by_segments) {
        fuse_problem_error(c->problems, "prefix_rewrite",
                           "does not go with match.path_prefix: use rewrite.prefix");
    }
    if (fuse_convert_fine(c, "prefix_rewrite", rewrite, fuse_check_path(rewrite))) {
        c->draft->prefix_rewrite = rewrite;
    }
}

/* After the match. */
static void convert_certificate(struct fuse_converting *c, const char *certificate)
{
    const char *host = c->draft->host;
    if (*certificate == '\0') {
        return;
    }
    if (strcmp(certificate, "auto") != 0) {
        fuse_convert_fine(c, "certificate", certificate,
                          "is not 'auto'; certificates in files belong to a listener");
    } else if (host[0] == '*' || strchr(host, '_') != NULL || fuse_is_ip(host)) {
        fuse_problem_error(c->problems, "certificate",
                           "needs a match.host that is one DNS name, without '*' and '_'; it is "
                           "'%.64s'",
                           host);
    }
    c->draft->automatic_certificate = true;
}

static void convert_all(struct fuse_converting *c, const NET(Route) * message,
                        const struct fuse_route_defaults *defaults)
{
    struct fuse_route *draft = c->draft;
    draft->name = *message->name != '\0' ? message->name : defaults->name;
    fuse_convert_fine(c, "name", draft->name, fuse_check_name(draft->name));
    fuse_convert_match(c, message->match);
    convert_certificate(c, message->certificate);
    convert_where(c, message, defaults->service);
    draft->http2 = message->enable_http2;
    draft->gateway_api = message->gateway_api;
    draft->is_public = message->public_;
    draft->priority = message->priority;
    if (message->priority < -PRIORITY_MAX || message->priority > PRIORITY_MAX) {
        fuse_problem_error(c->problems, "priority", "is %d: -1,000 to 1,000 are allowed",
                           message->priority);
    }
    convert_rewrite(c, message->prefix_rewrite);
    fuse_convert_policies(c, message);
    fuse_convert_filters(c, message);
    draft->listeners = (const char *const *)message->listeners;
    draft->n_listeners = fuse_convert_names(c, "listeners", message->listeners,
                                            message->n_listeners, fuse_check_name);
    draft->groups = (const char *const *)message->groups;
    draft->n_groups =
        fuse_convert_names(c, "groups", message->groups, message->n_groups, fuse_check_name);
}

static struct fuse_route *finish(struct fuse_converting *c)
{
    struct chassis_buf encoded = {0};
    core__control_plane__networking__v1__route__encode(fuse_route_to_message(c->draft, c->arena),
                                                       &encoded);
    CHASSIS_ASSERT(encoded.len <= FUSE_ROUTE_BYTES_MAX); /* guaranteed by the field limits */
    c->draft->encoded = chassis_buf_view(&encoded);
    struct fuse_route *route = fuse_route_new(c->draft);
    chassis_buf_fini(&encoded);
    fuse_route_warnings(route, c->problems);
    return route;
}

static struct fuse_route *convert(const NET(Route) * message,
                                  const struct fuse_route_defaults *defaults,
                                  struct fuse_problems *problems, struct chassis_arena *arena)
{
    struct fuse_route draft = {.name = "",
                               .host = "*",
                               .path_kind = FUSE_PATH_PREFIX,
                               .path = "/",
                               .prefix_rewrite = "",
                               .filters = &fuse_no_filters,
                               .hash_name = ""};
    struct fuse_converting c = {.arena = arena, .problems = problems, .draft = &draft};
    bool name = defaults != NULL && defaults->name != NULL;
    bool service = defaults != NULL && defaults->service != NULL;
    convert_all(&c, message,
                &(const struct fuse_route_defaults){name ? defaults->name : "",
                                                    service ? defaults->service : ""});
    if (problems->n_errors != 0) {
        fuse_route_free_parts(&draft);
        return NULL;
    }
    return finish(&c);
}

struct fuse_route *fuse_route_of_message(const NET(Route) * message,
                                         const struct fuse_route_defaults *defaults,
                                         struct fuse_problems *problems)
{
    uint8_t room[4096];
    struct chassis_arena arena;
    if (message == NULL) {
        fuse_problem_error(problems, "", "there is no route: give one");
        return NULL;
    }
    chassis_arena_init(&arena, room, sizeof room, 0);
    struct fuse_route *route = convert(message, defaults, problems, &arena);
    chassis_arena_fini(&arena);
    return route;
}

struct fuse_route *fuse_route_of_bytes(struct chassis_view encoded, struct fuse_problems *problems)
{
    uint8_t room[4096];
    struct chassis_arena arena;
    struct chassis_error err = {0};
    NET(Route) *message = NULL;
    struct fuse_route *route = NULL;
    if (encoded.len > FUSE_ROUTE_BYTES_MAX) {
        fuse_problem_error(problems, "", "has %zu bytes, at most %d are allowed", encoded.len,
                           FUSE_ROUTE_BYTES_MAX);
        return NULL;
    }
    chassis_arena_init(&arena, room, sizeof room, DECODED_MAX);
    if (core__control_plane__networking__v1__route__decode(encoded, &arena, &message, &err) != 0) {
        fuse_problem_error(problems, "", "is no route: %s", chassis_error_text(&err));
    } else {
        arena.limit = SIZE_MAX;
        route = convert(message, NULL, problems, &arena);
    }
    chassis_arena_fini(&arena);
    return route;
}
