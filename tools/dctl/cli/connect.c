/* The client of a run. */
#include <chassis/uuid.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include "auth/token_file.h"
#include "base/array.h"
#include "base/backoff.h"
#include "base/host_port.h"
#include "connect.h"
#include "context.h"
#include "core/registry/key_value/v1/key_value.chassis.h"
#include "lineage.h"
#include "os/os.h"
#include "rpc/access/actor.h"
#include "rpc/client/cluster.h"
#include "rpc/client/failover.h"
#include "console/survey/survey.h"

enum { DEFAULT_TIMEOUT_MS = 10000, WATCH_AFTER_MS = 100 };

static struct chassis_executor *callbacks; /* one thread for all streams of the process */
static struct chassis_tls_files tls;       /* of the latest client */
static struct chassis_token_file *token_file;

struct chassis_executor *dctl_executor(void)
{
    return callbacks;
}

struct chassis_tls_files dctl_tls(void)
{
    return tls;
}

/* One for the process, since it may be a pipe. */
static int open_token_file(const char *path, struct chassis_error *err)
{
    if (path == NULL || token_file != NULL ||
        chassis_token_file_open(path, &token_file, err) == 0) {
        return 0;
    }
    return chassis_error_wrap(err, "--token-file");
}

/* True once after each change of the token. */
static bool token_was_renewed(void)
{
    static unsigned seen;
    unsigned before = seen;
    seen = token_file != NULL ? chassis_token_file_changes(token_file) : 0;
    return seen != before;
}

/* Loads the context. If the endpoint is already `known`, an unreadable context is ignored, unless
 * --context named it. */
static int find_context(struct dctl *d, bool known, struct dctl_context *ret_context,
                        struct chassis_error *err)
{
    int rc = dctl_context_find(d, ret_context, err);
    if (rc != 0 && known && !dctl_flag(d, "context")) {
        d->left_out = chassis_arena_strdup(&d->arena, chassis_error_text(err));
        *ret_context = (struct dctl_context){0};
        *err = (struct chassis_error){0};
        return 0;
    }
    if (rc == 0 && ret_context->cluster_secret != NULL &&
        access(ret_context->cluster_secret, R_OK) != 0) { /* few commands need it */
        d->left_out = chassis_arena_printf(&d->arena, "its cluster secret '%s' cannot be read",
                                           ret_context->cluster_secret);
        ret_context->cluster_secret = NULL;
    }
    return rc;
}

/* Converts addresses, which may be URLs, to "host:port,…". */
static int plain_target(struct dctl *d, const char *target, bool secure, const char **ret_target,
                        struct chassis_error *err)
{
    const char *plain = NULL;
    for (const char *p = target; *p != '\0'; p += *p == ',') {
        size_t len = strcspn(p, ",");
        enum url_scheme scheme = host_port_scheme(chassis_view(p, len));
        const char *host = scheme == URL_PLAIN || scheme == URL_TLS ? strstr(p, "://") + 3 : p;
        size_t host_len = host == p ? len : strcspn(host, ",/");
        if (scheme == URL_TLS && !secure) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "'%.*s' needs --ca FILE, the certificates to trust", (int)len,
                                     p);
        }
        if (host != p && (memchr(host, ':', host_len) == NULL || p + len > host + host_len + 1)) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "'%.*s' is no address: HOST:PORT is expected", (int)len, p);
        }
        plain = chassis_arena_printf(&d->arena, "%s%s%.*s", plain != NULL ? plain : "",
                                     plain != NULL ? "," : "", (int)host_len, host);
        p += len;
    }
    *ret_target = plain != NULL ? plain : target;
    return 0;
}

const char *dctl_actor(struct dctl *d)
{
    char host[65] = "";
    const struct passwd *user = getpwuid(geteuid());
    gethostname(host, sizeof host - 1);
    return user != NULL ? chassis_arena_printf(&d->arena, "%s@%s", user->pw_name, host)
                        : chassis_arena_printf(&d->arena, "%u@%s", (unsigned)geteuid(), host);
}

static int add_actor(struct chassis_outgoing *call, void *header, struct chassis_error *err)
{
    chassis_outgoing_add_metadata(call, CHASSIS_ACTOR_HEADER, chassis_buf_view(header));
    return 0;
}

/* A header of `dctl call -H` comes first, and so it counts. */
static const struct chassis_client_interceptor *actor_interceptor(struct dctl *d)
{
    static struct chassis_buf header; /* one for the process */
    static const struct chassis_client_interceptor interceptor = {"actor", add_actor, NULL,
                                                                  &header};
    if (header.len == 0) {
        rpc_actor_encode(dctl_actor(d), &header);
    }
    return &interceptor;
}

int dctl_client_at(struct dctl *d, const char *target, struct chassis_error *err)
{
    return dctl_client_named(d, target, NULL, err);
}

int dctl_client_named(struct dctl *d, const char *target, const char *server_name,
                      struct chassis_error *err)
{
    struct dctl_context context;
    if (find_context(d, true, &context, err) != 0) {
        return err->code;
    }
    tls = (struct chassis_tls_files){
        .ca = dctl_field_or(d, "ca", context.ca),
        .certificate = dctl_field_or(d, "cert", context.certificate),
        .key = dctl_field_or(d, "key", context.key),
        .server_name = dctl_field_or(d, "server-name", context.server_name),
    };
    struct chassis_tls_files files = tls;
    if (files.server_name == NULL && server_name != NULL && server_name[0] != '\0') {
        files.server_name = server_name;
    }
    bool secure = tls.ca != NULL || tls.certificate != NULL;
    if (plain_target(d, target, secure, &target, err) != 0 ||
        open_token_file(dctl_string(d, "token-file"), err) != 0) {
        return err->code;
    }
    int rc = callbacks == NULL ? chassis_os_thread_start("dctl", &callbacks) : 0;
    if (rc != 0) {
        return chassis_error_code(err, rc, "start a thread");
    }
    struct chassis_client_options options = {
        .target = target,
        .tls = secure ? &files : NULL,
        .executor = callbacks,
        .timeout_ms =
            dctl_duration_ms(d, "timeout", d->timeout_ms != 0 ? d->timeout_ms : DEFAULT_TIMEOUT_MS),
        .response_bytes_max = 64 << 20,
        .token_now = token_file != NULL ? chassis_token_file_now : NULL,
        .token_data = token_file,
        .cluster_secret_file = dctl_field_or(d, "cluster-secret", context.cluster_secret),
        .keepalive_ms = d->keepalive_ms != 0 ? d->keepalive_ms : CHASSIS_KEEPALIVE_MS,
        .interceptors = actor_interceptor(d),
        .n_interceptors = 1,
    };
    struct chassis_client *client;
    if (chassis_client_new(&options, &client, err) != 0) {
        err->code = err->code == CHASSIS_CONFIG ? CHASSIS_INVALID_ARGUMENT : err->code;
        return err->code;
    }
    /* A node without a leader holds a call until its deadline. Leave time for the others. */
    uint32_t share_ms = (uint32_t)MIN(options.timeout_ms / 5, UINT32_MAX);
    rpc_client_set_attempt_timeout(client, MAX(share_ms, DCTL_ATTEMPT_MS));
    chassis_client_free(d->client);
    d->client = client;
    d->target = target;
    d->platform_service = NULL;
    if (dctl_n_endpoints(d) > 1) { /* it learns no members: a command goes where it was sent */
        rpc_client_watch_cluster(client, &(struct rpc_cluster_options){.delay_ms = WATCH_AFTER_MS});
    }
    return 0;
}

unsigned dctl_n_endpoints(const struct dctl *d)
{
    unsigned n = 1;
    for (const char *p = d->target; p != NULL && *p != '\0'; p++) {
        n += *p == ',';
    }
    return n;
}

const struct chassis_call_options *dctl_request_id(struct dctl *d)
{
    char *id = chassis_arena_alloc(&d->arena, CHASSIS_UUID_SIZE);
    struct chassis_metadata *header = chassis_arena_alloc(&d->arena, sizeof *header);
    struct chassis_call_options *options = chassis_arena_alloc(&d->arena, sizeof *options);
    chassis_uuid(id);
    *header = (struct chassis_metadata){"draft-request-id", id};
    *options = (struct chassis_call_options){.metadata = header, .n_metadata = 1};
    return options;
}

/* An environment variable; NULL if it is unset or empty. */
static const char *variable(const char *name)
{
    const char *value = getenv(name);
    return value != NULL && value[0] != '\0' ? value : NULL;
}

/* Finds an unregistered Fuse by its record `fuse_address`. */
static int routes_by_record(struct dctl *d, struct chassis_error *err)
{
    Core__Registry__KeyValue__V1__GetRequest req = CORE__REGISTRY__KEY_VALUE__V1__GET_REQUEST__INIT;
    Core__Registry__KeyValue__V1__GetResponse *res;
    Core__Registry__KeyValue__V1__Value *value;
    Google__Protobuf__Any kind = GOOGLE__PROTOBUF__ANY__INIT;
    kind.type_url = (char *)(uintptr_t) "type.googleapis.com/core.registry.key_value.v1.Value";
    req.key = (char *)(uintptr_t) "fuse_address";
    req.value = &kind;
    int rc = DCTL_READ(d, key_value_get, &req, &res, err);
    if (rc != 0) {
        return rc;
    }
    struct chassis_view bytes = res->value != NULL
                                    ? chassis_view(res->value->value.data, res->value->value.len)
                                    : chassis_view(NULL, 0);
    rc = core__registry__key_value__v1__value__decode(bytes, &d->arena, &value, err);
    if (rc != 0) {
        return rc;
    }
    char endpoint[HOST_SIZE];
    if (!host_port_endpoint(chassis_view_str(value->data), endpoint)) {
        return chassis_error_set(err, CHASSIS_MALFORMED,
                                 "Blueprint's record 'fuse_address' is no http://host:port");
    }
    return dctl_client_at(d, chassis_arena_strdup(&d->arena, endpoint), err);
}

enum { BLUEPRINT, CATALYST, FUSE, DRACO, DRASI }; /* as in enum survey_part */
static const struct service {
    const char *name, *title; /* in the registry, in errors */
    const char *variable, *address;
} services[] = {
    {"blueprint", "Blueprint", "DRAFT_ENDPOINT", "127.0.0.1:2221"},
    {"catalyst", "the broker by its registered name", "DRAFT_EVENTS_ENDPOINT", "127.0.0.1:2220"},
    {"fuse", "Fuse", "DRAFT_ROUTES_ENDPOINT", "127.0.0.1:18000"},
    {"draco", "Draco", "DRAFT_EXTENSIONS_ENDPOINT", "127.0.0.1:2230"},
    {"drasi", "Drasi", "DRAFT_QUERIES_ENDPOINT", "127.0.0.1:2240"},
};

/* Which of them has this gRPC service. */
static size_t service_of(const struct dctl *d, const char *rpc)
{
    /* Every replicated service has the methods of a cluster. */
    const char *named = strstr(rpc, ".cluster.") != NULL ? dctl_string(d, "service") : NULL;
    for (size_t i = 0; named != NULL && i < ARRAY_LEN(services); i++) {
        if (strcmp(named, services[i].name) == 0) {
            return i;
        }
    }
    if (strstr(rpc, "draft.site.") != NULL) {
        return CATALYST;
    }
    return strstr(rpc, ".events.") != NULL || strstr(rpc, ".device.") != NULL        ? CATALYST
           : strstr(rpc, ".routing.") != NULL || strstr(rpc, ".networking.") != NULL ? FUSE
           : strstr(rpc, ".extensions.") != NULL                                     ? DRACO
           : strstr(rpc, ".queries.") != NULL                                        ? DRASI
                                                                                     : BLUEPRINT;
}

/* `platform` NULL = the context's. */
static int service_by_name(struct dctl *d, const struct service *s, const char *platform,
                           const struct dctl_context *c, struct chassis_error *err)
{
    int rc = platform != NULL ? dctl_client_beside_context(d, c, c->endpoint, platform, err)
                              : dctl_client_of_context(d, c, c->endpoint, err);
    d->platform_service = services[BLUEPRINT].name; /* until the switch */
    rc = rc == 0 ? dctl_client_switch(d, s->name, err) : rc;
    if (rc == CHASSIS_NOT_FOUND && s == &services[FUSE]) {
        rc = routes_by_record(d, err);
        if (rc == CHASSIS_NOT_FOUND) {
            rc = chassis_error_set(
                err, CHASSIS_UNAVAILABLE,
                "no process of 'fuse' is registered, and there is no record 'fuse_address'");
        }
    }
    return rc == 0 ? 0 : chassis_error_wrap(err, "find %s", s->title);
}

bool dctl_connect(struct dctl *d, const struct chassis_method *method, struct chassis_error *err)
{
    struct dctl_context c;
    if (d->client != NULL) {
        return true;
    }
    size_t i = method != NULL ? service_of(d, method->service) : BLUEPRINT;
    const char *target = dctl_field_or(d, "endpoint", variable(services[i].variable));
    const char *platform = variable(services[BLUEPRINT].variable);
    if (find_context(d, target != NULL || platform != NULL, &c, err) != 0) {
        return false;
    }
    const char *const of_context[] = {c.endpoint, c.events_endpoint, c.routes_endpoint,
                                      c.extensions_endpoint, c.queries_endpoint};
    int rc;
    if (target == NULL && of_context[i] != NULL) {
        rc = dctl_client_of_context(d, &c, of_context[i], err);
    } else if (target == NULL && (platform != NULL || c.endpoint != NULL)) {
        rc = service_by_name(d, &services[i], platform, &c, err);
    } else {
        target = target != NULL ? target : services[i].address;
        rc = dctl_client_beside_context(d, &c, of_context[i], target, err);
    }
    if (rc == 0 && !dctl_flag(d, "endpoint")) { /* which may name any service */
        d->platform_service = services[i].name;
    }
    return rc == 0;
}

int dctl_survey_options(struct dctl *d, struct survey_options *ret_options,
                        struct chassis_error *err)
{
    struct dctl_context c;
    const char *given = dctl_field_or(d, "endpoint", variable(services[BLUEPRINT].variable));
    if (!dctl_connect(d, NULL, err) || find_context(d, true, &c, err) != 0) {
        return dctl_code_of(err);
    }
    chassis_client_free(d->client); /* it has shown that the credentials can be used */
    d->client = NULL;
    bool secure = tls.ca != NULL || tls.certificate != NULL;
    *ret_options = (struct survey_options){
        .endpoints[SURVEY_BLUEPRINT] = d->target,
        .tls = secure ? &tls : NULL,
        .cluster_secret_file = dctl_field_or(d, "cluster-secret", c.cluster_secret),
        .token_now = token_file != NULL ? chassis_token_file_now : NULL,
        .token_data = token_file};
    const char *const of_context[] = {c.endpoint, c.events_endpoint, c.routes_endpoint,
                                      c.extensions_endpoint, c.queries_endpoint};
    /* With another Blueprint, the context's endpoints may be those of another platform. */
    bool by_context = given == NULL || dctl_flag(d, "context");
    int rc = 0;
    for (size_t i = CATALYST; rc == 0 && i < ARRAY_LEN(services); i++) {
        const char *target = variable(services[i].variable);
        target = target == NULL && by_context ? of_context[i] : target;
        rc = target != NULL ? plain_target(d, target, secure, &ret_options->endpoints[i], err) : 0;
    }
    return rc;
}

bool dctl_worth_another_try(int code)
{
    if (code == CHASSIS_UNAUTHENTICATED) { /* a stream ends when its token expires */
        return token_was_renewed();
    }
    enum chassis_error_class c = chassis_status_class(code);
    return (c == CHASSIS_CLASS_RETRY || c == CHASSIS_CLASS_REDIRECT) &&
           code != CHASSIS_DEADLINE_EXCEEDED && code != CHASSIS_RESOURCE_EXHAUSTED;
}

struct chassis_call_options dctl_call_options(const struct dctl *d, uint64_t otherwise_ms)
{
    return (struct chassis_call_options){.timeout_ms =
                                             dctl_duration_ms(d, "timeout", otherwise_ms)};
}

static void sleep_ms(uint64_t ms)
{
    struct timespec pause = {(time_t)(ms / 1000), (long)(ms % 1000) * 1000000};
    nanosleep(&pause, NULL);
}

static uint64_t pause_ms(unsigned attempt)
{
    return backoff_ceiling(100, 3000, attempt);
}

void dctl_pause(unsigned attempt)
{
    sleep_ms(pause_ms(attempt));
}

struct dctl_reconnect dctl_reconnect_begin(const struct dctl *d, const char *note)
{
    return (struct dctl_reconnect){
        .options = dctl_call_options(d, 0), .began_ns = chassis_os_monotonic_ns(), .note = note};
}

bool dctl_reconnect(struct dctl *d, struct dctl_reconnect *r, bool answered, int rc,
                    struct chassis_error *err)
{
    r->resumable = r->resumable || answered;
    r->failures = answered ? 1 : r->failures + 1;
    bool untried = r->failures < dctl_n_endpoints(d);
    if (rc == 0) {
        chassis_error_set(err, CHASSIS_UNAVAILABLE, "the server ended the stream");
    } else if (!(r->resumable || untried) || !dctl_worth_another_try(rc)) {
        return false;
    }
    if (r->failures == 1) {
        dctl_printf(d->err, "dctl: %s; trying again%s\n", chassis_error_text(err), r->note);
        r->outage_began_ns = chassis_os_monotonic_ns();
    }
    uint64_t limit = dctl_duration_ms(d, "timeout", 0), pause = pause_ms(r->failures);
    uint64_t outage_ms = (chassis_os_monotonic_ns() - r->outage_began_ns) / CHASSIS_NS_PER_MS;
    if (limit == 0 && r->outage_max_ms != 0 && outage_ms >= r->outage_max_ms) {
        chassis_error_wrap(err, "gave up after %llu s (--timeout sets another limit)",
                           (unsigned long long)(outage_ms / 1000));
        return false;
    }
    uint64_t spent = (chassis_os_monotonic_ns() - r->began_ns) / CHASSIS_NS_PER_MS;
    if (limit != 0 && spent + pause >= limit) {
        sleep_ms(limit > spent ? limit - spent : 0);
        return false;
    }
    r->options.timeout_ms = limit != 0 ? limit - spent - pause : 0;
    chassis_error_clear(err);
    sleep_ms(pause);
    return true;
}

int dctl_watch(struct dctl *d, const struct chassis_method *method, const void *request,
               struct dctl_reconnect *r, struct dctl_follower *f, struct chassis_error *err)
{
    int rc;
    f->transient = true;
    do {
        f->messages = 0;
        rc = r->check != NULL ? r->check(f, &r->options, err) : 0;
        rc = rc != 0 ? rc : dctl_follow(d, method, request, &r->options, f, err);
    } while (!f->enough && dctl_reconnect(d, r, f->messages != 0, rc, err));
    return f->enough ? 0 : dctl_code_of(err);
}
