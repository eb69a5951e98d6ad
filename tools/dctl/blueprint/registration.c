#include "registration.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/host_port.h"
#include "base/prng.h"
#include "base/view.h"
#include "cli/lineage.h"
#include "platform/local_route.h"
#include "proto/new.h"
#include "fuse/routes.h"
#include "rpc/access/actor.h"

enum { ENTRIES_MAX = DCTL_GIVEN_MAX + 10, INTERVAL_MS = 1000, WITHDRAW_MS = 1000 };

static void add_entry(struct dctl *d, struct dctl_registration *r, const char *key,
                      const char *value)
{
    if (value != NULL && value[0] != '\0') {
        SD(Metadata) *entry = chassis_message_new(
            &d->arena, &core__registry__service_discovery__v1__metadata__descriptor);
        entry->key = chassis_arena_strdup(&d->arena, key);
        entry->value = chassis_arena_strdup(&d->arena, value);
        r->report.metadata[r->report.n_metadata++] = entry;
    }
}

static void add_time(struct dctl *d, struct dctl_registration *r, const char *key,
                     const char *option)
{
    if (dctl_flag(d, option)) {
        unsigned long long ms = dctl_duration_ms(d, option, 0);
        add_entry(d, r, key, chassis_arena_printf(&d->arena, "%llums", ms));
    }
}

static int check_address(struct dctl *d, const char *option, const char *text)
{
    struct host_port at;
    if (text[0] != '\0' && (!host_port_parse(text, &at) || at.port == 0 ||
                            strcmp(at.host, "0.0.0.0") == 0 || strcmp(at.host, "::") == 0)) {
        return dctl_usage(d, "--%s is the HOST:PORT at which others reach it, not '%s'", option,
                          text);
    }
    return 0;
}

/* The proxy of each machine would look for the program on its own. */
static void warn_of_loopback(struct dctl *d, const struct dctl_registration *r)
{
    const char *address = dctl_is_loopback(r->http) ? r->http : r->grpc;
    if (dctl_is_loopback(address) && !dctl_is_loopback(d->target)) {
        dctl_printf(d->err,
                    "dctl: %s: warning: proxies and callers on other machines cannot reach %s\n",
                    r->name, address);
    }
}

static int read_check(struct dctl *d, struct dctl_registration *r)
{
    struct chassis_error err = {0};
    const char *text = dctl_string(d, "check");
    if (text == NULL && (dctl_flag(d, "check-interval") || dctl_flag(d, "check-timeout"))) {
        return dctl_usage(d, "--check-interval and --check-timeout need --check");
    }
    if (text == NULL && r->grpc[0] == '\0' && r->http[0] == '\0') {
        return 0;
    }
    if (health_check_parse(chassis_view_str(text != NULL ? text : "tcp"), &r->ready, &err) != 0) {
        return dctl_usage(d, "--check: %s", chassis_error_text(&err));
    }
    if (health_check_address(&r->ready, chassis_view_str(r->grpc), chassis_view_str(r->http)).len ==
        0) {
        return dctl_usage(d, "--check %s needs --%s", r->ready.text,
                          r->ready.kind == HEALTH_CHECK_HTTP ? "http" : "grpc");
    }
    if (dctl_flag(d, "tls-name")) {
        r->ready.kind = HEALTH_CHECK_TCP;
    }
    const char *host = r->route != NULL ? r->route->match->host : dctl_field(d, "route-host");
    health_check_set_host(&r->ready, chassis_view_str(host));
    add_entry(d, r, "draft.check", text);
    add_entry(d, r, "draft.check.host", r->ready.host);
    add_time(d, r, "draft.check.interval", "check-interval");
    add_time(d, r, "draft.check.timeout", "check-timeout");
    return 0;
}

/* A new file takes the descriptor's place at once, so a reader never sees half a token. */
static int write_token(struct dctl_registration *r, struct chassis_error *err)
{
    int fd = memfd_create("token", MFD_CLOEXEC);
    bool done =
        fd >= 0 &&
        (r->token.len == 0 || write(fd, r->token.data, r->token.len) == (ssize_t)r->token.len) &&
        (r->token_fd < 0 || dup3(fd, r->token_fd, O_CLOEXEC) >= 0);
    int rc = done ? 0 : chassis_error_code(err, -errno, "write the token's file");
    if (done && r->token_fd < 0) {
        r->token_fd = fd;
    } else if (fd >= 0) {
        close(fd);
    }
    return rc;
}

/* It changes the environment, so it must come before the threads of the client. */
static int share_token(struct dctl_registration *r, struct chassis_error *err)
{
    char path[64];
    int rc = write_token(r, err);
    if (rc == 0) {
        snprintf(path, sizeof path, "/proc/%d/fd/%d", (int)getpid(), r->token_fd);
        setenv("DRAFT_TOKEN_FILE", path, 1);
    }
    return rc;
}

static bool has_route(const struct dctl *d)
{
    return dctl_flag(d, "route-prefix") || dctl_flag(d, "route-host") || dctl_flag(d, "route-file");
}

static int read_route_file(struct dctl *d, struct dctl_registration *r, struct chassis_error *err)
{
    struct dctl_routes routes;
    if (!dctl_flag(d, "route-file")) {
        return 0;
    }
    CHASSIS_TRY(dctl_routes_read(d, dctl_string(d, "route-file"), &routes, err));
    if (routes.n != 1 || routes.items[0]->match == NULL || routes.items[0]->n_targets != 0 ||
        dctl_flag(d, "route-prefix") || dctl_flag(d, "route-host")) {
        return dctl_usage(d, "--route-file needs one route, with a match and without targets, and "
                             "excludes --route-prefix and --route-host");
    }
    dctl_route_mark(d, routes.items[0], true);
    r->route = routes.items[0];
    return 0;
}

int dctl_registration_init(struct dctl *d, const char *name, bool permanent,
                           struct dctl_registration *r, struct chassis_error *err)
{
    *r = (struct dctl_registration){.name = name,
                                    .grpc = dctl_field(d, "grpc"),
                                    .http = dctl_field(d, "http"),
                                    .trial_file = dctl_string(d, "trial-file"),
                                    .report = SD_NAME(CLIENT_DETAILS__INIT),
                                    .token_fd = -1,
                                    .interval_ms = INTERVAL_MS};
    CHASSIS_TRY(read_route_file(d, r, err));
    bool is_called = permanent || has_route(d);
    if (is_called && r->grpc[0] == '\0' && r->http[0] == '\0') {
        return dctl_usage(d, "where does it listen? --http HOST:PORT or --grpc HOST:PORT");
    }
    if (dctl_flag(d, "local-route") && r->grpc[0] == '\0') {
        return dctl_usage(d, "--local-route needs --grpc");
    }
    r->report.metadata = chassis_arena_alloc(&d->arena, ENTRIES_MAX * sizeof *r->report.metadata);
    r->report.advertise_address = dctl_field(d, "grpc");
    r->report.health_state = SD_NAME(PROCESS_HEALTH_STATE__PROCESS_HEALTHY);
    r->report.process_kind = SD_NAME(PROCESS_KIND__SERVER_PROCESS);
    add_entry(d, r, "draft.name", name);
    add_entry(d, r, "draft.group", dctl_field_or(d, "group", "default"));
    add_entry(d, r, "draft.http_address", r->http);
    add_entry(d, r, "draft.tls_name", dctl_string(d, "tls-name"));
    add_entry(d, r, "draft.permanent", permanent ? "true" : NULL);
    const char *text;
    for (unsigned i = 0; (text = dctl_repeated(d, "metadata", i)) != NULL; i++) {
        char *key, *value;
        if (!dctl_split(d, text, '=', &key, &value) || value[0] == '\0') {
            return dctl_usage(d, "--metadata is KEY=VALUE, not '%s'", text);
        }
        add_entry(d, r, key, value);
    }
    int code = check_address(d, "http", r->http);
    code = code != 0 ? code : check_address(d, "grpc", r->grpc);
    code = code != 0 ? code : read_check(d, r);
    if (code == 0 && dctl_flag(d, "route-rewrite") && !dctl_flag(d, "route-prefix")) {
        return dctl_usage(d, "--route-rewrite needs --route-prefix");
    }
    code = code != 0 || permanent ? code : share_token(r, err);
    if (code != 0 || !dctl_connect(d, NULL, err)) {
        return code != 0 ? code : dctl_code_of(err);
    }
    warn_of_loopback(d, r);
    return 0;
}

void dctl_registration_fini(struct dctl_registration *r)
{
    chassis_buf_fini(&r->pid);
    chassis_buf_fini(&r->token);
    if (r->token_fd >= 0) {
        close(r->token_fd);
    }
}

/* For a call in the name of the registered process. */
static struct chassis_call_options *as_process(struct dctl *d, const struct dctl_registration *r)
{
    struct chassis_call_options *options = chassis_arena_zalloc(&d->arena, sizeof *options);
    struct chassis_metadata *headers = chassis_arena_alloc(&d->arena, 5 * sizeof *headers);
    struct chassis_buf encoded = {0};
    rpc_actor_encode(r->name, &encoded);
    const char *name = (const char *)chassis_arena_take(&d->arena, &encoded).data;
    headers[0] = (struct chassis_metadata){
        "authorization", chassis_arena_printf(&d->arena, "Bearer %s", (const char *)r->token.data)};
    headers[1] = (struct chassis_metadata){CHASSIS_ACTOR_HEADER, name}; /* in place of the user's */
    headers[2] = (struct chassis_metadata){CHASSIS_DECLARED_BY_HEADER, name};
    bool keeps_guards = r->trial_file != NULL && access(r->trial_file, F_OK) != 0;
    headers[3] =
        (struct chassis_metadata){CHASSIS_KEEP_GUARDS_HEADER, keeps_guards ? "all" : "foreign"};
    headers[4] = (struct chassis_metadata){CHASSIS_FAILURE_HEADER, r->failure};
    options->idempotent = true;
    options->metadata = headers;
    options->n_metadata = r->failure != NULL ? 5 : 4;
    return options;
}

static void keep(struct chassis_buf *buf, const char *text)
{
    chassis_buf_clear(buf);
    chassis_buf_printf(buf, "%s", text);
}

static struct chassis_call_options repeatable(const struct dctl *d)
{
    return (struct chassis_call_options){
        .timeout_ms = dctl_duration_ms(d, "timeout", d->timeout_ms), .idempotent = true};
}

static int initialize(struct dctl *d, struct dctl_registration *r, struct chassis_arena *arena,
                      struct chassis_error *err)
{
    SD(InitializeRequest) req = SD_NAME(INITIALIZE_REQUEST__INIT);
    SD(InitializeResponse) * res;
    char nonce[CHASSIS_UUID_SIZE];
    chassis_base_uuid(nonce);
    req.name = chassis_arena_strdup(arena, r->name);
    req.nonce = nonce;
    struct chassis_call_options options = repeatable(d);
    int rc = service_discovery_initialize_sync(d->client, &req, &options, arena, &res, err);
    if (rc == 0 && (res->process_identity == NULL || res->process_identity->token == NULL)) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "the answer to Initialize has no token");
    }
    if (rc == 0) {
        keep(&r->pid, res->process_identity->pid);
        keep(&r->token, res->process_identity->token->jwt);
    }
    return rc;
}

static int report(struct dctl *d, struct dctl_registration *r, struct chassis_arena *arena,
                  struct chassis_error *err)
{
    SD(ClusterDetails) * res;
    r->report.pid = (char *)r->pid.data;
    r->report.token = (char *)r->token.data;
    struct chassis_call_options options = repeatable(d);
    int rc = service_discovery_report_sync(d->client, &r->report, &options, arena, &res, err);
    if (rc != 0) {
        return rc;
    }
    if (res->token != NULL && res->token->jwt[0] != '\0') {
        keep(&r->token, res->token->jwt);
    }
    if (res->warning[0] != '\0' && !r->warned) {
        dctl_printf(d->err, "dctl: %s: warning: %s\n", r->name, res->warning);
    }
    r->warned = res->warning[0] != '\0';
    r->interval_ms = res->interval_ms != 0 ? res->interval_ms : INTERVAL_MS;
    return 0;
}

int dctl_registration_report(struct dctl *d, struct dctl_registration *r, bool running,
                             struct chassis_error *err)
{
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    r->report.running_state = running ? SD_NAME(PROCESS_RUNNING_STATE__PROCESS_RUNNING)
                                      : SD_NAME(PROCESS_RUNNING_STATE__PROCESS_STARTING);
    int rc = r->pid.len != 0 ? report(d, r, &arena, err) : CHASSIS_NOT_FOUND;
    if (rc == CHASSIS_NOT_FOUND || rc == CHASSIS_UNAUTHENTICATED) {
        chassis_error_clear(err);
        chassis_buf_clear(&r->pid);
        rc = initialize(d, r, &arena, err);
        rc = rc == 0 ? report(d, r, &arena, err) : rc;
    }
    chassis_arena_fini(&arena);
    return rc == 0 && r->token_fd >= 0 ? write_token(r, err) : rc;
}

/* ---- Fuse ---- */

/* A second dctl, with a client of Fuse. --endpoint names Blueprint here. */
static int fuse_open(const struct dctl *d, struct dctl *fuse, struct chassis_error *err)
{
    const char *own = getenv("DRAFT_ROUTES_ENDPOINT");
    *fuse = *d;
    fuse->client = NULL;
    chassis_arena_init(&fuse->arena, NULL, 0, 0);
    if (own != NULL && own[0] != '\0') {
        return dctl_client_at(fuse, own, err);
    }
    if (!dctl_flag(d, "endpoint")) {
        return dctl_connect(fuse, &networking_add_route_method, err) ? 0 : dctl_code_of(err);
    }
    int rc = dctl_client_at(fuse, d->target, err);
    return rc == 0 ? dctl_client_switch(fuse, "fuse", err) : rc;
}

static void fuse_close(struct dctl *fuse)
{
    chassis_client_free(fuse->client);
    chassis_arena_fini(&fuse->arena);
}

static route_message *route_of(struct dctl *d, const struct dctl_registration *r)
{
    struct chassis_arena *a = &d->arena;
    route_message *route =
        chassis_message_new(a, &core__control_plane__networking__v1__route__descriptor);
    route->match =
        chassis_message_new(a, &core__control_plane__networking__v1__route_match__descriptor);
    route->match->host = dctl_field(d, "route-host");
    route->match->path_prefix = dctl_field(d, "route-prefix");
    if (dctl_flag(d, "route-rewrite")) {
        route->rewrite = chassis_message_new(a, &draft__routing__v1__rewrite__descriptor);
        route->rewrite->prefix = dctl_field(d, "route-rewrite");
    }
    if (r->route != NULL) {
        *route = *r->route;
    }
    route->enable_http2 |= r->http[0] == '\0';
    dctl_route_set_service(d, route, r->name);
    return route;
}

static route_message *make_local_route(struct dctl *d, const char *name, const char *grpc_service)
{
    static char listener[] = LOCAL_LISTENER, *listeners[] = {listener};
    struct chassis_arena *a = &d->arena;
    route_message *route =
        chassis_message_new(a, &core__control_plane__networking__v1__route__descriptor);
    route->match =
        chassis_message_new(a, &core__control_plane__networking__v1__route_match__descriptor);
    route->match->_grpc_match_options_case =
        CORE__CONTROL_PLANE__NETWORKING__V1__ROUTE_MATCH___GRPC_MATCH_OPTIONS_GRPC_MATCH_OPTIONS;
    route->match->grpc_match_options = chassis_message_new(
        a, &core__control_plane__networking__v1__grpc_match_options__descriptor);
    route->match->grpc_match_options->service = chassis_arena_strdup(a, grpc_service);
    route->enable_http2 = true;
    route->listeners = listeners;
    route->n_listeners = 1;
    dctl_route_set_service(d, route, name);
    route->name = DCTL_TEXT(d, LOCAL_ROUTE_FORMAT, name, grpc_service);
    return route;
}

static int validate(struct dctl *fuse, const struct dctl_registration *r, route_message *route,
                    struct chassis_error *err)
{
    Draft__Routing__V1__ValidateRequest req = DRAFT__ROUTING__V1__VALIDATE_REQUEST__INIT;
    Draft__Routing__V1__ValidateResponse *res;
    req.route = route;
    int rc = DCTL_CALL(fuse, routing_validate, as_process(fuse, r), &req, &res, err);
    for (size_t i = 0; rc == 0 && i < res->n_problems; i++) {
        if (res->problems[i]->severity == DRAFT__ROUTING__V1__PROBLEM__SEVERITY__ERROR) {
            rc = chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "%s: %s", res->problems[i]->field,
                                   res->problems[i]->text);
        }
    }
    return rc;
}

/* Sets `certificate: auto`, unless Fuse objects: it may lack ACME, or the host may be an address. */
static int request_certificate(struct dctl *fuse, const struct dctl_registration *r,
                               route_message *route, struct chassis_error *err)
{
    Draft__Routing__V1__ValidateRequest req = DRAFT__ROUTING__V1__VALIDATE_REQUEST__INIT;
    Draft__Routing__V1__ValidateResponse *res;
    if (!dctl_flag(fuse, "route-acme") || route->match->host[0] == '\0' ||
        (r->route != NULL && r->route->certificate[0] != '\0')) {
        return 0;
    }
    route->certificate = "auto";
    req.route = route;
    CHASSIS_TRY(DCTL_CALL(fuse, routing_validate, as_process(fuse, r), &req, &res, err));
    for (size_t i = 0; i < res->n_problems; i++) {
        if (strcmp(res->problems[i]->field, "certificate") == 0) {
            route->certificate = "";
        }
    }
    return 0;
}

static int add(struct dctl *fuse, const struct dctl_registration *r, route_message *route,
               struct chassis_error *err)
{
    Core__ControlPlane__Networking__V1__AddRouteRequest req =
        CORE__CONTROL_PLANE__NETWORKING__V1__ADD_ROUTE_REQUEST__INIT;
    Core__ControlPlane__Networking__V1__AddRouteResponse *res;
    req.route = route; /* the same again is no change */
    CHASSIS_TRY(request_certificate(fuse, r, req.route, err));
    int rc = DCTL_CALL(fuse, networking_add_route, as_process(fuse, r), &req, &res, err);
    if (rc == 0 && res->code != CORE__CONTROL_PLANE__NETWORKING__V1__ADD_ROUTE_RESPONSE_CODE__OK) {
        rc = chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "%s",
                               res->n_problems != 0 ? res->problems[0] : "refused");
    }
    return rc;
}

static int declare_local_routes(struct dctl *d, const struct dctl_registration *r, bool dry,
                                struct chassis_error *err)
{
    const char *service;
    for (unsigned i = 0; (service = dctl_repeated(d, "local-route", i)) != NULL; i++) {
        struct dctl fuse;
        if (service[0] == '\0') { /* it would match all services */
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "--local-route is empty");
        }
        int rc = fuse_open(d, &fuse, err);
        if (rc == 0) {
            rc = (dry ? validate : add)(&fuse, r, make_local_route(&fuse, r->name, service), err);
        }
        fuse_close(&fuse);
        if (rc != 0) {
            return chassis_error_wrap(err, "local route of '%s'", service);
        }
    }
    return 0;
}

int dctl_registration_route(struct dctl *d, const struct dctl_registration *r, bool dry,
                            struct chassis_error *err)
{
    struct dctl fuse;
    CHASSIS_TRY(declare_local_routes(d, r, dry, err));
    if (!has_route(d)) {
        return 0;
    }
    int rc = fuse_open(d, &fuse, err);
    rc = rc == 0 ? (dry ? validate : add)(&fuse, r, route_of(&fuse, r), err) : rc;
    fuse_close(&fuse);
    return rc == 0 ? 0 : chassis_error_wrap(err, "route '%s'", r->name);
}

/* There may be no Fuse at all, so nothing here is an error. */
static void await_withdrawn(const struct dctl *d, char *pid, struct chassis_call_options options)
{
    Draft__Routing__V1__AwaitWithdrawnRequest req =
        DRAFT__ROUTING__V1__AWAIT_WITHDRAWN_REQUEST__INIT;
    Draft__Routing__V1__AwaitWithdrawnResponse *res;
    struct chassis_error ignored = {0};
    struct dctl fuse;
    req.pid = pid;
    req.timeout_ms = WITHDRAW_MS;
    options.timeout_ms = 2 * (uint64_t)WITHDRAW_MS;
    options.idempotent = false;
    if (fuse_open(d, &fuse, &ignored) == 0) {
        (void)routing_await_withdrawn_sync(fuse.client, &req, &options, &fuse.arena, &res,
                                           &ignored);
    }
    fuse_close(&fuse);
}

int dctl_registration_leave(struct dctl *d, struct dctl_registration *r, bool await,
                            struct chassis_error *err)
{
    enum { LEAVE_MS = 3000 };
    SD(FinalizeRequest) req = SD_NAME(FINALIZE_REQUEST__INIT);
    SD(FinalizeResponse) * res;
    if (r->pid.len == 0) {
        return 0;
    }
    struct chassis_call_options options = *as_process(d, r);
    options.timeout_ms = dctl_duration_ms(d, "timeout", LEAVE_MS);
    req.pid = (char *)r->pid.data;
    int rc = service_discovery_finalize_sync(d->client, &req, &options, &d->arena, &res, err);
    if (rc == 0 && await) {
        await_withdrawn(d, req.pid, options);
    }
    chassis_buf_clear(&r->pid);
    return rc == CHASSIS_NOT_FOUND ? 0 : rc;
}
