#include "rpc/server.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/hash.h"
#include "os/os.h"
#include "proto/budget.h"
#include "proto/validate.h"
#include "rpc/deliver.h"
#include "rpc/method_options.h"
#include "rpc/quota.h"
#include "rpc/server_impl.h"
#include "rpc/access/guard_impl.h"

#define DEFAULT(field, value)                                                                      \
    do {                                                                                           \
        if (server->options.field == 0) {                                                          \
            server->options.field = (value);                                                       \
        }                                                                                          \
    } while (0)

enum { GOODBYE_MS = 1000 }; /* longest wait for clients to close their side */

static void defaults(struct chassis_server *server)
{
    DEFAULT(message_bytes_max, 4UL << 20);
    DEFAULT(metadata_bytes_max, 16UL << 10);
    DEFAULT(streams_max, 1024);
    DEFAULT(calls_max, 16384);
    DEFAULT(call_bytes_max, 256UL << 20);
    DEFAULT(partial_bytes_max, rpc_quota_default());
    DEFAULT(queue_bytes_max, 1UL << 20);
    DEFAULT(arena_bytes_max, budget_for_decoding(server->options.message_bytes_max));
    DEFAULT(keepalive_ms, 30000);
    DEFAULT(keepalive_timeout_ms, 5000);
    DEFAULT(send_timeout_ms, 15 * 60000);
    DEFAULT(slow_ms, 100);
}

int chassis_server_new(const struct chassis_server_options *options,
                       struct chassis_server **ret_server, struct chassis_error *err)
{
    struct chassis_server *server = chassis_base_zalloc(sizeof *server);
    server->options = *options;
    defaults(server);
    chassis_arena_init(&server->arena, NULL, 0, 0);
    server->log = chassis_log_module("rpc");
    server->access = rpc_access_new(options);
    server->guard = rpc_guard_new();
    server->recent = chassis_recent_new();
    rpc_actions_init(&server->actions);
    server->shed = rpc_shed_new(options);
    server->in_flight = chassis_gauge("draft_rpc_server_in_flight", "Calls being served.", NULL, 0);
    server->refused =
        chassis_counter("draft_rpc_server_refused_total",
                        "Calls refused because a limit of the server was reached.", NULL, 0);
    rpc_pool_init(server);
    server->health = rpc_health_new(server);
    int rc = chassis_server_add(server, rpc_health_service(server->health), err);
    rc = rc != 0 ? rc : chassis_server_add(server, rpc_reflection_service(server, false), err);
    rc = rc != 0 ? rc : chassis_server_add(server, rpc_reflection_service(server, true), err);
    if (rc != 0) {
        chassis_server_free(server);
        return rc;
    }
    *ret_server = server;
    return 0;
}

/* ---- methods ---- */

static enum chassis_runs_on runs_on(const struct chassis_method_options *o)
{
    return o->never_blocks && o->runs_on == CHASSIS_ON_WORKER ? CHASSIS_ON_QUEUE : o->runs_on;
}

/* NULL if the options can be met. */
static const char *options_problem(const struct chassis_server *server,
                                   const struct chassis_method_options *o)
{
    if (runs_on(o) == CHASSIS_ON_LOOP && server->options.loop == NULL) {
        return "it runs on the loop, but the server has none";
    }
    if (runs_on(o) == CHASSIS_ON_QUEUE && o->prepare != NULL) {
        return "'prepare' does not go with CHASSIS_ON_QUEUE: use CHASSIS_ON_LOOP";
    }
    return NULL;
}

/* Refuses a method that has a handler and a rule that would not be checked. */
static int refuse_unchecked_rules(const struct chassis_service *service, struct chassis_error *err)
{
    for (size_t i = 0; i < service->type->n_methods; i++) {
        const struct chassis_method_binding *b = &service->type->methods[i];
        const char *unchecked =
            b->method->rules != NULL ? validate_find_unchecked(b->method->rules) : NULL;
        if (unchecked != NULL && (b->present == NULL || b->present(service->handlers))) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "method '%s' of '%s': %s: check it in the handler, and give "
                                     "chassis_proto() the option ALLOW_UNCHECKED_RULES",
                                     b->method->name, service->type->name, unchecked);
        }
    }
    return 0;
}

int chassis_server_validate(const struct chassis_server *server,
                            const struct chassis_service *service, struct chassis_error *err)
{
    for (const struct chassis_method_options *o = service->options; o != NULL && o->method != NULL;
         o++) {
        bool known = strcmp(o->method, "*") == 0;
        for (size_t i = 0; i < service->type->n_methods; i++) {
            known = known || strcmp(service->type->methods[i].method->name, o->method) == 0;
        }
        if (!known) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "service '%s' has options for '%s', which is no method of it",
                                     service->type->name, o->method);
        }
        struct chassis_method_options row;
        const char *problem = options_problem(server, rpc_options_of(service, o->method, &row));
        if (problem != NULL) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "method '%s' of '%s': %s",
                                     o->method, service->type->name, problem);
        }
    }
    return refuse_unchecked_rules(service, err);
}

static void table_put(struct chassis_server *server, struct chassis_server_method *m)
{
    uint64_t at = chassis_fnv1a(m->method->path, strlen(m->method->path));
    for (at &= server->table_size - 1; server->table[at] != NULL;) {
        at = (at + 1) & (server->table_size - 1);
    }
    server->table[at] = m;
}

static void table_add(struct chassis_server *server, struct chassis_server_method *m)
{
    server->methods =
        chassis_base_realloc(server->methods, (server->n_methods + 1) * sizeof *server->methods);
    server->methods[server->n_methods++] = m;
    if (server->n_methods * 2 > server->table_size) {
        free(server->table);
        server->table_size = server->table_size != 0 ? server->table_size * 2 : 64;
        server->table = chassis_base_zalloc(server->table_size * sizeof(void *));
        for (size_t i = 0; i < server->n_methods; i++) {
            table_put(server, server->methods[i]);
        }
    } else {
        table_put(server, m);
    }
}

static struct chassis_server_method *method_new(struct chassis_server *server,
                                                const struct chassis_service *service,
                                                const struct chassis_method_binding *binding)
{
    struct chassis_server_method *m = chassis_arena_zalloc(&server->arena, sizeof *m);
    struct chassis_method_options row;
    const struct chassis_method_options *o = rpc_options_of(service, binding->method->name, &row);
    const struct chassis_label label = {"method", binding->method->path};
    m->method = binding->method;
    m->binding = binding;
    m->service = service;
    m->request_bytes_max = server->options.message_bytes_max;
    m->idempotent = binding->method->idempotency == CHASSIS_NO_SIDE_EFFECTS;
    if (o != NULL) {
        m->access = o->access;
        m->scope = o->scope;
        m->runs_on = runs_on(o);
        m->state_bytes = o->state_bytes;
        m->prepare = o->prepare;
        m->prepare_each = o->prepare_each;
        m->read_ahead = o->read_ahead != 0 ? o->read_ahead : 1;
        m->idempotent = m->idempotent || o->idempotent;
        m->encoded = o->encoded;
        m->rare = o->rare;
        m->never_shed = o->never_shed;
        m->allows_fibers = o->allows_fibers;
        m->timeout_ms = o->timeout_ms;
        if (o->request_bytes_max != 0 && o->request_bytes_max < m->request_bytes_max) {
            m->request_bytes_max = o->request_bytes_max;
        }
    }
    if (m->runs_on == CHASSIS_ON_WORKER && server->options.workers == NULL) {
        m->runs_on = CHASSIS_ON_QUEUE;
    }
    m->intercepted = server->options.n_interceptors != 0 && m->access != CHASSIS_ACCESS_PEER &&
                     strncmp(binding->method->path, "/grpc.", 6) != 0;
    m->metrics = chassis_arena_zalloc(&server->arena, sizeof *m->metrics);
    m->metrics->seconds =
        chassis_histogram("draft_rpc_server_seconds",
                          "Time from arrival to the end of the handler.", NULL, 0, &label, 1);
    atomic_init(&m->metrics->brevity.runs_owed, RPC_SHORT_RUNS_AT_FIRST);
    m->metrics->has_actions = rpc_actions_concern(m);
    m->metrics->older = atomic_load(&server->newest_method);
    atomic_store(&server->newest_method, m);
    return m;
}

const struct chassis_server_method *
chassis_server_add_private(struct chassis_server *server, const struct chassis_service *service,
                           const struct chassis_method_binding *binding)
{
    return method_new(server, service, binding);
}

void rpc_relay_serve(struct chassis_server *server, const struct chassis_service *service)
{
    CHASSIS_ASSERT(!server->started);
    for (size_t i = 0; i < service->type->n_methods; i++) {
        struct chassis_server_method *m = method_new(server, service, &service->type->methods[i]);
        m->relayed_only = m->rare = true;
        table_add(server, m);
    }
}

int chassis_server_add(struct chassis_server *server, struct chassis_service service,
                       struct chassis_error *err)
{
    CHASSIS_ASSERT(!server->started);
    for (size_t i = 0; i < server->n_services; i++) {
        if (strcmp(server->services[i]->type->name, service.type->name) == 0) {
            return chassis_error_set(err, CHASSIS_ALREADY_EXISTS,
                                     "service '%s' is registered twice", service.type->name);
        }
    }
    int rc = chassis_server_validate(server, &service, err);
    if (rc != 0) {
        return rc;
    }
    struct chassis_service *kept = chassis_arena_alloc(&server->arena, sizeof *kept);
    *kept = service;
    server->services =
        chassis_base_realloc(server->services, (server->n_services + 1) * sizeof *server->services);
    server->services[server->n_services++] = kept;
    for (size_t i = 0; i < service.type->n_methods; i++) {
        table_add(server, method_new(server, kept, &service.type->methods[i]));
    }
    return 0;
}

const struct chassis_server_method *chassis_server_find(const struct chassis_server *server,
                                                        struct chassis_view path)
{
    if (server->table_size == 0) {
        return NULL;
    }
    uint64_t at = chassis_fnv1a(path.data, path.len);
    for (at &= server->table_size - 1; server->table[at] != NULL;
         at = (at + 1) & (server->table_size - 1)) {
        if (chassis_view_eq(chassis_view_str(server->table[at]->method->path), path)) {
            return server->table[at];
        }
    }
    return NULL;
}

size_t chassis_server_services(const struct chassis_server *server,
                               const struct chassis_service *const **ret_services)
{
    *ret_services = (const struct chassis_service *const *)server->services;
    return server->n_services;
}

const struct chassis_server_method *chassis_server_method_at(const struct chassis_server *server,
                                                             size_t index)
{
    return index < server->n_methods ? server->methods[index] : NULL;
}

size_t chassis_server_method_count(const struct chassis_server *server)
{
    return server->n_methods;
}

/* ---- lifecycle ---- */

int chassis_server_start(struct chassis_server *server, struct chassis_error *err)
{
    CHASSIS_ASSERT(!server->started);
    server->started = true;
    return 0;
}

void chassis_server_add_front(struct chassis_server *server, struct chassis_server_front *front)
{
    server->front_exposed = server->front_exposed || front->exposed;
    front->next = server->fronts;
    server->fronts = front;
}

void chassis_server_remove_front(struct chassis_server *server, struct chassis_server_front *front)
{
    struct chassis_server_front **at = &server->fronts;
    while (*at != front) {
        at = &(*at)->next;
    }
    *at = front->next;
}

const struct chassis_server_options *chassis_server_limits(const struct chassis_server *server)
{
    return &server->options;
}

void chassis_server_refuse(struct chassis_server *server)
{
    if (atomic_exchange(&server->state, RPC_REFUSING) == RPC_SERVING) {
        rpc_deliver_drain(server);
    }
}

static void end_health(struct chassis_server *server)
{
    chassis_server_set_serving(server, "", false);
    rpc_health_set(server->health, NULL, false); /* ends the watchers */
}

void chassis_server_leave(struct chassis_server *server)
{
    CHASSIS_ASSERT(server->state == RPC_SERVING);
    server->state = RPC_LEAVING;
    rpc_deliver_drain(server);
}

static bool collect_live(struct chassis_call *call, void *calls)
{
    if (call->method->access != CHASSIS_ACCESS_PEER && !atomic_load(&call->cancelled) &&
        rpc_call_try_ref(call)) {
        chassis_buf_append(calls, (const void *)&call, sizeof(struct chassis_call *));
    }
    return true;
}

static bool has_unary_calls(struct chassis_server *server)
{
    struct chassis_buf live = {0};
    bool found = false;
    rpc_pool_scan(server, collect_live, &live);
    struct chassis_call **calls = (struct chassis_call **)(void *)live.data;
    for (size_t i = 0; i < live.len / sizeof(struct chassis_call *); i++) {
        struct chassis_call *call = calls[i];
        found = found || !rpc_is_stream(call) ||
                (call->ops->is_unary != NULL && call->ops->is_unary(call));
        chassis_call_unref(call);
    }
    chassis_buf_fini(&live);
    return found;
}

void chassis_server_await_calls(struct chassis_server *server, uint64_t streams_until_ns,
                                uint64_t until_ns)
{
    enum { POLL_MS = 50 };
    end_health(server);
    uint64_t next_ns = streams_until_ns;
    while (!rpc_pool_wait_idle(server, next_ns) && next_ns < until_ns && has_unary_calls(server)) {
        next_ns = chassis_os_monotonic_ns() + POLL_MS * CHASSIS_NS_PER_MS;
    }
}

void chassis_server_drain(struct chassis_server *server, uint64_t grace_ms)
{
    if (server->drained) {
        return;
    }
    server->drained = true;
    end_health(server);
    if (server->state != RPC_LEAVING) {
        chassis_server_refuse(server);
    }
    if (!rpc_pool_wait_idle(server, chassis_os_monotonic_ns() + grace_ms * CHASSIS_NS_PER_MS)) {
        rpc_open_calls_name(server, 0, "did not end within the grace time: it is cancelled");
    }
    uint64_t goodbye_ms = grace_ms < GOODBYE_MS ? grace_ms : GOODBYE_MS;
    for (struct chassis_server_front *f = server->fronts; f != NULL; f = f->next) {
        f->close(f, goodbye_ms);
    }
    chassis_server_refuse(server);
    rpc_pool_wait_empty(server);
}

void chassis_server_free(struct chassis_server *server)
{
    if (server == NULL) {
        return;
    }
    chassis_server_drain(server, 0);
    rpc_pool_fini(server);
    free(server->methods);
    free(server->services);
    free(server->table);
    chassis_arena_fini(&server->arena);
    rpc_health_free(server->health);
    rpc_access_free(server->access);
    rpc_guard_free(server->guard);
    chassis_recent_free(server->recent);
    rpc_actions_fini(&server->actions);
    rpc_shed_free(server->shed);
    free(server);
}

unsigned chassis_server_calls_in_flight(const struct chassis_server *server)
{
    return atomic_load(&server->calls);
}

void chassis_server_set_serving(struct chassis_server *server, const char *service, bool serving)
{
    rpc_health_set(server->health, service, serving);
}

bool chassis_server_was_overloaded(const struct chassis_server *server, uint64_t ms)
{
    return rpc_shed_lately(server->shed, ms) || server->calls >= server->options.calls_max;
}

struct chassis_recent *chassis_server_recent(struct chassis_server *server)
{
    return server->recent;
}
