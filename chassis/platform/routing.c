/* Finding a Fuse; opening and closing its client. */
#include "base/array.h"
#include "base/fault.h"
#include "platform/blueprint.h"
#include "platform/local_route.h"
#include "platform/routing_impl.h"
#include "config/redact.h"

/* False: the attempt has failed. */
static bool use_client(struct chassis_routing *r, const char *target,
                       struct chassis_client **client)
{
    struct chassis_error err = {0};
    struct chassis_client_options options = {
        .target = target,
        .target_key = client != &r->fuse           ? "service.entrypoint"
                      : r->options.address != NULL ? "fuse.address"
                                                   : NULL,
        .tls = r->options.tls,
        .ca = r->options.ca,
        .executor = r->loop,
        .timeout_ms = r->options.call_timeout_ms,
        .keepalive_ms = CHASSIS_KEEPALIVE_MS,
        .attempts_max = client == &r->fuse ? 1 : 0, /* the session tries again, at another Fuse */
        .token_now = r->options.token_now,
        .token_data = r->options.token_data,
    };
    if (*client == NULL) {
        int rc = CHASSIS_FAULT("routing.client")
                     ? chassis_error_set(&err, CHASSIS_INTERNAL, "fault injected")
                     : chassis_client_new(&options, client, &err);
        if (rc != 0) {
            session_fail(&r->session, rc, chassis_error_text(&err));
            return false;
        }
    }
    r->session.client = *client;
    return true;
}

/* All calls of a round go to one Fuse, so each call sees the effect of the previous one. */
static void use_fuse(struct chassis_routing *r, const char *address)
{
    if (strcmp(r->status.fuse, address) != 0) {
        chassis_log_at(r->log, r->withdrawing ? CHASSIS_LOG_DEBUG : CHASSIS_LOG_INFO,
                       "Fuse is there", chassis_f_str("address", address));
        chassis_client_free(r->fuse);
        r->fuse = NULL;
        pthread_mutex_lock(&r->mutex);
        snprintf(r->status.fuse, sizeof r->status.fuse, "%s", address);
        pthread_mutex_unlock(&r->mutex);
    }
    if (use_client(r, address, &r->fuse)) {
        r->at = 0;
        r->found(r);
    }
}

static bool address_of(const Google__Protobuf__Any *record, char ret_address[HOST_SIZE])
{
    struct chassis_view bytes = chassis_view(record->value.data, record->value.len);
    struct chassis_arena arena;
    KV(Value) *value = NULL;
    chassis_arena_init(&arena, NULL, 0, 1 << 20);
    bool valid = core__registry__key_value__v1__value__decode(bytes, &arena, &value, NULL) == 0 &&
                 host_port_endpoint(chassis_view_str(value->data), ret_address);
    chassis_arena_fini(&arena);
    return valid;
}

static void on_record(const struct chassis_reply *reply, void *data)
{
    struct chassis_routing *r = data;
    const KV(GetResponse) *res = reply->message;
    char address[HOST_SIZE];
    if (reply->code != 0) {
        session_fail(&r->session, reply->code, reply->text);
    } else if (res->value == NULL || !address_of(res->value, address)) {
        session_fail(&r->session, CHASSIS_MALFORMED,
                     "Blueprint's record 'fuse_address' is no http://host:port");
    } else {
        use_fuse(r, address);
    }
}

static void read_record(struct chassis_routing *r, uint64_t timeout_ms)
{
    KV(GetRequest) req = KV_INIT(GET_REQUEST);
    Google__Protobuf__Any kind = blueprint_any(BLUEPRINT_KIND_VALUE, chassis_view(NULL, 0));
    struct chassis_call_options options = {.timeout_ms = timeout_ms, .idempotent = true};
    req.key = (char *)(uintptr_t)BLUEPRINT_FUSE_ADDRESS;
    req.value = &kind;
    if (use_client(r, (const char *)r->blueprint_target.data, &r->blueprint)) {
        session_call(&r->session, &key_value_get_method, &req, &options, on_record);
    }
}

static void on_fuses(const struct chassis_endpoint *endpoints, size_t n, const char *why,
                     void *data)
{
    struct chassis_routing *r = data;
    CHASSIS_ASSERT(chassis_is_current(r->loop));
    if (r->withdrawing && !r->resolving) {
        return; /* the withdrawal is going through the list */
    }
    r->n_fuses = n < ROUTING_FUSES_MAX ? (unsigned)n : ROUTING_FUSES_MAX;
    for (unsigned i = 0; i < r->n_fuses; i++) {
        snprintf(r->fuses[i], sizeof r->fuses[i], "%s", endpoints[i].address);
    }
    if (r->resolving) {
        session_pause(&r->session, 0); /* no call from here: the resolver holds its lock */
    }
}

void routing_find(struct chassis_routing *r, uint64_t timeout_ms,
                  void (*found)(struct chassis_routing *r))
{
    struct chassis_resolver *resolver = r->options.resolver;
    r->found = found;
    /* The watch starts at first use. Without routes, the first use is the withdrawal. */
    r->resolving = r->n_fuses == 0 && resolver != NULL && r->resolution == NULL &&
                   resolver->start(resolver, "fuse", on_fuses, r, &r->resolution, NULL) == 0;
    if (r->resolving) {
        session_pause(&r->session,
                      timeout_ms / 2 * CHASSIS_NS_PER_MS); /* half is left for the record */
    } else if (r->n_fuses != 0) {
        use_fuse(r, r->fuses[r->choice % r->n_fuses]);
    } else if (r->withdrawing && r->fuse != NULL) {
        use_fuse(r, r->status.fuse); /* Blueprint may be down, and time is short */
    } else {
        read_record(r, timeout_ms);
    }
}

/* --- lifecycle --- */

static const char *keep(struct chassis_routing *r, const char *text)
{
    return text != NULL ? chassis_arena_strdup(&r->arena, text) : NULL;
}

static void keep_options(struct chassis_routing *r, const struct chassis_routing_options *o)
{
    r->options = *o;
    r->options.name = keep(r, o->name);
    r->options.ca = keep(r, o->ca);
    r->options.domain = keep(r, o->domain);
    r->options.rpc_address = keep(r, o->rpc_address);
    r->options.http_address = keep(r, o->http_address);
    r->session.backoff.min_ms = o->backoff_min_ms != 0 ? o->backoff_min_ms : 100;
    r->session.backoff.max_ms = o->backoff_max_ms != 0 ? o->backoff_max_ms : 5000;
    r->options.interval_ms = o->interval_ms != 0 ? o->interval_ms : 30000;
    r->options.call_timeout_ms = o->call_timeout_ms != 0 ? o->call_timeout_ms : 3000;
    if (o->tls != NULL) {
        r->tls = (struct chassis_tls_files){keep(r, o->tls->ca), keep(r, o->tls->certificate),
                                            keep(r, o->tls->key), keep(r, o->tls->server_name)};
        r->options.tls = &r->tls;
    }
}

static int keep_addresses(struct chassis_routing *r, const struct chassis_routing_options *o,
                          struct chassis_error *err)
{
    CHASSIS_ASSERT(o->address != NULL || o->n_entrypoints != 0);
    if (o->address != NULL && !host_port_endpoint(chassis_view_str(o->address), r->fuses[0])) {
        return chassis_error_set(err, CHASSIS_CONFIG, "fuse.address '%s': must be http://host:port",
                                 config_quote_value(o->address).text);
    }
    r->n_fuses = o->address != NULL;
    return blueprint_target(o->entrypoints, o->n_entrypoints, &r->blueprint_target, err);
}

static void free_all(struct chassis_routing *r)
{
    chassis_arena_fini(&r->arena);
    chassis_buf_fini(&r->blueprint_target);
    pthread_mutex_destroy(&r->mutex);
    free(r->routes);
    free(r);
}

int chassis_routing_open(const struct chassis_routing_options *options,
                         struct chassis_routing **ret_routing, struct chassis_error *err)
{
    struct chassis_routing *r = chassis_base_zalloc(sizeof *r);
    r->loop = r->session.executor = options->loop;
    r->session.data = r;
    r->log = chassis_log_module("routing");
    chassis_arena_init(&r->arena, NULL, 0, 0);
    pthread_mutex_init(&r->mutex, NULL);
    r->gauge_told =
        chassis_gauge("chassis_routing_told", "Routes of this process that Fuse has.", NULL, 0);
    r->gauge_pending = chassis_gauge("chassis_routing_pending",
                                     "Routes of this process that Fuse has not accepted.", NULL, 0);
    r->failures = chassis_counter("chassis_routing_failures_total",
                                  "Times Fuse could not be found, asked or told.", NULL, 0);
    keep_options(r, options);
    int rc = keep_addresses(r, options, err);
    if (rc != 0) {
        free_all(r);
        return rc;
    }
    *ret_routing = r;
    return 0;
}

int chassis_routing_add(struct chassis_routing *r, const struct chassis_route *route,
                        struct chassis_error *err)
{
    r->routes = array_grow(r->routes, &r->routes_cap, r->n_routes + 1, sizeof *r->routes);
    struct routing_route *added = &r->routes[r->n_routes];
    *added = (struct routing_route){0};
    int rc = routing_build(r, route, &added->message, &added->own, err);
    for (unsigned i = 0; rc == 0 && i < r->n_routes; i++) {
        if (strcmp(r->routes[i].message->name, added->message->name) == 0) {
            rc = chassis_error_set(err, CHASSIS_ALREADY_EXISTS,
                                   "two routes are called '%s': give one another name",
                                   added->message->name);
        }
    }
    if (rc == 0) {
        r->n_routes++;
        r->status.routes = r->n_routes;
        chassis_gauge_set(r->gauge_pending, r->n_routes);
    }
    return rc;
}

int chassis_routing_add_local(struct chassis_routing *r, const char *grpc_service,
                              struct chassis_error *err)
{
    static char listener[] = LOCAL_LISTENER, *listeners[] = {listener};
    const struct chassis_route route = {
        .name = chassis_arena_printf(&r->arena, LOCAL_ROUTE_FORMAT, r->options.name, grpc_service),
        .grpc_service = grpc_service};
    CHASSIS_TRY(chassis_routing_add(r, &route, err));
    routing_message *message = r->routes[r->n_routes - 1].message;
    message->listeners = listeners;
    message->n_listeners = 1;
    return 0;
}

void chassis_routing_status(struct chassis_routing *r, struct chassis_routing_status *ret_status)
{
    pthread_mutex_lock(&r->mutex);
    *ret_status = r->status;
    pthread_mutex_unlock(&r->mutex);
}

static void close_on_loop(void *data)
{
    struct chassis_routing *r = data;
    routing_stop(r);
    if (r->resolution != NULL) {
        r->options.resolver->stop(r->options.resolver, r->resolution);
    }
}

void chassis_routing_close(struct chassis_routing *r)
{
    if (r != NULL) {
        chassis_os_call(r->loop, close_on_loop, r);
        chassis_client_free(r->blueprint);
        chassis_client_free(r->fuse);
        free_all(r);
    }
}
